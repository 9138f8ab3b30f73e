# SPDX-License-Identifier: Apache-2.0
"""A cluster's servers get all their ports before the first of them listens."""

import random

import servers


def test_a_port_is_given_out_once(monkeypatch):
    ports = set()
    for _ in range(3):
        monkeypatch.setattr(servers, "random", random.Random(1))
        ports.add(servers.free_port())
    assert len(ports) == 3
