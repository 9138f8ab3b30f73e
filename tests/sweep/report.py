# SPDX-License-Identifier: Apache-2.0
"""Counts the cases of the last sweep by version, kind and verdict: report.py FOLDER

A case counts once for each route that it took. The folder's files have a line for each.
"""
import collections
import pathlib
import sys

import verdicts


def main(folder):
    print(f"{'':14}{'inputs':>8}" + "".join(f"{verdict:>16}" for verdict in verdicts.ALL))
    for version in sorted(pathlib.Path(folder).glob("[0-9]*")):
        counts, names = collections.defaultdict(collections.Counter), collections.defaultdict(set)
        for path in sorted(version.glob("*.tsv")):
            for line in path.read_text().splitlines():
                kind, name, _, verdict, _ = line.split("\t")
                counts[kind][verdict] += 1
                names[kind].add(name)
        for kind, count in counts.items():
            print(f"{version.name:5}{kind:9}{len(names[kind]):8}" + "".join(f"{count[v]:16}" for v in verdicts.ALL))


if __name__ == "__main__":
    main(sys.argv[1])
