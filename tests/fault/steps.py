# SPDX-License-Identifier: Apache-2.0
"""Reads the tables of steps in server/op. server/op/txn/step.h explains their words."""

import functools
import re

from servers import ROOT


@functools.cache
def words_of_steps():
    """{"commit.attach": {"STEP_SENDS", "FOR_ALL"}, …}"""
    found = {}
    for path in sorted((ROOT / "server" / "op").rglob("*.c")):
        for operation, table in re.findall(r"struct op_step (\w+)_steps\w*\[\] = \{(.*?)\n\};", path.read_text(), re.S):
            for step, words in re.findall(r'\{"(\w+)",\s*\w+(.*?)\}', table, re.S):
                found.setdefault(f"{operation}.{step}", set()).update(re.findall(r"\w+", words))
    return found


def steps_in_code(*words):
    """The names of the steps that have one of these words; without words, of all steps."""
    found = tuple(step for step, own in words_of_steps().items() if not words or own.intersection(words))
    assert found, f"no step has {words}"
    return found
