# SPDX-License-Identifier: Apache-2.0
"""flink-connector-chxa: no row is lost and none is there twice, whatever fails. One jar, on the oldest and the newest Flink."""
import re
import time

import pytest
from conftest import JVM, NEWEST, OLDEST, OPENS, compile_readme, run
from life import Chxad
from rest import Client
from tables import Engine
from flink_jobs import Jobs


@pytest.fixture
def jobs(flink, classes, engine, node, tmp_path):
    engine.make("t", "n Int64, s String", "ENGINE = MergeTree ORDER BY n")
    return Jobs(flink, classes, engine, [node], tmp_path)


@pytest.mark.slow
def test_readme(engine, node, jars, flink, tmp_path):
    engine.make("numbers", "n Int64, text String", "ENGINE = MergeTree ORDER BY n")
    loopback = 'java.util.Map.of("rest.bind-address", "127.0.0.1", "jobmanager.bind-host", "127.0.0.1")'
    classpath = compile_readme(
        "flink", f"{jars['flink']}:{flink(NEWEST)}", ["chxa.flink.ChxaSink", "java.util.Map", "org.apache.flink.configuration.Configuration", "org.apache.flink.streaming.api.environment.StreamExecutionEnvironment"],
        {"http://127.0.0.1:8124": node.url, '.tableName(': f'.databaseName("{engine.database}").tableName(', "/var/lib/flink": str(tmp_path),
         "getExecutionEnvironment()": f"getExecutionEnvironment(org.apache.flink.configuration.Configuration.fromMap({loopback}))"},
    )
    run([*JVM, *OPENS, "-cp", classpath, "Readme"])
    assert engine.rows(f"SELECT uniqExact(n), count() FROM {engine.table('numbers')}") == [["1000000", "1000000"]]


@pytest.mark.slow
@pytest.mark.parametrize("number, kind, element", [(2, "Order", "new Order()"), (3, "String", r'"{\"id\": 7, \"amount\": 250}"')], ids=["name", "text"])
def test_readme_sinks(engine, node, jars, flink, number, kind, element):
    """These examples only build a sink, so they get a job around them."""
    engine.make("orders", "id Int64, amount Int64", "ENGINE = MergeTree ORDER BY id")
    job = f"""class Order {{ long id = 7, amount = 250; }}
        var loopback = java.util.Map.of("rest.bind-address", "127.0.0.1", "jobmanager.bind-host", "127.0.0.1");
        var env = StreamExecutionEnvironment.getExecutionEnvironment(Configuration.fromMap(loopback));
        env.fromSequence(1, 1).map(n -> {element}).returns({kind}.class).sinkTo(ChxaSink.<{kind}>"""
    imports = ["chxa.flink.ChxaSink", "java.nio.charset.StandardCharsets", "org.apache.flink.configuration.Configuration",
               "org.apache.flink.streaming.api.environment.StreamExecutionEnvironment"]
    replace = {"http://127.0.0.1:8124": node.url, ".tableName(": f'.databaseName("{engine.database}").tableName(',
               "orders-job": f"orders-job-{number}", f"ChxaSink.<{kind}>": job, ".build();": ".build()); env.execute();"}
    classpath = compile_readme("flink", f"{jars['flink']}:{flink(NEWEST)}", imports, replace, number)
    run([*JVM, *OPENS, "-cp", classpath, "Readme"])
    assert engine.rows(f"SELECT * FROM {engine.table('orders')}") == [["7", "250"]]


@pytest.mark.parametrize("version", [OLDEST, pytest.param(NEWEST, marks=pytest.mark.slow)])
def test_failures(jobs, version):
    """The job fails within a snapshot, and after a complete checkpoint."""
    output = jobs.run(version=version, rows=200_000, failSnapshot=4, failComplete=9)
    assert output.count("induced") > 1, output
    jobs.check(200_000)
    metrics = re.findall(r"^metric Sink__\w+[.]\d+[.](\S+) (\d+)$", output, re.M)
    assert sum(int(value) for name, value in metrics if name == "numRecordsSend") >= 200_000
    assert sum(int(value) for name, value in metrics if name == "numBytesSend") > 200_000 * 16
    own = ("prepareMillis", "commitMillis", "replayedWrites", "rolledBackAtRestore", "heuristic")
    assert {"currentSendTime", *(f"chxa.{name}" for name in own)} <= {name for name, _ in metrics}
    assert sum(int(value) for name, value in metrics if name == "chxa.rolledBackAtRestore") > 0


@pytest.mark.slow
def test_halts_and_rescaling(jobs):
    """The process ends between "this checkpoint is complete" and its commits; the next one has another parallelism, or Flink."""
    checkpoint = None
    for parallelism, version in ((2, OLDEST), (3, NEWEST), (2, NEWEST), (4, NEWEST)):
        output = jobs.run(137, version=version, rows=160_000, parallelism=parallelism, halt=f"before commit {parallelism + 1}", **{"from": checkpoint})
        assert "halted before commit" in output
        checkpoint = jobs.newest_checkpoint().as_uri()
    jobs.run(rows=160_000, parallelism=1, failSnapshot=11, failComplete=13, **{"from": checkpoint})
    jobs.check(160_000)


@pytest.mark.slow
def test_an_older_checkpoint_is_refused(jobs):
    jobs.run(137, rows=100_000, halt="before commit 9")
    newest = jobs.newest_checkpoint()
    older = newest.with_name("chk-2")
    output = jobs.run(1, rows=100_000, **{"from": older.as_uri()})
    assert "checkpoint 2 is older than what numbers." in output
    assert output.count("is older than what numbers.0 has committed") <= 3, "it must not restart"
    jobs.run(rows=100_000, **{"from": newest.as_uri()})
    jobs.check(100_000)
    jobs.run(rows=100_000, older="true", **{"from": older.as_uri()})
    assert jobs.engine.rows(f"SELECT count() > uniqExact(n), uniqExact(n) FROM {jobs.table}") == [["1", "100000"]]


@pytest.mark.slow
def test_an_older_checkpoint_is_refused_if_only_an_added_subtask_has_committed(jobs):
    output = jobs.run(rows=50_000, parallelism=1, stopAfter=1)
    savepoint = next(line for line in output.splitlines() if line.startswith("file:"))
    jobs.run(rows=50_000, parallelism=3, lastTakesAll="true", **{"from": savepoint})
    output = jobs.run(1, rows=50_000, parallelism=1, **{"from": savepoint})
    assert "is older than what numbers.2 has committed" in output
    jobs.check(50_000)


@pytest.mark.slow
def test_savepoint(jobs):
    """It names what was committed with it, also when chxad has removed those records since."""
    output = jobs.run(rows=100_000, stopAfter=3, failSnapshot=2)
    savepoint = next(line for line in output.splitlines() if line.startswith("file:"))
    committed = jobs.engine.count(jobs.table)
    assert 0 < committed < 100_000
    client = Client(jobs.nodes[0].url)
    for record in client.list(state="Committed").ok()["transactions"]:
        client.forget(record["xid"]).ok()
    jobs.run(rows=100_000, parallelism=3, failSnapshot=7, **{"from": savepoint})
    jobs.check(100_000)


@pytest.mark.slow
def test_start_without_state(jobs):
    """What the old job has left prepared goes only if the user says that its rows come again."""
    jobs.run(137, rows=50_000, parallelism=1, halt="before commit 1")  # a second subtask could commit while the first one halts
    assert "prepared rows of an earlier job" in jobs.run(1, rows=50_000)
    output = jobs.run(rows=50_000, rollBackUnclaimed="true")
    assert "was Prepared: rolled back" in output
    jobs.check(50_000)


@pytest.mark.slow
def test_another_job_takes_over(jobs):
    """The older one says so, and does not restart. It would take over again."""
    old = jobs.start(rows=1_000_000, rate=1000)
    while jobs.engine.count(jobs.table) == 0:
        assert old.poll() is None, old.stdout.read()[-5000:]
        time.sleep(0.1)
    jobs.run(rows=20_000, rollBackUnclaimed="true")
    output, _ = old.communicate()
    assert old.returncode == 1 and "another job with the sink name numbers has started" in output, output[-5000:]


@pytest.mark.slow
def test_another_job_takes_over_before_a_commit(jobs):
    """It has rolled back what the older one has prepared. That one ends, too, without a restart."""
    old = jobs.start(rows=1_000_000, parallelism=1, pause="before commit 1")
    assert any(line.startswith("paused ") for line in old.stdout)
    jobs.run(rows=1000, parallelism=1, rollBackUnclaimed="true")
    output, _ = old.communicate("\n")
    assert old.returncode == 1 and "another job with the sink name numbers has started" in output, output[-5000:]
    assert "The failure is not recoverable" in output
    jobs.check(1000)


@pytest.mark.slow
def test_missing_table(jobs):
    jobs.engine.query(f"DROP TABLE {jobs.table}")
    output = jobs.run(1, rows=10)
    assert f"INSERT INTO `{jobs.engine.database}`.`t` (`n`, `s`) FORMAT RowBinary: TARGET_NOT_FOUND" in output, output[-5000:]


@pytest.mark.slow
def test_chxad_is_killed(jobs):
    """In the middle of a write, and between a complete checkpoint and its commits."""
    job = jobs.start(rows=100_000, pause="row 40000,before commit 9")
    killed, output = [], ""
    for line in job.stdout:
        output += line
        if line.startswith("paused "):
            killed.append(line.strip())
            jobs.nodes[0].kill()
            jobs.nodes[0].start()
            job.stdin.write("\n")
            job.stdin.flush()
    assert job.wait() == 0, output[-5000:]
    assert sorted(killed) == ["paused before commit 9", "paused row 40000"]
    jobs.check(100_000)


@pytest.mark.slow
def test_two_nodes(flink, classes, start_pair, tmp_path):
    """Transactions alternate between the nodes. Each has its share of the rows."""
    pair, nodes = start_pair("26.12")
    engines = [Engine(engine.server, "dbshared") for engine in pair]
    for engine in engines:
        engine.create()
        engine.make("t", "n Int64, s String", "ENGINE = MergeTree ORDER BY n")
    jobs = Jobs(flink, classes, engines[0], nodes, tmp_path)
    jobs.run(137, rows=100_000, parallelism=3, halt="before commit 5")
    jobs.run(rows=100_000, failSnapshot=6, **{"from": jobs.newest_checkpoint().as_uri()})
    seen = [[int(cell) for cell in engine.rows(f"SELECT count(), sum(n), sum(n * n) FROM {jobs.table}")[0]] for engine in engines]
    assert all(count > 0 for count, _, _ in seen)
    assert [sum(cells) for cells in zip(*seen)] == [100_000, sum(range(100_000)), sum(n * n for n in range(100_000))]
    assert Client(nodes[0].url).list(unfinished=1).ok()["transactions"] == []
    for engine in engines:
        engine.drop()


@pytest.fixture
def apart(flink, classes, start_pair, tmp_path):
    """The jobs of two nodes. A killed node keeps its lock, so the other one cannot stand in for it."""
    pair, nodes = start_pair("26.12", kind=Chxad, session_timeout_ms=60_000)
    engines = [Engine(engine.server, "dbshared") for engine in pair]
    for engine in engines:
        engine.create()
        engine.make("t", "n Int64, s String", "ENGINE = MergeTree ORDER BY n")
    yield [Jobs(flink, classes, engine, [node], tmp_path) for engine, node in zip(engines, nodes)]
    for engine in engines:
        engine.drop()


def until_it_misses_a_node(job):
    output = ""
    while "WARN chxa" not in output:
        line = job.stdout.readline()
        assert line, output[-5000:]
        output += line


@pytest.mark.slow
def test_a_start_waits_for_the_node_with_rows_of_no_checkpoint(apart):
    """After the next checkpoint, nobody would roll them back, and an operator might commit them."""
    first, second = apart
    first.run(137, rows=5000, parallelism=1, halt="after prepareCommit 1")
    (left,) = Client(second.nodes[0].url).list(unfinished=1).ok()["transactions"]
    assert left["state"] == "Prepared"
    first.nodes[0].kill()
    job = second.start(rows=5000, parallelism=1, rollBackUnclaimed="true")
    until_it_misses_a_node(job)
    first.nodes[0].bury()
    output = job.stdout.read()
    assert job.wait() == 0, output[-5000:]
    first.nodes[0].start()
    second.check(5000)
    assert first.engine.count(first.table) == 0


@pytest.mark.slow
def test_a_start_that_waits_in_vain_names_the_way_out(apart):
    first, second = apart
    first.run(137, rows=5000, parallelism=1, halt="after prepareCommit 1")
    client = Client(second.nodes[0].url)
    (left,) = client.list(unfinished=1).ok()["transactions"]
    first.nodes[0].kill()
    output = second.run(1, rows=5000, parallelism=1, rollBackUnclaimed="true", deadline=1, restarts=0)
    advice = f"If node {left['owner']} is down, start it. If it is lost, see: chxa show {left['xid']}"
    assert advice in output, output[-5000:]
    first.nodes[0].bury()
    client.request("POST", client.path(left["xid"], "abandon"), b'{"reason": "lost"}').ok()
    second.run(rows=5000, parallelism=1)
    first.nodes[0].start()
    second.check(5000)
    assert first.engine.count(first.table) == 0


@pytest.mark.slow
def test_an_older_checkpoint_is_refused_while_the_owner_of_a_later_commit_is_away(apart):
    """The refused start must not roll back the other subtask's rows, which the latest checkpoint needs."""
    first, second = apart
    owner = first.nodes[0]
    owner.stop()
    owner.extra = {"CHXA_FAULT": "commit.decide:after:crash:3,commit.decide:before:delay=60000:4"}
    owner.start()
    job = first.start(rows=100_000)
    owner.process.wait(120)
    job.kill()
    job.communicate()
    owner.bury()
    (left,) = Client(second.nodes[0].url).list(state="Committing").ok()["transactions"]
    latest = first.newest_checkpoint()
    older = latest.with_name(f"chk-{left['xid'].split(':')[2]}")
    output = second.run(1, rows=100_000, deadline=2, restarts=0, **{"from": older.as_uri()})
    owner.extra = {}
    owner.start()
    first.run(rows=100_000, **{"from": latest.as_uri()})
    first.check(100_000)
    assert "is older than what numbers." in output and second.engine.count(second.table) == 0, output[-5000:]


@pytest.mark.slow
def test_quiet_source(jobs):
    """A row comes now and then: the batch is sent, the transaction goes on, and the next row begins another batch."""
    jobs.run(rows=20, rate=4, interval="2 s", idle=50, parallelism=1)
    jobs.check(20)
    assert re.search(r"to=Prepared writes=([2-9]|1[0-9]) ", jobs.nodes[0].log_tail(1000)), "no transaction had two INSERTs"


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
@pytest.mark.slow
def test_no_checkpoints(jobs, version):
    """Nothing appears before the end, and the job says so when it starts."""
    output = jobs.run(version=version, rows=1000, rate=1_000_000, noCheckpoints="true")
    assert output.count("numbers: this job makes no checkpoints, so its rows appear only when it ends") == 1, output[-5000:]
    jobs.check(1000)


@pytest.mark.slow
def test_at_least_once(jobs):
    jobs.run(rows=50_000, atLeastOnce="true", failSnapshot=2)
    count, distinct = jobs.engine.rows(f"SELECT count(), uniqExact(n) FROM {jobs.table}")[0]
    assert int(distinct) == 50_000 < int(count)
