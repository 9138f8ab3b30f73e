# SPDX-License-Identifier: Apache-2.0
"""The fixtures of the tier containers."""

import subprocess

import pytest

from manual import PASSWORDS
from podman_host import SOCKET, clear, podman_host
from rest import until
from sandbox import PATH

# What engines change if they may.
MACHINE = """
cd /proc/sys && grep '' kernel/{hostname,panic,panic_on_oops,keys/root_max*} vm/{overcommit_memory,panic_on_oom}
grep '' net/ipv4/{ip_forward,conf/all/route_localnet} /etc/resolv.conf
ls -d /sys/class/net/* /etc/containers/* /{run,opt,var/lib,var/log}/{cni,containerd,containers,kubelet,pods}
iptables --table nat --list-rules
"""


def pytest_itemcollected(item):
    item.add_marker(pytest.mark.only_in("containers"))


def state_of_machine():
    return subprocess.run(["bash", "-c", MACHINE], env={"PATH": PATH}, capture_output=True, text=True).stdout


@pytest.fixture(scope="session")
def builder():
    """The sandbox that has the images. It outlives all engines, so it also checks that the machine stays as it was."""
    before = state_of_machine()
    with podman_host() as box:
        box.spawn("podman", "system", "service", "--time=0", SOCKET)
        until(lambda: box.attempt("podman", f"--url={SOCKET}", "version").returncode == 0, "podman's socket")
        yield box
    assert state_of_machine() == before


@pytest.fixture
def host(builder):
    """That sandbox without containers. The test runs in its network."""
    environment = dict(builder.environment)
    with builder.network():
        yield builder
    print(builder.attempt("sh", "-c", "podman ps -a; podman ps -aq | xargs -n1 podman logs -n --tail=15 2>&1").stdout)
    builder.environment = environment
    clear(builder)


@pytest.fixture(params=["podman-compose", "docker-compose"])
def compose(request, host):
    """The name of a Compose. Docker's talks to podman's socket, and takes the image that podman has built."""
    if request.param == "podman-compose":
        return request.param
    host.write("bin/compose", '#!/bin/bash\nexec docker-compose "${@/#--build/--no-build}"\n').chmod(0o755)
    return "compose"


@pytest.fixture
def passwords(host):
    host.environment.update(PASSWORDS)
