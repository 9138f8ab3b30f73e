# SPDX-License-Identifier: Apache-2.0
"""Bodies and tables for which chxad lets ClickHouse parse plain strings. The lists are read from its source."""
import fnmatch
import re

import servers
import versions

SOURCE = (servers.ROOT / "server" / "op" / "write" / "write_input.c").read_text()
COLUMNS = "low LowCardinality(String), pad String"
PAD_BYTES = 300_000  # four such rows are a large body
VALUES = f"concat('low ', toString(k % 2)) AS low, repeat('p', {PAD_BYTES}) AS pad"
SHOWN = "low, cityHash64(pad)"


def listed(name):
    return " ".join(re.findall(r'"(.*?)"', re.search(rf"\b{name}\[\] =(.*?);", SOURCE, re.S)[1])).split()


FORMATS, TYPES, SETTINGS = listed("formats"), listed("types"), listed("settings")


def takes_type(text):
    text = re.sub(r"'(\\.|[^'\\])*'|LowCardinality(?=\((Nullable\()?(Fixed)?String)", "", text)
    is_short = all(int(size) <= 256 for size in re.findall(r"FixedString\((\d+)", text))
    return is_short and all(word in TYPES for word in re.findall(r"[A-Za-z]\w*", text))


def takes_setting(name):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in SETTINGS)


def expect(outcome, is_due=True):
    """Makes it a fault if chxad has stored the rows without that way."""
    if is_due and versions.numbers(versions.CHOSEN) >= (25, 8) and outcome.rows and not outcome.has_plain_strings:
        outcome.fault = "chxad did not let ClickHouse parse plain strings"
    return outcome
