# SPDX-License-Identifier: Apache-2.0
"""Judges cases, many at once, and keeps the results.

A group of cases passes if both ways store the same rows. Any other group is split, until each case stands alone: a
refusal would hide what the rest of its group does.
"""
import collections
import dataclasses
import os
import re
import zlib

import known

SEED = os.environ.get("CHXA_SWEEP_SEED", "1")
GROUP = int(os.environ.get("CHXA_SWEEP_GROUP", "128"))
SPLIT = 4
OF_SETTINGS = ("callers", "accounts", "tables")

EQUAL = "equal"
BOTH_REFUSE = "both refuse"
NOT_IN_CLICKHOUSE = "no such column"
REFUSED = "refused"  # only by chxad, which names the cause
LEFT_OUT = "left out"
NO_INPUT = "NO INPUT"
WRONG = "WRONG"
ALL = (EQUAL, BOTH_REFUSE, REFUSED, NOT_IN_CLICKHOUSE, LEFT_OUT, NO_INPUT, WRONG)


@dataclasses.dataclass(frozen=True)
class Case:
    entry: str  # of the catalogue
    name: str
    input: object = dataclasses.field(compare=False, default=None)


def shuffled(name):
    return zlib.crc32(f"{SEED} {name}".encode())


def groups(cases):
    """Neighbours in a catalogue could undo each other, so they are shuffled. A group has an entry only once."""
    layers, seen = collections.defaultdict(list), collections.Counter()
    for case in sorted(cases, key=lambda case: shuffled(case.name)):
        layers[seen[case.entry]].append(case)
        seen[case.entry] += 1
    return [group for layer in layers.values() for group in dealt(layer)]


def dealt(cases):
    """Groups of about GROUP cases. A case keeps its group when a few others come or go."""
    count, found = -(-len(cases) // GROUP), collections.defaultdict(list)
    for place, case in enumerate(cases):
        found[shuffled(case.name) % count if GROUP > 1 else place].append(case)
    return [tuple(found[number]) for number in sorted(found)]


def cut(cases, size):
    return [tuple(cases[at : at + size]) for at in range(0, len(cases), size)]


def parts(group):
    return cut(group, -(-len(group) // SPLIT)) if len(group) > 1 else []


def with_all_parts(group):
    return [group] + [smaller for part in parts(group) for smaller in with_all_parts(part)]


def difference(direct, ours):
    missing, more = (collections.Counter(a) - collections.Counter(b) for a, b in ((direct, ours), (ours, direct)))
    return f"{len(ours)} rows for {len(direct)}; missing {list(missing)[:1]}; instead {list(more)[:1]}"


def judge(kind, case, direct, ours):
    """The verdict on one case, and a text."""
    if direct.fault:
        return NO_INPUT, f"a direct INSERT gets {direct.fault}"
    if ours.fault:
        return WRONG, ours.fault
    if ours.refusal and ours.rows:
        return WRONG, f"stored rows in spite of {ours.refusal}"
    if ours.refusal and direct.refusal:
        # A setting may forbid an INSERT. Anything else that both refuse is a bad sample.
        return (BOTH_REFUSE if kind in OF_SETTINGS or known.refusal(kind, case.entry) else NO_INPUT), ours.refusal
    if ours.refusal:
        is_named = re.search(rf"\b{re.escape(case.entry)}\b", ours.refusal) and kind not in known.NEVER_REFUSED
        return (REFUSED if is_named or known.refusal(kind, case.entry, ours.refusal) else WRONG), ours.refusal
    if not direct.refusal and direct.rows == ours.rows:
        return EQUAL, ""
    return WRONG, f"a direct INSERT gets {direct.refusal}" if direct.refusal else difference(direct.rows, ours.rows)


def is_equal(direct, ours):
    return direct.rows and direct.rows == ours.rows and not (direct.refusal or ours.refusal or ours.fault)


class Tally:
    def __init__(self, kind):
        self.kind = kind
        self.lines = []  # each a case's name, a route, a verdict and a text

    def add(self, name, route, verdict, text=""):
        self.lines.append((name, route, verdict, " ".join(text.split())[:600]))

    def working(self, routes, attempt):
        """The routes that pass without any case. Each of the others is one failure, and not one for every case."""
        outcomes = {route: attempt((), route) for route in routes}
        for route, both in outcomes.items():
            if not is_equal(*both):
                self.add("no case at all", route, WRONG, judge(self.kind, Case("?", ""), *both)[1])
        return [route for route, both in outcomes.items() if is_equal(*both)]

    def narrow(self, group, routes, attempt):
        """attempt(group, route) gives both outcomes. For several cases, it may stop at a direct INSERT that fails."""
        troubled = {}
        for route in routes:
            if reason := len(group) == 1 and known.left_out(self.kind, f"{group[0].name} on {route}"):
                self.add(group[0].name, route, LEFT_OUT, reason)
                continue
            direct, ours = attempt(group, route)
            if len(group) == 1:
                self.add(group[0].name, route, *judge(self.kind, group[0], direct, ours))
            elif is_equal(direct, ours):
                self.lines += [(case.name, route, EQUAL, "") for case in group]
            else:
                troubled[route] = direct, ours
        first = len(self.lines)
        for part in parts(group) if troubled else []:
            self.narrow(part, list(troubled), attempt)
        for route, (direct, ours) in troubled.items():
            explained = any(line[1] == route and line[2] != EQUAL for line in self.lines[first:])
            if not (explained or direct.refusal or ours.refusal and not ours.rows):
                together = Case("", "together: " + ", ".join(case.name for case in group))
                self.add(together.name, route, *judge(self.kind, together, direct, ours))

    def save(self, path):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join("\t".join((self.kind, *line)) + "\n" for line in sorted(self.lines)))

    def check(self):
        assert self.lines, "no case has run"
        failures = [" | ".join(line) for line in sorted(self.lines) if line[2] in (WRONG, NO_INPUT)]
        assert not failures, "\n".join([f"{len(failures)} of {len(self.lines)}:", *failures])
