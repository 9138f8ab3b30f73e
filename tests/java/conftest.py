# SPDX-License-Identifier: Apache-2.0
"""The modules of client/java against real servers: those of the end-to-end tests.

The programs stand in one folder for each module. They are compiled against its jar, as a user's program would be.
"""
import fcntl
import json
import os
import socket
import subprocess

import pytest

import servers
from fixtures import *  # noqa: F403

# These tests run released nodes, and expect ClickHouse's own error for a missing table.
servers.ClickHouse25.has_extras = False

JAVA = servers.ROOT / "client" / "java"
OUT = servers.BUILD / "java" / os.environ.get("PYTEST_XDIST_WORKER", "")
# Of Flink. Both need the second list, as Flink's own scripts give it.
OLDEST, NEWEST = "1.20.3", "2.3.0"
OPENS = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util")]
JVM = ["java", "-ea", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


@pytest.fixture(params=["25.8", "26.12"])
def engine_name(request):
    return request.param


@pytest.fixture
def store_name(store_of_engine):
    return store_of_engine


def run(command, **options):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{command[0]} ended with {done.returncode}:\n{(done.stdout + done.stderr)[-6000:]}"
    return done.stdout


def build_jars():
    """The modules' jars, by artifact. Built by tests/run; without it, by the first test that asks."""
    if not os.environ.get("CHXA_JAVA_BUILT"):
        run(["mvn", "-B", "-q", "package"], cwd=JAVA)
    built = sorted(JAVA.glob("**/target/*.jar"), key=lambda jar: jar.stat().st_mtime)  # those of older versions lose
    return {jar.parents[1].name: jar for jar in built if "original-" not in jar.name}


@pytest.fixture(scope="session")
def jars():
    return build_jars()


def sources_in(*folders):
    return sorted(source for folder in folders for source in (servers.ROOT / "tests" / "java" / folder).glob("*.java"))


def compile_programs(module, classpath, *sources):
    """Compiles tests/java/<module>/*.java, or other sources; returns the class path to run them with."""
    classes = OUT / module
    sources = sources or sources_in(module)
    run(["javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "--release", "17", "-Xlint:all,-processing,-path,-classfile", "-Werror", "-d", classes, "-cp", classpath, *sources])
    return f"{classes}:{classpath}"


def compile_readme(module, classpath, imports, replace, number=1):
    """The README's Java example with that number as the class Readme: what people copy has to run."""
    text = (JAVA / module / "README.md").read_text()
    code = text.split("```java\n")[number].split("```", 1)[0]
    for old, new in replace.items():
        assert old in code, f"the example has no {old}"
        code = code.replace(old, new)
    head = "".join(f"import {name};\n" for name in imports)
    source = OUT / f"{module}-readme" / "Readme.java"
    source.parent.mkdir(parents=True, exist_ok=True)
    source.write_text(f"{head}class Readme {{ public static void main(String[] args) throws Exception {{\n{code}\n}} }}\n")
    return compile_programs(f"{module}-readme", classpath, source)


def resolve(pom, name, *options):
    """The class path that Maven makes of one of our lists of dependencies. The first time it downloads them."""
    source, found = servers.ROOT / "tests" / "java" / pom, servers.BUILD / f"{name}.classpath"
    with open(f"{found}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not found.exists() or found.stat().st_mtime < source.stat().st_mtime:
            goal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath"
            run(["mvn", "-B", "-q", "-f", source, goal, f"-Dmdep.outputFile={found}", *options])
    return found.read_text().strip()


def flink_classpath(version):
    return resolve("flink.xml", f"flink-{version}", f"-Dflink.version={version}")


@pytest.fixture(scope="session")
def flink():
    """flink(version): the class path of that Flink."""
    return flink_classpath


@pytest.fixture(scope="session")
def classes(jars, flink):
    classes = compile_programs("flink", f"{jars['flink']}:{flink(NEWEST)}", *sources_in("flink", "faults")).split(":")[0]
    services = OUT / "flink" / "META-INF" / "services"
    services.mkdir(parents=True, exist_ok=True)
    (services / "org.apache.flink.metrics.reporter.MetricReporterFactory").write_text("Metrics\n")
    return f"{classes}:{jars['flink']}"


@pytest.fixture(scope="session")
def sql_sessions():
    """By Flink's version: a JVM that runs the scripts of all tests. It takes longer to start than most of them."""
    sessions = {}
    yield sessions
    for session in sessions.values():
        session.kill()
        session.wait()


@pytest.fixture
def sql(classes, flink, jars, sql_sessions, tmp_path):
    """sql(statements, version, mode, restart): runs them up to the first error; returns 0 or 1, and the output."""

    def run_script(statements, version=NEWEST, mode="streaming", restart="none"):
        script = tmp_path / "script.sql"
        script.write_text(";\n".join(statements) + ";\n")
        session = sql_sessions.pop(version, None)  # a test that ends in the middle must not leave it to the next one
        if session is None:
            classpath = f"{classes}:{flink(version)}" + (f":{jars['pipeline']}" if version == NEWEST else "")  # for Kafka's connector
            command = [*JVM, *OPENS, "-Dfile.encoding=UTF-8", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath, "Sql"]
            session = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        output = ""
        try:
            print(mode, restart, script, file=session.stdin, flush=True)
            while not (line := session.stdout.readline()).startswith("-- status "):
                assert line, output[-6000:]
                output += line
        except BaseException:
            session.kill()
            raise
        sql_sessions[version] = session
        return int(line.split()[-1]), output

    return run_script


def options(engine, node, table, **more):
    """The WITH of a Flink table that writes into this one. Two underscores in a keyword are a dot."""
    given = {"connector": "chxa", "url": node.url, "database-name": engine.database, "table-name": table, "sink.name": table, **more}
    return with_options({key.replace("__", "."): value for key, value in given.items()})


def with_options(given):
    return "WITH (" + ", ".join(f"'{key}' = '{value}'" for key, value in given.items()) + ")"


def converse(command, engines, steps=None):
    """Runs a program, and does what it asks for in lines that begin with "? ": a step, or a statement for each ClickHouse."""
    output = ""
    with subprocess.Popen([*JVM, *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as java:
        try:
            for line in java.stdout:
                output += line
                print(line, end="")  # for the report of a test that hangs
                if not line.startswith("? "):
                    continue
                wish = line[2:].strip()
                if wish in (steps or {}):
                    steps[wish]()
                else:
                    for engine in engines:
                        engine.query(wish, settings={"enable_time_time64_type": 1} if " Time" in wish else {})
                print(file=java.stdin, flush=True)
            assert java.wait() == 0, "\n".join(line for line in output.splitlines() if not line.startswith("\tat org."))[-6000:]
        finally:
            java.kill()
    return output


class JavaServer(servers.Server):
    start_attempts = 1

    def __init__(self, folder, classpath):
        super().__init__(folder)
        self.classpath = classpath
        self.port = servers.free_port()

    def java(self, *words):
        return [*JVM, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.log.chxa=info", "-cp", self.classpath, *words]

    def is_up(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0


class Broker(JavaServer):
    """Kafka, by the example's class."""

    name = "kafka"

    def __init__(self, folder, classpath):
        super().__init__(folder, classpath)
        self.address = f"127.0.0.1:{self.port}"
        self.controller = servers.free_port()
        self.events = 0  # that test_pipeline.py has sent

    def command(self):
        return self.java("pipeline.Broker", self.folder, self.port, self.controller)


@pytest.fixture(scope="session")
def broker(jars, folder):
    broker = Broker(folder / "kafka", jars["pipeline"]).start()
    yield broker
    broker.stop()


@pytest.fixture(scope="session")
def feed(jars, broker):
    """feed(topic, records): text as it is, everything else as JSON."""
    classpath = compile_programs("kafka", jars["pipeline"])

    def feed(topic, records, *options):
        lines = "".join((record if isinstance(record, str) else json.dumps(record)) + "\n" for record in records)
        run([*JVM, "-cp", classpath, "Feed", broker.address, topic, *options], input=lines)

    return feed
