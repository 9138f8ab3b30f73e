# SPDX-License-Identifier: Apache-2.0
"""A shipper that sends its batch until it is answered stores it once, wherever chxad is killed."""

import http.client

import pytest

from clickhouse_http import ask
from fixtures import renew_time_limit
from life import Life
from rest import until
from sql_session import keys


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("reruns", [False, True], ids=["batches", "one query id"])
def test_killed_before_and_within_each_step(engine, home, reruns):
    table = engine.make("t", "k UInt32", "ENGINE = ReplicatedMergeTree('/retried/{database}', 'r') ORDER BY k")
    life = Life(home, f"sqlite:{home}/chxa.db", engine, implicit_transactions="true")
    sent, named = [], {"query_id": "job"} if reruns else {}

    def is_answered():
        try:
            reply = ask(life.server.url, body=f"INSERT INTO {table} VALUES ({sent[-1]})", **named)
        except (OSError, http.client.HTTPException):
            life.buried()
            return False
        return reply.status != 503 and reply.ok()

    def ship(fault):
        renew_time_limit()
        life.arm(fault)
        if reruns:
            engine.query(f"TRUNCATE TABLE {table}")
            sent.clear()
        sent.append(len(sent))
        until(is_answered, life.server.log_tail)
        life.settle()
        assert keys(engine, table) == sent, f"{fault}\n{life.server.log_tail(40)}"

    try:
        for _ in range(1 + reruns):
            ship("")
        faults = [
            f"{place}:crash:{nth + 1}"
            for place, count in life.visits().items()
            if place.startswith(("begin.", "commit.", "write.record")) and place.endswith((":before", ":sent"))
            for nth in range(min(count, 3))
        ]
        for fault in faults:
            ship(fault)
        assert life.deaths >= len(faults) * 3 // 4 > 10
    finally:
        life.server.kill()
