# SPDX-License-Identifier: Apache-2.0
"""What a large frame costs its Python process in memory. Each insert gets a new process, whose heap has no past."""

import functools
import os
import pathlib
import pickle
import subprocess
import sys

from lab import LoadFailed
from public import Jobs, Site
from public_tables import PROFILES, SHAPES
from python_package import PACKAGE, library, library_folders
from rounds import Cell

PROGRAM = pathlib.Path(__file__).with_name("insert_frame.py")
TABLES = ["hits", "lineitem", "logs", "traces"]
METHODS = {"pandas": "insert_df", "Arrow": "insert_arrow", "Polars": "insert_df_arrow"}


def peak_megabytes(jobs, method, path, server):
    xid = f"load-{next(jobs.site.lab.names)}" if server is jobs.site.node else ""
    command = [sys.executable, "-B", PROGRAM, server.url, jobs.plain.name, method, path, xid]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join([str(PACKAGE), *library_folders()])}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    [(count, _)] = jobs.plain.take()
    if done.returncode or int(count) != jobs.large_rows:
        raise LoadFailed(f"{server.name} stored {count} of {jobs.large_rows} rows: {done.stderr}")
    return float(done.stdout)


def frames(lab, engine, store, size):
    """Peak memory of Python during the insert of a large frame, against the same without chxa. See --tables."""
    site = Site(lab, lab.zookeeper, engine, store, next(iter(PROFILES.values())))
    for name in size.tables or size.pick(smoke=TABLES[-1:], short=TABLES, full=TABLES):
        jobs = Jobs(site, SHAPES[name], size)
        made = jobs.frame(is_large=True), jobs.arrow_table, library("polars").from_arrow(jobs.arrow_table)
        for (way, method), frame in zip(METHODS.items(), made, strict=True):
            path = lab.folder / f"{name}-{way}.pickle"
            path.write_bytes(pickle.dumps(frame))
            sides = (functools.partial(peak_megabytes, jobs, method, path, one) for one in (site.node, site.clickhouse))
            yield Cell("frames", engine, store, f"{name}, {way}", 1, *sides, "MB", 1.5, more=False, processor=False)
