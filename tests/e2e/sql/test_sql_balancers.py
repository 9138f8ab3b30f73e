# SPDX-License-Identifier: Apache-2.0
"""Behind a load balancer, a rollback leaves no row, with or without forward."""

import itertools
import types

import pytest

from clickhouse_http import ask
from real_balancers import HAProxy, Nginx, start_balancer  # noqa: F401
from rest import Client, at_once, until
from sql_session import Session, insert, keys
from tool import Tool

BAD_ARGUMENTS = 36
STRAYS = "the session's BEGIN went to node n1"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
each_balancer = pytest.mark.parametrize("kind", [HAProxy, Nginx])


@pytest.fixture
def start_replicas(start_shards):
    """Two nodes with one replicated table, and one session at both of them."""

    def start(**options):
        shards = start_shards(n_shards=1, n_replicas=2, **options)
        shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
        table, here = shards.table("t_local"), Session(shards.nodes[0])
        there = Session(shards.nodes[1], **here.parameters)
        for client in shards.clients:
            until(lambda client=client: all(node["addresses"] for node in client.request("GET", "/v1/nodes")["nodes"]))

        def stored():
            shards.engines[0].query(f"SYSTEM SYNC REPLICA {table}")
            return keys(shards.engines[0], table)

        return types.SimpleNamespace(nodes=shards.nodes, table=table, here=here, there=there, stored=stored)

    return start


@pytest.mark.big
def test_a_node_has_more_sessions_than_it_lists(start_replicas):
    both = start_replicas(sessions_per_user_max=20000)
    both.nodes[1].stop()
    at_once(8, lambda _: [Session(both.nodes[0]).begin() for _ in range(1251)])
    later = Session(both.nodes[0]).begin()
    both.here.begin()
    both.nodes[1].start()
    both.there.fails(insert(both.table, 90), STRAYS)
    Session(both.nodes[1], **later.parameters).fails(insert(both.table, 91), STRAYS)
    Session(both.nodes[1]).run(insert(both.table, 1))
    assert both.stored() == [1]


@pytest.mark.sample(1)
@pytest.mark.parametrize("implicit", ["false", "true"])
def test_statements_at_another_node(start_replicas, implicit):
    both = start_replicas(implicit_transactions=implicit)
    here, there, table = both.here, both.there, both.table
    there.run(insert(table, 1))

    here.begin().run(insert(table, 90))
    there.run("SELECT 1", "SET max_threads = 3")
    there.fails("COMMIT", "no transaction", "node n1", "forward = true")
    there.fails(insert(table, 91), STRAYS, "forward = true")
    there.fails(f"INSERT INTO {table} SELECT 92", STRAYS)
    Session(both.nodes[1], **here.parameters, user="admin").run(insert(table, 2))
    here.fails("COMMIT", "an INSERT of its session went to another node")
    there.run(insert(table, 3))

    here.begin().run(insert(table, 93))
    there.run("ROLLBACK", insert(table, 4))
    here.fails("COMMIT", "at another node")
    here.run("ROLLBACK")

    there.begin().run(insert(table, 5), "COMMIT")
    here.begin().run(insert(table, 94))
    there.fails("COMMIT", "no transaction")  # it is no repeat of the last one
    here.run("ROLLBACK")

    here.begin("named")
    named = Session(both.nodes[1], chxa_txn="named")
    assert b"set forward = true" in named.send(insert(table, 95)).body
    refusal = Client(both.nodes[1].url).write("named", f"INSERT INTO {table} FORMAT TSV", b"96\n").fails("NOT_OWNER")
    assert "set forward = true" in refusal.error["message"]
    assert both.stored() == [1, 2, 3, 4, 5]


@pytest.mark.slow
def test_jobs_that_share_a_session_id(start_replicas):
    both = start_replicas()
    numbers, expected = itertools.count(1), []
    for jobs in itertools.permutations((both.here, both.there)):
        for ends in itertools.product(("COMMIT", "ROLLBACK"), repeat=2):
            for job in jobs:
                job.run("SELECT 1", "BEGIN")
            for job, end in zip(jobs, ends, strict=True):
                inside, outside = next(numbers), next(numbers)
                job.run(insert(both.table, inside), end, "ROLLBACK", insert(both.table, outside))
                expected += [inside, outside] if end == "COMMIT" else [outside]
    assert both.stored() == expected


@pytest.mark.slow
def test_a_node_stops_or_starts_between_two_inserts(start_replicas):
    both = start_replicas()
    here, there, table = both.here, both.there, both.table
    here.begin().run(insert(table, 90))
    both.nodes[0].stop()
    there.fails(insert(table, 91), STRAYS)
    there.run("ROLLBACK", "BEGIN", insert(table, 1), "COMMIT")

    later = Session(both.nodes[1]).begin()
    later.run(insert(table, 92))
    both.nodes[0].start()
    Session(both.nodes[0], **later.parameters).fails(insert(table, 93), "BEGIN went to node n2")
    later.run("ROLLBACK")
    assert both.stored() == [1]


@pytest.mark.slow
def test_a_session_returns_to_a_node_that_was_stopped(start_replicas):
    both = start_replicas(forward="true")
    table, (first, second) = both.table, both.nodes

    def at_both():
        here = Session(first, chxa_txn_required=1)
        return here, Session(second, **here.parameters)

    (here, there), (careless, _), (busy, busy_there) = at_both(), at_both(), at_both()
    for session in here, careless, busy:
        session.begin().run(insert(table, 90))
    first.stop()
    there.fails(insert(table, 91), "its session has none at node n2", "another node", number=BAD_ARGUMENTS)
    there.run("ROLLBACK", "BEGIN", insert(table, 1), "COMMIT")
    busy_there.run("ROLLBACK", "BEGIN", insert(table, 92))
    first.start()

    here.fails(insert(table, 93), "restarted")
    here.begin().run(insert(table, 2), "COMMIT")
    here.begin().run(insert(table, 94))
    for _ in range(2):
        here.fails("BEGIN", "a transaction already")

    careless.fails(insert(table, 95), "restarted")
    bare = Session(first, session_id=careless.parameters["session_id"])
    assert b"restarted" not in bare.fails("BEGIN", "BEGIN needs", number=BAD_ARGUMENTS).body
    careless.fails(insert(table, 96), "BEGIN has failed")
    careless.fails("COMMIT")

    # This one was amid a transaction at the other node, and later returns there too.
    busy.begin().run(insert(table, 3), "COMMIT")
    busy_there.fails(insert(table, 97), "at another node")
    busy_there.begin().run(insert(table, 4), "COMMIT")
    assert both.stored() == [1, 2, 3, 4]
    assert not any("/v1/sessions/news" in node.log_tail(10_000) for node in both.nodes)


def test_a_begin_of_which_a_node_has_not_heard(start_replicas):
    both = start_replicas()
    both.nodes[1].freeze()
    both.here.fails("BEGIN", "chxa_txn_required=1", number=BAD_ARGUMENTS)
    Session(both.nodes[0], chxa_txn_required=1).run("BEGIN", insert(both.table, 1), "COMMIT")
    both.nodes[1].thaw()
    assert both.stored() == [1]


@pytest.mark.slow
@pytest.mark.parametrize("how", ["kill", "stop"])
def test_a_begin_beside_a_node_that_ends(start_replicas, how):
    both = start_replicas()
    both.here.run("BEGIN", "ROLLBACK")
    getattr(both.nodes[1], how)()
    both.here.run("BEGIN", insert(both.table, 1), "COMMIT")
    both.nodes[1].start()
    assert both.stored() == [1]


def test_a_begin_beside_a_node_without_its_clickhouse(start_shards):
    """Such a node asks for the sessions itself."""
    shards = start_shards(n_shards=1, n_replicas=2)
    shards.servers[1].kill()
    shards.nodes[1].stop()
    shards.nodes[1].spawn()
    until(lambda: all(node["live"] for node in shards.client.request("GET", "/v1/nodes")["nodes"]))
    Session(shards.nodes[0]).run("BEGIN", "ROLLBACK", "BEGIN", "ROLLBACK")


def test_a_refused_begin_binds_its_session_at_all_nodes(start_replicas):
    both = start_replicas(forward="true")
    here, there, table = both.here, both.there, both.table
    reply = here.fails("BEGIN", "X-Chxa-Transaction-Required", number=BAD_ARGUMENTS)
    assert b"takes no INSERT until you send ROLLBACK" in reply.body and b"except" not in reply.body
    here.fails(insert(table, 90), "BEGIN has failed")
    there.fails(insert(table, 91), STRAYS)
    here.run("ROLLBACK")
    there.run(insert(table, 1))

    both.nodes[1].freeze()
    here.fails("BEGIN", "except at another node", number=BAD_ARGUMENTS)
    both.nodes[1].thaw()
    assert both.stored() == [1]


@pytest.mark.sample(2)
@each_balancer
@pytest.mark.parametrize("forward", ["false", "true"])
def test_a_script_that_goes_on_after_errors_behind_round_robin(start_replicas, start_balancer, kind, forward):
    both = start_replicas(forward=forward)
    balancer = start_balancer(kind, both.nodes, kind.ROUND_ROBIN)
    for n_inserts, end in itertools.product((1, 2, 3), ("ROLLBACK", "COMMIT")):
        session = Session(balancer)
        session.send("BEGIN TRANSACTION")
        replies = [session.send(insert(both.table, key)) for key in range(n_inserts)]
        assert b"BEGIN went to node" in replies[0].body, replies
        assert (session.send(end).status == 200) == (end == "ROLLBACK")
    assert both.stored() == []


@pytest.mark.slow
@each_balancer
def test_the_configurations_of_the_manual(start_replicas, start_balancer, kind, home):
    both = start_replicas(forward="true")
    balancer, table = start_balancer(kind, both.nodes), both.table
    owners = set()
    for key in itertools.count():
        session = Session(balancer, chxa_txn_required=1).begin()
        session.run(insert(table, 90), insert(table, 91), "ROLLBACK", "BEGIN", insert(table, key), "COMMIT")
        owners.add(Client(balancer.url).get(session.xid).ok()["owner"])
        if len(owners) == 2:
            break
        assert key < 60, "all sessions go to one node"
    assert both.stored() == [*range(key + 1)]

    (home / "large.tsv").write_text("1000000\n" * 300_000)
    Tool(balancer.url)("load", "--table", table, home / "large.tsv")
    assert len(both.stored()) == key + 1 + 300_000

    # The other node relays these, and keeps its client waiting by itself.
    named = Session(both.nodes[0], chxa_txn_required=1).begin("long")
    for to, value in (balancer, 2000000), (both.nodes[1], 3000000):
        statement = f"INSERT INTO {table} SELECT {value} + sleep(2)"
        headers = {"User-Agent": "Python-urllib/3.11"}
        ask(to.url, body=statement, headers=headers, chxa_txn="long", send_progress_in_http_headers=1).ok()
    named.run("COMMIT")
    assert both.stored()[-3:] == [1000000, 2000000, 3000000]


@pytest.mark.slow
def test_the_limits_of_nginx_are_named(engine, start_node, start_balancer, home):
    node = start_node(engine, "sqlite", forward="true")
    table = engine.make("t", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    small = start_balancer(Nginx, [node], ("client_max_body_size 0", "client_max_body_size 1k"))
    rows = "".join(f"{key}\n" for key in range(50_000))
    (home / "rows.tsv").write_text(rows)
    told = Tool(small.url)("load", "--table", table, home / "rows.tsv", exit=1).err
    assert "client_max_body_size" in told and "check the address" not in told

    hasty = start_balancer(Nginx, [node], ("proxy_read_timeout 1h", "proxy_read_timeout 4s"))
    endless = "SELECT number + sleepEachRow(1) FROM numbers(1000) SETTINGS max_block_size = 1"
    told = Tool(hasty.url)("load", "--query", f"INSERT INTO {table} {endless}", exit=3).err
    assert "proxy_read_timeout" in told and "check the address" not in told
    assert keys(engine, table) == []
