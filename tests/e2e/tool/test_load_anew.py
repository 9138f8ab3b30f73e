# SPDX-License-Identifier: Apache-2.0
"""A scheduler repeats a named load whose transaction can never commit, and the rows arrive once."""

import signal
import subprocess

import pytest

from rest import until
from tool import Tool

COLUMNS = "k UInt8, v Int32, note String"
WIDER, DROP, ADD = "MODIFY COLUMN v Int64", "DROP COLUMN note", "ADD COLUMN more UInt8 AFTER k"
PIPED = b"k,v,note\n3,30,c\n4,40,d\n"
OLD, NEW = [9], [10, 20, 30, 40]
REMOVALS = [("--delete", "k < 100"), ("--overwrite", "all")]


class Job:
    """Loads a file, and then a pipe."""

    def __init__(self, home, engines, node, client, tables):
        self.engines, self.client, self.tables, self.tool = engines, client, tables, Tool(node.url)
        (home / "a.csv").write_text("k,v,note\n1,10,a\n2,20,b\n")
        self.command = ("load", "--txn", "day", "-t", tables[-1], "--format", "CSV", home / "a.csv", "-")
        engines[0].query(f"INSERT INTO {tables[0]} VALUES (0, 9, '')")

    def run(self, *words, exit=0, input=PIPED):
        return self.tool(*self.command, *words, input=input, exit=exit)

    def start(self, *words):
        """Returns once the file is staged."""
        running = self.tool.start(*self.command, *words, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        until(lambda: any(write["write_id"] == "a.csv" for write in self.client.get("day").json.get("writes", ())))
        return running

    def kill(self, *words, by=signal.SIGKILL):
        with self.start(*words) as running:
            running.send_signal(by)
            running.communicate()

    def alter(self, change):
        for engine in self.engines:
            for table in self.tables:
                engine.query(f"ALTER TABLE {table} {change}")

    def values(self):
        return sorted(int(v) for engine in self.engines for (v,) in engine.rows(f"SELECT v FROM {self.tables[0]}"))

    def succeeds(self, *words, expected=OLD + NEW):
        assert self.values() == OLD
        self.run(*words)
        assert "nothing was loaded again" in self.run(*words).out
        assert self.values() == expected


@pytest.fixture
def job(home, engine, node, client):
    kind = f"ENGINE = ReplicatedMergeTree('/anew/{engine.database}', 'r1') ORDER BY k"
    return Job(home, [engine], node, client, [engine.make("t", COLUMNS, kind)])


@pytest.fixture
def sharded(home, start_shards):
    shards = start_shards()
    tables = [shards.table("t_local"), shards.make("t", COLUMNS)]
    return Job(home, shards.engines, shards.nodes[0], shards.client, tables)


def alter_during_the_upload(job):
    with job.start() as running:
        job.alter(WIDER)
        said = running.communicate(PIPED)[1].decode()
    assert running.returncode == 5 and "SCHEMA_CHANGED" in said and "the same command starts over" in said, said
    job.succeeds()


def alter_after_the_prepare(job, removal):
    job.run(*removal, "--prepare-only")
    job.alter(WIDER)
    assert "the same command starts over" in job.run(*removal, exit=5).err
    job.succeeds(*removal, expected=NEW)


@pytest.mark.slow
def test_an_alter_during_the_upload(job):
    alter_during_the_upload(job)


@pytest.mark.slow
def test_an_alter_during_the_upload_to_shards(sharded):
    alter_during_the_upload(sharded)


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("removal", REMOVALS)
def test_a_blocked_removal(only_26, job, removal):
    alter_after_the_prepare(job, removal)


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("removal", REMOVALS)
def test_a_removal_that_the_other_shard_blocks(only_26, sharded, removal):
    sharded.run(*removal, "--prepare-only")
    sharded.engines[1].query(f"ALTER TABLE {sharded.tables[0]} {WIDER}")
    sharded.client.commit("day").fails("BLOCKED")
    sharded.alter(WIDER)
    sharded.succeeds(*removal, expected=NEW)


@pytest.mark.sample(2)
@pytest.mark.parametrize("change", [WIDER, DROP, ADD])
def test_an_alter_after_the_tool_and_the_node_were_killed(job, node, change):
    job.kill()
    node.bury()
    job.alter(change)
    node.start()
    job.run("--dry-run")
    assert job.client.get("day")["state"] == "Initialized"
    job.succeeds()


def test_a_load_without_an_alter_resumes(job):
    job.kill()
    assert "staged already" in job.run().err
    assert job.values() == OLD + NEW


def test_a_load_that_was_terminated(job):
    job.kill(by=signal.SIGTERM)
    assert job.client.get("day")["state"] == "Aborted"
    job.succeeds()


def test_a_load_that_has_timed_out(job):
    job.client.begin("day", timeout_ms=1).ok(201)
    until(lambda: job.client.get("day")["state"] == "Aborted")
    job.succeeds()


def test_a_rollback_by_somebody_else_stands(job):
    job.run("--prepare-only")
    job.client.rollback("day").ok()
    assert "chxa forget day" in job.run(exit=5).err
    assert job.values() == OLD


def test_a_prepared_load_that_cannot_be_compared(job):
    job.run("--prepare-only")
    job.alter(DROP)
    assert "the same command starts over" in job.run(exit=5).err
    job.succeeds()


@pytest.mark.slow
def test_a_committed_load_never_starts_over(job):
    job.run()
    for change in (ADD, WIDER):
        job.alter(change)
        assert "nothing was loaded again" in job.run().out
        job.run(input=PIPED + b"5,50,e\n", exit=5)
    job.alter(f"{DROP}, DROP COLUMN more")
    assert "do not load them again" in job.run(exit=5).err
    assert job.values() == OLD + NEW


def test_a_late_request_does_not_free_the_id_of_a_later_run(job):
    job.kill(by=signal.SIGTERM)
    late = job.client.path("day", created_ms=job.client.get("day")["created_ms"])
    job.run()
    job.client.request("DELETE", late).fails("TXN_NOT_FOUND")
    assert job.client.get("day")["state"] == "Committed"
