#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the checkpoints of bursts.py with several builds of chxad. Build all the same way.

Each build has a ClickHouse to itself, and another one in the next round. The builds and the direct INSERTs take
turns at each checkpoint, so that a slow moment of the machine hits all.
"""

import argparse
import collections
import contextlib
import pathlib
import random
import resource
import signal
import statistics
import sys

sys.dont_write_bytecode = True

from bursts import Cost, Job  # noqa: E402
from lab import Lab, servers  # noqa: E402
from replicated import Site  # noqa: E402

DIRECT = "INSERTs"
Turn = dict[str, Cost]  # one checkpoint of each build, and the direct INSERTs


def run_round(places: dict[pathlib.Path, Site], subtasks: int, later: int) -> list[Turn]:
    """Restarts each site's node as its build, and returns the checkpoints of new jobs."""
    jobs = {}
    for program, site in places.items():
        site.node.stop()
        site.node.program = program
        site.node.start()
        jobs[program.parent.name] = Job(site, subtasks, is_direct=False)
    jobs[DIRECT] = Job(site, subtasks, is_direct=True)
    turns = []
    for number in range(1 + later):
        turns.append({name: jobs[name].burst() for name in random.sample(list(jobs), len(jobs))})
        times = ", ".join(f"{name} {turns[-1][name].ms:.0f} ms" for name in jobs)
        print(f"{subtasks} subtasks, checkpoint {number + 1}: {times}", flush=True)
    return turns


def spread(values: list[float], digits: int) -> str:
    median = f"{statistics.median(values):.{digits}f}"
    return f"{median} ({min(values):.{digits}f} … {max(values):.{digits}f})" if len(values) > 1 else median


def show(results: dict[tuple[int, str], list[Turn]], names: list[str]) -> None:
    base = names[0]
    heads = f"ms | time ÷ {DIRECT} | time ÷ {base} | processor time ÷ {base} | requests for each"
    print(f"\nMedians and ranges:\n\n| subtasks | checkpoint | build | {heads} |\n{'|---' * 8}|")
    for (subtasks, which), turns in results.items():
        for name in names:
            figures = (
                spread([turn[name].ms for turn in turns], 0),
                spread([turn[name].ms / turn[DIRECT].ms for turn in turns], 1),
                spread([turn[name].ms / turn[base].ms for turn in turns], 2) if name != base else "1",
                f"{statistics.median(turn[name].processor_ms / turn[base].processor_ms for turn in turns):.2f}",
                spread([turn[name].requests for turn in turns], 1),
            )
            print(f"| {subtasks} | {which} | {name} | {' | '.join(figures)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("chxad", nargs="+", type=pathlib.Path, help="oldest first; its folder names a build")
    parser.add_argument(
        "--subtasks", nargs="+", type=int, default=[16, 16, 16, 64, 64, 64, 256], help="one number for each round"
    )
    parser.add_argument("--later", type=int, default=7, help="checkpoints after the first, in each round")
    wanted = parser.parse_args()
    programs = [program.absolute() for program in wanted.chxad]
    names = [program.parent.name for program in programs]
    if len(set(names)) < len(names):
        parser.error("the builds' folders need different names")
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    servers.Chxad.program = programs[0]
    lab = Lab(servers.Folder("chxa-bench-").path)
    results = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        stack.callback(lab.stop)
        sites = collections.deque(Site(lab, "zookeeper") for _ in programs)
        for site in sites:
            Job(site, 4, is_direct=False).burst()  # whatever ClickHouse makes at a first use is made now
        for subtasks in wanted.subtasks:
            first, *later = run_round(dict(zip(programs, sites, strict=True)), subtasks, wanted.later)
            results[subtasks, "first"].append(first)
            results[subtasks, "later"] += later
            sites.rotate()
        show(results, names)


if __name__ == "__main__":
    main()
