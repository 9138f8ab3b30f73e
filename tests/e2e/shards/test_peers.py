# SPDX-License-Identifier: Apache-2.0
"""How nodes find and reach each other: their addresses, wrong settings, and TLS."""
import pytest

import servers
from certificates import Authority
from rest import Client, until
from shards import cluster_xml
from tls_nodes import SecureClient, with_certificate

ROWS = b"".join(b"%d\n" % k for k in range(100_000))

modern = pytest.mark.usefixtures("only_26")


def addresses(shards):
    return [node["addresses"] for node in shards.client.request("GET", "/v1/nodes").ok()["nodes"]]


def refusal(shards, code):
    """Writes through n1, and returns the error's message. Nothing stays."""
    table = shards.make("t", "k UInt32")
    shards.client.begin("a").ok(201)
    message = shards.client.write("a", f"INSERT INTO {table} FORMAT TSV", ROWS).fails(code).error["message"]
    shards.client.commit("a").ok()
    assert "shard 2" in message and not any(shards.counts("t_local"))
    return message


def test_each_node_publishes_its_own_server_only(shards):
    """In the cluster `replicas`, 18.16 calls both servers local."""
    assert addresses(shards) == [[server.address] for server in shards.servers]
    shards.nodes[1].stop()
    assert addresses(shards)[1] == [shards.servers[1].address]

    wrong = shards.client.request("PUT", "/v1/transactions/a", headers={"X-Chxa-Addressee": "n2"})
    assert "advertise" in wrong.fails("MEMBER_UNAVAILABLE").error["message"]
    shards.client.request("PUT", "/v1/transactions/a", headers={"X-Chxa-Addressee": "n1"}).ok(201)


@modern
def test_the_setting_overrides_the_addresses(start_shards):
    shards = start_shards(each={1: {"clickhouse_addresses": "ch2.example:9000,[::1]:9440"}})
    assert addresses(shards) == [[shards.servers[0].address], ["ch2.example:9000", "[::1]:9440"]]
    message = refusal(shards, "MEMBER_UNAVAILABLE")
    assert shards.servers[1].address in message and "clickhouse_addresses" in message


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
def test_addresses_follow_the_configuration(shards):
    first = shards.servers[0]
    shards.clickhouses.define(cluster_xml("named", [[first]]).replace("127.0.0.1", "localhost"))
    wanted = [[first.address, f"localhost:{first.tcp_port}"], [shards.servers[1].address]]
    until(lambda: addresses(shards) == wanted, lambda: addresses(shards))


@modern
def test_a_url_that_leads_to_another_node(start_shards):
    address = f"127.0.0.1:{servers.free_port()}"
    shards = start_shards(each={0: {"listen": address}, 1: {"advertise": f"http://{address}"}})
    assert "leads to node n1" in refusal(shards, "MEMBER_UNAVAILABLE")


@pytest.mark.slow
@modern
def test_two_nodes_claim_one_address(start_shards):
    shards = start_shards(n_shards=3, each={0: {"session_timeout_ms": 6000}})
    third = shards.nodes[2]
    third.stop()
    third.options["clickhouse_addresses"] = f"{shards.servers[1].address},{shards.servers[2].address}"
    third.start()
    until(lambda: len(addresses(shards)[2]) == 2)
    assert "n2 and n3 both claim" in refusal(shards, "MEMBER_UNAVAILABLE")  # one may have replaced the other
    shards.client.begin("b").ok(201)

    def answer():
        return shards.client.write("b", f"INSERT INTO {shards.table('t')} FORMAT TSV", ROWS)

    until(lambda: answer().status != 503, pause=0.5)
    assert "n2 and n3 both claim" in answer().fails("TARGET_UNSUPPORTED").error["message"]
    shards.client.rollback("b").ok()


# ---- TLS ----


@pytest.fixture
def start_secure(start_shards, home):
    """start_secure(first, second): each is a function from the CA and a foreign one to that node's options."""
    ours, foreign = Authority(home), Authority(home)
    context = ours.context(*ours.issue())
    context.load_verify_locations(foreign.certificate)

    def start(*nodes):
        return start_shards(
            each={place: options(ours, foreign) for place, options in enumerate(nodes)},
            connect=lambda url: SecureClient(url, context) if url.startswith("https") else Client(url),
        )

    return start


def mutual(ours, _):
    return with_certificate(ours.issue(), peer_ca=ours.certificate, tls_client_ca=ours.certificate)


@modern
def test_nodes_show_each_other_certificates(start_secure):
    shards = start_secure(mutual, mutual)
    shards.client.prepared("a", shards.make("t", "k UInt32"), ROWS)
    shards.client.commit("a").ok()
    assert shards.counts("t_local") == [50_000, 50_000]
    assert shards.client.request("GET", "/ui/").ok().body.count(b'"state">ready<') == 2


@modern
@pytest.mark.parametrize(
    ("second", "advice"),
    [
        pytest.param(lambda ours, foreign: {}, "has no TLS", id="plain"),
        pytest.param(lambda ours, foreign: with_certificate(foreign.issue()), "peer_ca", id="other CA"),
        pytest.param(lambda ours, foreign: with_certificate(ours.issue("DNS:other.example")), "advertise",
                     id="other name", marks=pytest.mark.slow),
        pytest.param(lambda ours, foreign: with_certificate(ours.issue(), tls_client_ca=foreign.certificate),
                     "tls_client_ca", id="does not trust us", marks=pytest.mark.slow),
    ],
)  # fmt: skip
@pytest.mark.sample(1)
def test_nothing_goes_to_a_node_that_is_not_secure(start_secure, second, advice):
    shards = start_secure(mutual, second)
    assert advice in refusal(shards, "MEMBER_UNAVAILABLE")
    assert len(shards.client.list(branches=1).ok()["transactions"]) == 1
