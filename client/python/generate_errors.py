#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes chxa/errors.py from proto/errors.def and proto/client_errors.def."""
import pathlib
import re

HERE = pathlib.Path(__file__).resolve().parent
PROTO = HERE.parent.parent / "proto"
TARGET = HERE / "chxa" / "errors.py"
ROW = re.compile(r'CHXA_ERROR\(\d+, (\w+), \d+, \w+, (true|false), (KNOWN|UNKNOWN), "(.*)",')
HEAD = '''# SPDX-License-Identifier: Apache-2.0
"""One class for each error code. Do not edit: generate_errors.py writes this file from the lists in proto/."""
from ._error import Error
'''
CLASS = '''

class {name}(Error):
    """{text}."""

    code, retryable, outcome_known = "{code}", {retryable}, {known}
'''


def generate() -> str:
    source = HEAD
    for file in ("errors.def", "client_errors.def"):
        for line in (PROTO / file).read_text(encoding="utf-8").splitlines():
            if not line.startswith("CHXA_ERROR("):
                continue
            row = ROW.match(line)
            if row is None:
                raise ValueError(f"proto/{file}: cannot read {line}")
            code, retryable, outcome, text = row.groups()
            source += CLASS.format(name=code.title().replace("_", ""), text=text[0].upper() + text[1:], code=code,
                                   retryable=retryable == "true", known=outcome == "KNOWN")
    return source


def is_current() -> bool:
    return TARGET.exists() and TARGET.read_text(encoding="utf-8") == generate()


def write() -> None:
    if not is_current():
        TARGET.write_text(generate(), encoding="utf-8")


if __name__ == "__main__":
    write()
