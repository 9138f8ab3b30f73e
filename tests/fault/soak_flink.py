# SPDX-License-Identifier: Apache-2.0
"""The soak's Flink job: tests/java/flink/Job.java writes numbers, and continues from its newest checkpoint."""
import importlib.util

import servers

ROWS_A_SECOND = 1000


def build():
    """Builds the connector and the job. Returns the command that starts a JVM with them."""
    spec = importlib.util.spec_from_file_location("java_tests", servers.ROOT / "tests" / "java" / "conftest.py")
    java = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(java)
    java.run(["mvn", "-B", "-q", "package", "-pl", "flink", "-am"], cwd=java.JAVA)
    jars = [jar for jar in java.JAVA.glob("flink/target/*.jar") if "original-" not in jar.name]
    connector = max(jars, key=lambda jar: jar.stat().st_mtime)
    flink = java.resolve("flink.xml", f"flink-{java.NEWEST}", f"-Dflink.version={java.NEWEST}")
    classpath = java.compile_programs("soak", f"{connector}:{flink}", *java.sources_in("flink", "faults"))
    return [*java.JVM, *java.OPENS, "-cp", classpath]


class FlinkJob(servers.Server):
    """Ends with 0 when all its rows are committed. After any other end, spawn it again."""

    name = "flink"

    def __init__(self, folder, jvm, urls, table, seconds, **properties):
        super().__init__(folder)
        self.jvm = jvm
        self.rows = int(ROWS_A_SECOND * seconds)
        self.properties = {
            "url": ",".join(urls),
            "table": table,
            "sink": table,
            "rows": self.rows,
            "rate": ROWS_A_SECOND,
            "interval": "1 s",
            "gap": "1 s",  # or slow commits would leave no time for rows
            "rollBackUnclaimed": "true",  # it may be killed before its first checkpoint is complete
            "folder": self.folder.as_uri(),
            "org.slf4j.simpleLogger.defaultLogLevel": "warn",
            "org.slf4j.simpleLogger.log.chxa": "info",
            "org.slf4j.simpleLogger.log.org.apache.flink.metrics": "error",
            **properties,
        }

    def command(self):
        checkpoints = sorted(self.folder.glob("*/chk-*/_metadata"), key=lambda path: path.stat().st_mtime)
        given = {**self.properties, **({"from": checkpoints[-1].parent.as_uri()} if checkpoints else {})}
        return [*self.jvm, *(f"-D{key}={value}" for key, value in given.items()), "Job"]

    def hurry(self):
        """Faults have held the job up. It writes the rest at full speed, with gaps that a slow commit does not fill."""
        if not self.is_done:
            self.kill()
            self.properties.update(rate=50 * ROWS_A_SECOND, gap="15 s")
            self.spawn()

    @property
    def is_done(self):
        return self.process.poll() == 0
