# SPDX-License-Identifier: Apache-2.0
"""client/python behind a load balancer."""

import pytest

from python_package import chxa, store_name  # noqa: F401
from real_balancers import Nginx, start_balancer  # noqa: F401


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_the_body_limit_of_nginx_is_named(engine, node, start_balancer):
    table = engine.make("t", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    small = start_balancer(Nginx, [node], ("client_max_body_size 0", "client_max_body_size 1k"))
    with pytest.raises(chxa.errors.BadAnswer, match="client_max_body_size"):
        with chxa.transaction(chxa.Node(small.url), "large") as txn:
            txn.raw_insert(table, insert_block="".join(f"{key}\n" for key in range(50_000)), fmt="TSV")
    assert engine.count(table) == 0
