# SPDX-License-Identifier: Apache-2.0
"""Nodes publish the addresses of their ClickHouse, and take only the requests that are meant for them."""
import pytest

from rest import until
from shards import cluster_xml


def addresses(shards):
    return [node["addresses"] for node in shards.client.request("GET", "/v1/nodes").ok()["nodes"]]


def test_each_node_publishes_its_own_server_only(shards):
    """In the cluster `replicas`, 18.16 calls both servers local."""
    assert addresses(shards) == [[server.address] for server in shards.servers]
    shards.nodes[1].stop()
    assert addresses(shards)[1] == [shards.servers[1].address]

    wrong = shards.client.request("PUT", "/v1/transactions/a", headers={"X-Chxa-Addressee": "n2"})
    assert "advertise" in wrong.fails("MEMBER_UNAVAILABLE").error["message"]
    shards.client.request("PUT", "/v1/transactions/a", headers={"X-Chxa-Addressee": "n1"}).ok(201)


@pytest.mark.parametrize("engine_name", ["26.7"])
def test_the_setting_overrides_the_addresses(start_shards):
    shards = start_shards(each={1: {"clickhouse_addresses": "ch2.example:9000,[::1]:9440"}})
    assert addresses(shards) == [[shards.servers[0].address], ["ch2.example:9000", "[::1]:9440"]]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["18.16"])
def test_addresses_follow_the_configuration(shards):
    first = shards.servers[0]
    shards.clickhouses.define(cluster_xml("named", [[first]]).replace("127.0.0.1", "localhost"))
    wanted = [[first.address, f"localhost:{first.tcp_port}"], [shards.servers[1].address]]
    until(lambda: addresses(shards) == wanted, lambda: addresses(shards))
