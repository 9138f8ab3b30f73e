# SPDX-License-Identifier: Apache-2.0
import pytest

import servers
from fixtures import *  # noqa: F403
from fixtures import Lab
from node import Node


def pytest_itemcollected(item):
    item.add_marker(pytest.mark.only_in("upgrade"))


def pytest_runtest_setup():
    """The grants that are documented today are not those of a release, and a release needs every disk and database."""
    Lab.ordinary = False
    servers.ClickHouse25.has_extras = False


@pytest.fixture(params=["18.16", "26.12"])
def engine_name(request):
    return request.param


@pytest.fixture
def node_of(home, store):
    """node_of(engine, name="n1", **options): a Node on the test's store, not started. All are killed at the end."""
    nodes = []

    def make(engine, name="n1", **options):
        nodes.append(Node(home / name, name, store, engine.server, {"session_timeout_ms": 2000, **options}))
        return nodes[-1]

    yield make
    for node in nodes:
        node.kill()
