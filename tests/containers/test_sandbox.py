# SPDX-License-Identifier: Apache-2.0
"""The tier stays in its sandbox, and fails where it cannot have one."""

import os
import subprocess
import sys

import pytest

from kube import FIRST_UID
from sandbox import Sandbox


@pytest.mark.parametrize("first_uid", [0, FIRST_UID])
def test_it_has_no_route_and_leaves_no_process(first_uid):
    with Sandbox(first_uid) as box:
        assert box.run("ip", "route") == ""
        assert box.attempt("test", "-w", "/proc/sys/vm/overcommit_memory").returncode == 1
        box.spawn("sleep", "600")
    assert not box.group.exists()  # only an empty one can be removed


def test_a_refusal_is_reported():
    without_right = ["setpriv", "--bounding-set=-sys_admin", "--inh-caps=-sys_admin"]
    start = [sys.executable, "-Bc", "import sandbox\nwith sandbox.Sandbox(): pass"]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    done = subprocess.run(without_right + start, env=environment, capture_output=True, text=True)
    assert done.returncode == 1 and "cannot run on this machine: unshare" in done.stderr
