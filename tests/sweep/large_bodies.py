# SPDX-License-Identifier: Apache-2.0
"""Bodies and tables for which chxad lets ClickHouse parse plain strings. The lists are read from its source."""
import re

import servers
import versions

SOURCE = (servers.ROOT / "server" / "op" / "write" / "write_funnel.c").read_text()
COLUMNS = "low LowCardinality(String), pad String"
PAD_BYTES = 300_000  # four such rows are a large body
VALUES = f"concat('low ', toString(k % 2)) AS low, repeat('p', {PAD_BYTES}) AS pad"
SHOWN = "low, cityHash64(pad)"


def listed(name):
    return " ".join(re.findall(r'"(.*?)"', re.search(rf"\b{name}\[\] =(.*?);", SOURCE, re.S)[1])).split()


FORMATS = set(listed("row_formats")) - {"RowBinaryWithDefaults"}  # ClickHouse cannot write it
# With these, a write may take the slow way. The last one changes some of the others.
SLOWING = {*listed("settings"), *listed("read_limits"), "max_memory_usage", "compatibility"}


def expect(outcome, is_due=True):
    """Makes it a fault if chxad has stored the rows without that way."""
    if is_due and versions.numbers(versions.CHOSEN) >= (25, 8) and outcome.rows and not outcome.has_plain_strings:
        outcome.fault = "chxad did not let ClickHouse parse plain strings"
    return outcome
