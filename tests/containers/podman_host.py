# SPDX-License-Identifier: Apache-2.0
"""A sandbox with podman, which refuses every registry. Its images stay in the tests' cache from run to run."""

import contextlib
import fcntl
import json
import resource
import shutil
import subprocess

import images
import servers
from sandbox import CACHE, PROGRAMS, Refused, Sandbox

SOCKET = "unix:///run/podman.sock"
POLICY = {"default": [{"type": "insecureAcceptAnything"}], "transports": {"docker": {"": [{"type": "reject"}]}}}
STORAGE = f"""[storage]
driver = "overlay"
graphroot = "{CACHE}/storage"
runroot = "/run/containers/storage"
"""
# By default podman raises the limits of a container above its own, which a machine may forbid.
ENGINE = """[containers]
default_ulimits = ["nofile={files}:{files}", "nproc={processes}:{processes}"]
cgroups = "disabled"
pids_limit = 0
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "crun"
[network]
network_backend = "netavark"
"""


def _configure(box):
    files, processes = (resource.getrlimit(kind)[1] for kind in (resource.RLIMIT_NOFILE, resource.RLIMIT_NPROC))
    settings = {
        "containers.conf": ENGINE.format(files=files, processes=processes),
        "storage.conf": STORAGE,
        "policy.json": json.dumps(POLICY),
    }
    for name, text in settings.items():
        box.run("tee", f"/etc/containers/{name}", input=text)
    box.provide(PROGRAMS / "runc", PROGRAMS / "docker-compose")
    # Every build has the same format, so that those of Compose find their steps in the cache, and need no network.
    box.environment.update(DOCKER_HOST=SOCKET, BUILDAH_FORMAT="docker")
    box.environment["DISABLE_HC_SYSTEMD"] = "true"  # there is no systemd to schedule health checks


def _copy_checkout(box):
    """Copies the repository without its builds, because the manual's commands write into it."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    box.checkout = box.folder / "chxa"
    for name in subprocess.check_output(listing, cwd=servers.ROOT, text=True).split("\0"):
        if (servers.ROOT / name).is_file():
            (box.checkout / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(servers.ROOT / name, box.checkout / name)


def clear(box):
    """Removes everything but the images."""
    for container in reversed(box.run("podman", "ps", "--all", "--quiet", "--sort=created").split()):
        box.run("podman", "rm", "--force", "--time=0", container)  # not at once: a newer one may depend on an older
    for kind in ("pod", "volume", "network"):
        box.run("podman", kind, "prune", "--force")


@contextlib.contextmanager
def podman_host():
    """Yields the sandbox, with all images built. Its `checkout` is a copy of the repository."""
    with open(CACHE / "storage.lock", "w") as lock, Sandbox() as box:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Refused(f"another run uses {CACHE}") from None
        _configure(box)
        _copy_checkout(box)
        clear(box)
        box.callback(clear, box)
        images.build_all(box)
        yield box
