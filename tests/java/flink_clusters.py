# SPDX-License-Identifier: Apache-2.0
"""Flink clusters that outlive their jobs: in one JVM, or as separate processes. Tests steer the jobs over REST."""

import contextlib
import http.client
import json
import pathlib
import re
import time
from collections.abc import Callable
from typing import Any

import servers
from conftest import JVM, OPENS, JavaServer, flink_classpath, resolve, run
from flink_sessions import Session, session_classes
from rest import until

ENDS = ("FINISHED", "FAILED", "CANCELED")
LOOPBACK = "127.0.0.1"


def call(port: int, method: str, path: str, body: object = None) -> Any:
    with contextlib.closing(http.client.HTTPConnection(LOOPBACK, port, timeout=300)) as connection:
        content = None if body is None else json.dumps(body)
        connection.request(method, path, content, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        text = answer.read().decode()
    assert answer.status < 300, re.sub(r"\\n\\t[^\\]*", "", text)[-6000:]
    return json.loads(text)


class FlinkJob:
    def __init__(self, port: int, job_id: str) -> None:
        self.port, self.path = port, f"/jobs/{job_id}"

    def get(self, what: str = "") -> Any:
        return call(self.port, "GET", self.path + what)

    def state(self) -> str:
        return self.get("/status")["status"]

    def failures(self) -> list[str]:
        """One for each restart, and for the end; without the frames of their stack traces."""
        entries = self.get("/exceptions")["exceptionHistory"]["entries"]
        return [re.sub(r"(?m)^\t.*\n", "", entry["stacktrace"]) for entry in entries]

    def until(self, condition: Callable[[], object]) -> Any:
        """As rest.until, but it does not wait for a job that has ended."""

        def check() -> object:
            state, result = self.state(), condition()
            assert result or state not in ENDS, f"{state}: {self.failures()}"
            return result

        def told() -> str:
            tasks = [(task["name"], task["status"]) for task in self.get()["vertices"]]
            return f"{self.state()}: {tasks} {self.failures()}"

        return until(check, told, 200, 0.1)

    def finishes(self) -> None:
        self.until(lambda: self.state() == "FINISHED")

    def fails(self, text: str) -> str:
        """Returns the error."""
        self.until(lambda: self.state() == "FAILED")
        error = self.until(self.failures)[0]
        assert text in error, error
        return error

    def cancel(self) -> None:
        if self.state() not in ENDS:
            call(self.port, "PATCH", self.path)
        until(lambda: self.state() in ENDS, seconds=200)

    def _save(self, what: str, body: dict[str, str]) -> dict[str, str]:
        self.until(lambda: all(task["status"] == "RUNNING" for task in self.get()["vertices"]))
        trigger = call(self.port, "POST", self.path + what, body)["request-id"]
        outcome = until(lambda: self.get(f"/savepoints/{trigger}").get("operation"), seconds=200)
        assert "location" in outcome, outcome
        return {"execution.state-recovery.path": outcome["location"]}

    def savepoint(self, folder: pathlib.Path) -> dict[str, str]:
        """Returns the setting that restores it. The job goes on, and commits nothing for it."""
        return self._save("/savepoints", {"target-directory": folder.as_uri()})

    def stop(self, folder: pathlib.Path) -> dict[str, str]:
        """As `flink stop`. Returns the setting that restores it."""
        state = self._save("/stop", {"targetDirectory": folder.as_uri()})
        self.finishes()
        return state


class Cluster:
    def __init__(self) -> None:
        self.port = servers.free_port()

    def start(self) -> None:
        """Starts what does not run."""
        raise NotImplementedError

    def execute(self, statements: list[str], settings: dict[str, str]) -> None:
        raise NotImplementedError

    def job_ids(self) -> set[str]:
        return {job["id"] for job in call(self.port, "GET", "/jobs")["jobs"]}

    def submit(self, statements: list[str], settings: dict[str, str]) -> FlinkJob:
        before = self.job_ids()
        self.execute(statements, settings)
        (new,) = self.job_ids() - before
        return FlinkJob(self.port, new)

    def cancel_all(self) -> None:
        for job_id in self.job_ids():
            FlinkJob(self.port, job_id).cancel()


class OneJvm(Cluster):
    def __init__(self, folder: pathlib.Path, version: str, connector: pathlib.Path) -> None:
        super().__init__()
        self.session = Session(folder, version, connector)

    def start(self) -> None:
        if self.session.process is None:
            self.session.start_cluster(self.port)

    def execute(self, statements: list[str], settings: dict[str, str]) -> None:
        remote = {"execution.target": "remote", "rest.address": LOOPBACK, "rest.port": self.port}
        self.session.run(statements, {**remote, **settings})

    def kill(self) -> None:
        self.session.kill()


class FlinkProcess(JavaServer):
    """One of Flink's programs, with a config.yaml of its own. It is up when it listens on the port of that option."""

    def __init__(self, folder: pathlib.Path, classpath: str, main: str, port_option: str, config: dict) -> None:
        self.name = folder.name
        super().__init__(folder, classpath)
        self.main, self.port = main, config.get(port_option, self.port)
        config = {**config, port_option: self.port, "io.tmp.dirs": self.folder, "web.tmpdir": self.folder}
        (self.folder / "config.yaml").write_text("".join(f"{key}: {value}\n" for key, value in config.items()))

    def environment(self) -> dict[str, str]:
        return {**super().environment(), "FLINK_CONF_DIR": str(self.folder)}

    def command(self) -> list[object]:
        return self.java(*OPENS, f"-Djava.io.tmpdir={self.folder}", self.main, "--configDir", self.folder)


class Processes(Cluster):
    """A JobManager, two TaskManagers and the SQL gateway, with the connector in their lib/."""

    # What Flink's scripts compute from a TaskManager's total memory.
    MEMORY = {
        "framework.heap.size": "128m",
        "framework.off-heap.size": "128m",
        "task.heap.size": "384m",
        "task.off-heap.size": "0b",
        "network.min": "64m",
        "network.max": "64m",
        "managed.size": "512m",
        "jvm-metaspace.size": "256m",
        "jvm-overhead.min": "192m",
        "jvm-overhead.max": "192m",
    }

    def __init__(self, folder: pathlib.Path, version: str, connector: pathlib.Path) -> None:
        super().__init__()
        sql = resolve("flink_cluster.xml", f"flink-cluster-{version}", f"-Dflink.version={version}")
        self.classpath = f"{session_classes(connector)}:{flink_classpath(version)}:{sql}:{connector}"
        hosts = ("jobmanager.rpc.address", "jobmanager.bind-host", "taskmanager.host", "taskmanager.bind-host")
        hosts += ("rest.address", "rest.bind-address")
        hosts += ("sql-gateway.endpoint.rest.address", "sql-gateway.endpoint.rest.bind-address")
        config = {
            **dict.fromkeys(hosts, LOOPBACK),
            **{f"taskmanager.memory.{key}": size for key, size in self.MEMORY.items()},
            "jobmanager.rpc.port": servers.free_port(),
            "rest.port": self.port,
            "execution.target": "remote",
            "taskmanager.cpu.cores": 1,
            "taskmanager.numberOfTaskSlots": 3,
            "taskmanager.load-balance.mode": "SLOTS",
            "heartbeat.interval": 1000,  # a killed TaskManager is noticed at the second one that it refuses
            "web.refresh-interval": 50,
        }

        def process(name: str, main: str, port_option: str) -> FlinkProcess:
            return FlinkProcess(folder / name, self.classpath, f"org.apache.flink.{main}", port_option, config)

        self.job_manager = process("jobmanager", "runtime.entrypoint.StandaloneSessionClusterEntrypoint", "rest.port")
        self.gateway = process("gateway", "table.gateway.SqlGateway", "sql-gateway.endpoint.rest.port")
        self.task_managers = [
            process(f"taskmanager-{n}", "runtime.taskexecutor.TaskManagerRunner", "taskmanager.data.port")
            for n in (1, 2)
        ]
        self.all = [self.job_manager, self.gateway, *self.task_managers]

    def start(self) -> None:
        stopped = [one for one in self.all if one.process is None or one.process.poll() is not None]
        for one in stopped:
            one.spawn()
        for one in stopped:
            one.wait_up()
        until(self._has_task_managers, self.job_manager.log_tail, 200)

    def _has_task_managers(self) -> bool:
        try:
            known = call(self.port, "GET", "/taskmanagers")["taskmanagers"]
        except AssertionError:  # it has no leader yet
            return False
        return len(known) == len(self.task_managers)

    def execute(self, statements: list[str], settings: dict[str, str]) -> None:
        def ask(method: str, path: str, body: object = None) -> Any:
            return call(self.gateway.port, method, f"/v1/sessions{path}", body)

        session = "/" + ask("POST", "", {"properties": settings})["sessionHandle"]
        for statement in statements:
            operation = ask("POST", f"{session}/statements", {"statement": statement})["operationHandle"]
            while ask("GET", f"{session}/operations/{operation}/result/0")["resultType"] == "NOT_READY":
                time.sleep(0.1)

    def run_script(self, script: pathlib.Path) -> list[FlinkJob]:
        """As `sql-client.sh -f`."""
        before = self.job_ids()
        client = ["org.apache.flink.table.client.SqlClient", "gateway", "--endpoint", f"{LOOPBACK}:{self.gateway.port}"]
        command = [*JVM, *OPENS, f"-Duser.home={script.parent}", "-cp", self.classpath, *client, "-f", script]
        run(command, env=self.gateway.environment())
        return [FlinkJob(self.port, new) for new in self.job_ids() - before]

    def running_on(self, job: FlinkJob) -> list[FlinkProcess]:
        """The TaskManagers that run a subtask of the job."""
        subtasks = [one for task in job.get()["vertices"] for one in job.get(f"/vertices/{task['id']}")["subtasks"]]
        busy = {one["taskmanager-id"] for one in subtasks if one["status"] == "RUNNING"}
        known = call(self.port, "GET", "/taskmanagers")["taskmanagers"]
        ports = {one["dataPort"] for one in known if one["id"] in busy}
        return [one for one in self.task_managers if one.port in ports]

    def kill(self) -> None:
        for one in self.all:
            one.kill()
