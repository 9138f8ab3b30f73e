# SPDX-License-Identifier: Apache-2.0
"""Namespaces in which a container engine can run without touching the machine.

A sandbox has its own processes, mounts, control group, and a network without a way out. All of that ends with its first
process, `sandbox_init`, which itself ends when its input closes. So a killed test leaves no container running.
"""

import contextlib
import ctypes
import os
import pathlib
import shutil
import subprocess
import tempfile

import servers

HERE = pathlib.Path(__file__).resolve().parent
CACHE = servers.CACHE / "containers"
PROGRAMS = CACHE / "programs/bin"
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
HANG_SECONDS = 400


class Refused(Exception):
    def __init__(self, what):
        super().__init__(f"the tier containers cannot run on this machine: {what}")


def _join_network(file):
    if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), 0):
        raise Refused(f"setns: {os.strerror(ctypes.get_errno())}")


class Sandbox(contextlib.ExitStack):
    """With `first_uid`, root inside is that ordinary user of the machine."""

    def __init__(self, first_uid=0):
        super().__init__()
        self.first_uid = first_uid

    def __enter__(self):
        try:
            self._make_folders()
            self._start()
        except BaseException as error:
            self.close()
            if isinstance(error, OSError):
                raise Refused(error) from error
            raise
        return self

    def _make_folders(self):
        groups = subprocess.getoutput("findmnt --noheadings --first-only --types cgroup2 --output TARGET")
        if os.geteuid() != 0 or not groups:
            raise Refused("it needs root, and a mounted cgroup2")
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="chxa-sandbox-", dir="/tmp"))
        if not os.environ.get("CHXA_TEST_KEEP"):
            self.callback(shutil.rmtree, self.folder)
        self.group = pathlib.Path(groups, self.folder.name)
        self.group.mkdir()
        self.callback(subprocess.run, ["find", self.group, "-depth", "-type", "d", "-delete"], check=True)
        for path in (self.folder, self.group, *self.group.iterdir()):
            os.chown(path, self.first_uid, self.first_uid)
        (self.folder / "bin").mkdir()
        self.environment = {"PATH": f"{self.folder}/bin:{PATH}", "HOME": str(self.folder), "LC_ALL": "C.UTF-8"}

    def _in_group(self, *words):
        return ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', self.group, *words]

    def _hold(self, words):
        """Starts a process that prints "ready", and then lives until its input closes."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        process = subprocess.Popen(words, env=self.environment, cwd="/", text=True, start_new_session=True, **pipes)
        self.enter_context(process)
        if (said := process.stdout.readline()) != "ready\n":
            raise Refused(said)
        return process.pid

    def _start(self):
        as_user = []
        if self.first_uid:
            holder = self._hold(["unshare", "--user", "sh", "-c", "echo ready; exec cat"])
            for kind in ("uid", "gid"):
                pathlib.Path(f"/proc/{holder}/{kind}_map").write_text(f"0 {self.first_uid} 65536")
            as_user = ["nsenter", f"--target={holder}", "--user"]
        unshare = "unshare --cgroup --ipc --mount --net --pid --uts --kill-child --mount-proc".split()
        init = shutil.copy(HERE / "sandbox_init", self.folder)
        parent = self._hold(self._in_group(*as_user, *unshare, init, str(self.first_uid)))
        self.pid = int(subprocess.check_output(["pgrep", "--parent", str(parent)]))

    def command(self, words, cwd=None, online=False):
        """Returns a command line that runs these words inside. online: with the machine's network, for apt."""
        enter = ["nsenter", f"--target={self.pid}", "--cgroup", "--ipc", "--mount", "--pid", "--uts"]
        enter += ["--user"] if self.first_uid else []
        with_machines_dns = 'mount --bind /run/online.conf /etc/resolv.conf && exec "$@"'
        enter += ["unshare", "--mount", "sh", "-c", with_machines_dns, "sh"] if online else ["--net"]
        return self._in_group(*enter, "env", f"--chdir={cwd or self.folder}", *words)

    def attempt(self, *words, cwd=None, online=False, timeout=HANG_SECONDS, **options):
        """Runs a command inside, and returns its CompletedProcess."""
        options = options or {"stdin": subprocess.DEVNULL}
        command = self.command(words, cwd, online)
        return subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=timeout, **options)

    def run(self, *words, **options):
        """Runs a command that must succeed, and returns its output."""
        done = self.attempt(*words, **options)
        assert done.returncode == 0, f"{words}: status {done.returncode}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
        return done.stdout

    def spawn(self, program, *words):
        """Starts a daemon, which ends with the sandbox. Its output is in PROGRAM.log."""
        self.run("sh", "-c", 'setsid --fork "$0" "$@" > "$0.log" 2>&1', program, *words)

    def write(self, name, text):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def provide(self, *programs):
        """Puts these programs on the PATH inside. They are copied, because root inside may not see the cache."""
        for program in programs:
            shutil.copy(program, self.folder / "bin")

    @contextlib.contextmanager
    def network(self):
        """Moves this thread, and those that it starts, into the sandbox's network."""
        with open("/proc/thread-self/ns/net") as outside, open(f"/proc/{self.pid}/ns/net") as inside:
            _join_network(inside)
            try:
                yield
            finally:
                _join_network(outside)
