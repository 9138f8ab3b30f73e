# SPDX-License-Identifier: Apache-2.0
"""Turns the names of loads, sinks and writes into ids of the protocol. The ids are stored, so this must not change."""

import hashlib
import re

from . import errors

_LENGTH_MAX = 1000
_READABLE_LENGTH_MAX = 160


def as_id(what: str, name: str, id_length_max: int) -> str:
    """The name itself if it is an id. Otherwise its readable part and a hash, so that "a b" and "a/b" stay apart."""
    if not isinstance(name, str) or not name.isprintable() or name.strip() in ("", ".", ".."):
        raise errors.InvalidXid(f"{what} {name!r} must be a string of printable characters, and not empty, . or ..")
    if len(name) > _LENGTH_MAX:
        raise errors.InvalidXid(f"{what} {name!r} is longer than {_LENGTH_MAX} characters")
    readable = re.sub(r"[^A-Za-z0-9._:-]", "_", name)
    if readable == name and len(name) <= id_length_max:
        return name
    return f"{readable[:_READABLE_LENGTH_MAX]}.{hashlib.sha256(name.encode()).hexdigest()[:16]}"
