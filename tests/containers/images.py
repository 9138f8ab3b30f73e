# SPDX-License-Identifier: Apache-2.0
"""Builds chxa's image, and a stand-in for each other image that deploy/container names, under that name."""

import os
import re
import shutil
import subprocess

import servers
import versions
from sandbox import HERE

BUILD_SECONDS = 3000


def _named(pattern):
    files = ("Containerfile", "compose.yaml", "one-server/compose.yaml", "kubernetes.yaml")
    text = "".join((servers.ROOT / "deploy/container" / name).read_text() for name in files)
    return sorted(set(re.findall(rf"(?:FROM|image:) (\S*{pattern}:\S+)", text)))


[DEBIAN], [ZOOKEEPER], [CHXA], CLICKHOUSES = map(_named, ("debian", "zookeeper", "chxa", "clickhouse-server"))
PAUSE = "localhost/pause:1"


def _import(box, folder, name, *options):
    box.run("tar", "--create", "--file=image.tar", f"--directory={folder}", ".")
    box.run("podman", "import", *options, "image.tar", name)


def _make_debian(box):
    """Makes the base, whose apt and pip are set up like this machine's. So these images are not for publishing."""
    root = box.folder / "debian"
    mirrors = subprocess.getoutput("apt-get indextargets --format '$(REPO_URI)' 'RELEASE: bookworm'").split()
    subprocess.run(
        ["unshare", "--mount", "debootstrap", "--variant=minbase", "bookworm", root, *mirrors[:1]], check=True
    )
    for downloads in ("var/cache/apt", "var/lib/apt/lists"):
        shutil.rmtree(root / downloads)
    settings = subprocess.getoutput("apt-config dump | grep -E '^Acquire::(https?|Check|Retries)'")
    (root / "etc/apt/apt.conf.d/90host").write_text(settings + "\n")
    security = subprocess.getoutput("apt-get indextargets --format '$(REPO_URI)' 'RELEASE: bookworm-security'").split()
    assert security, "apt needs the source bookworm-security, which has Clang 22"
    (root / "etc/apt/sources.list.d/security.list").write_text(f"deb {security[0]} bookworm-security main\n")
    for path in filter(os.path.exists, ("/etc/pip.conf", "/usr/local/share/ca-certificates")):
        subprocess.run(["cp", "--recursive", "--dereference", "--parents", path, root], check=True)
    _import(box, root, DEBIAN, "--change=ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")


def _make_pause(box):
    """Makes the image of the process that holds a pod's namespaces."""
    box.run("install", "-D", "/usr/bin/catatonit", "pause/pause")
    _import(box, "pause", PAUSE, '--change=ENTRYPOINT ["/pause", "-P"]')


def _build(box, context, names, *options):
    """Builds with runc, because crun wants more rights for a build step."""
    build = ["podman", f"--runtime={box.folder}/bin/runc", "build", "--pull=never", "--network=host", *options]
    box.run(*build, *(f"--tag={name}" for name in names), ".", cwd=context, online=True, timeout=BUILD_SECONDS)


def build_all(box):
    box.run("podman", "image", "prune", "--force", "--filter=until=168h")
    for name, make in ((DEBIAN, _make_debian), (PAUSE, _make_pause)):
        if box.attempt("podman", "image", "exists", name).returncode:
            make(box)
    base = f"--build-arg=BASE={DEBIAN}"
    wheel = versions.VERSIONS[versions.WHOLE]
    engine = (f"--volume={wheel.folder}:/wheel:ro", f"--volume={versions.LIB}:/lib-of-tests:ro")
    _build(box, HERE / "stand_ins/zookeeper", [ZOOKEEPER], base)
    _build(box, HERE / "stand_ins/clickhouse", CLICKHOUSES, base, f"--build-arg=RELEASE={wheel.release}", *engine)
    # Docker and Kubernetes put docker.io/library/ before a short name.
    _build(box, box.checkout, [CHXA, f"docker.io/library/{CHXA}"], "--file=deploy/container/Containerfile")
