# SPDX-License-Identifier: Apache-2.0
"""A JVM that runs one SQL job after the other, while the test changes the source: flink_session/Session.java."""

import functools
import re
import subprocess

import servers
from conftest import JVM, NEWEST, OPENS, OUT, compile_programs, flink_classpath
from rest import until


@functools.cache
def session_classes(connector):
    classes = compile_programs("flink_session", f"{connector}:{flink_classpath(NEWEST)}").split(":")[0]
    services = OUT / "flink_session" / "META-INF" / "services"
    services.mkdir(parents=True, exist_ok=True)
    (services / "org.apache.flink.table.factories.Factory").write_text("Inboxes\n")
    return classes


class Session(servers.Server):
    name = "flink"
    java = [*JVM, "-Xms512m", "-XX:MetaspaceSize=256m"]  # growing to these takes a second of each start

    def __init__(self, folder, version, connector, *jars):
        super().__init__(folder)
        self.version = version
        self.classpath = ":".join(map(str, (session_classes(connector), flink_classpath(version), connector, *jars)))
        self.log_path.touch()
        self.job_begins = 0  # in the log
        self.is_running = False

    def spawn(self):
        properties = {"file.encoding": "UTF-8", "user.timezone": "UTC", "java.io.tmpdir": self.folder}
        properties["org.slf4j.simpleLogger.defaultLogLevel"] = "warn"
        command = [*self.java, *OPENS, *(f"-D{key}={value}" for key, value in properties.items())]
        with open(self.log_path, "ab") as log:
            self.process = servers.child(
                [*command, "-cp", self.classpath, "Session"], stdin=subprocess.PIPE, stdout=log, stderr=log, text=True
            )

    def kill(self):
        super().kill()
        self.is_running = False

    def _log(self, begin):
        return self.log_path.read_bytes()[begin:].decode(errors="replace")

    def log(self):
        """Of the last job, without the frames of stack traces."""
        return re.sub(r"(?m)^\t.*\n", "", self._log(self.job_begins))

    def _ask(self, line):
        begin = self.log_path.stat().st_size
        print(line, file=self.process.stdin, flush=True)
        answer = until(lambda: re.search(r"(?m)^-- (done|refused)$", self._log(begin)), self.log, 300)
        assert answer[1] == "done", self.log()[-6000:]

    def start_cluster(self, port):
        self.spawn()
        self._ask(f"cluster {port}")

    def run(self, statements, settings):
        """Starts the job of these statements, and the JVM if it is not running."""
        if self.process is None or self.process.poll() is not None:
            self.spawn()
        script = self.folder / "script.sql"
        lines = [*(f"SET '{key}' = '{value}'" for key, value in settings.items()), *statements]
        script.write_text("".join(f"{line};\n" for line in lines))
        self.job_begins = self.log_path.stat().st_size
        self._ask(f"start {script}")
        self.is_running = True

    def until(self, condition, told=str, seconds=200, pause=0.1):
        """As rest.until, but it does not wait for a job that has failed."""

        def check():
            assert "-- the job has failed" not in self.log() and self.process.poll() is None, self.log()[-6000:]
            return condition()

        return until(check, lambda: f"{told()}\n{self.log()[-6000:]}", seconds, pause)

    def savepoint(self, folder):
        """Stops the job, and returns the setting that restores it."""
        self._ask(f"stop {folder.as_uri()}")
        self.is_running = False
        return newest_state(folder, "savepoint-*")  # Flink may still be deleting checkpoints beside it

    def cancel(self):
        if self.is_running and "-- the job has failed" not in self.log():
            self._ask("cancel")
        self.is_running = False


def newest_state(folder, pattern="*/chk-*"):
    """The setting that restores the newest checkpoint below the folder."""
    newest = max(folder.glob(f"{pattern}/_metadata"), key=lambda path: path.stat().st_mtime_ns)
    return {"execution.state-recovery.path": newest.parent.as_uri()}
