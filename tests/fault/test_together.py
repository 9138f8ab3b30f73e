# SPDX-License-Identifier: Apache-2.0
"""Short seeds of soak_together.py, and a test of its check."""

import pytest

from soak_together import cluster, headline, played


@pytest.mark.parametrize("engine_name,seed", [pytest.param("25.8", 24, marks=pytest.mark.slow), ("26.12", 17)])
def test_seed(home, engine_name, seed):
    with cluster(home, engine_name) as clickhouses, played(clickhouses, home / "seed", seed, strikes=2) as one:
        print(headline(one.ledger.counts))
        assert not one.ledger.faults, "\n".join(one.ledger.faults)
        assert one.ledger.counts["ALTERs"] and one.ledger.counts["kills"]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_the_check_names_a_lost_and_a_doubled_row(home, engine_name):
    """After a third seed, on two replicas. Both rows are of one batch, so every count stays right."""
    with cluster(home, engine_name) as clickhouses, played(clickhouses, home / "seed", seed=4, strikes=1) as one:
        assert not one.ledger.faults, "\n".join(one.ledger.faults)
        tables, engine = one.tables, one.tables.engines[0]
        batch = tables.batch("events", "loads", "2024-05-01", 2)
        lost, doubled = batch.numbers
        tables.acknowledge([batch])
        engine.query(f"INSERT INTO {tables.events} FORMAT JSONEachRow", 2 * tables.lines[doubled].encode())
        engine.query(f"INSERT INTO {engine.table('sums')} VALUES ('loads', '2024-05-01', 'stray', 1, 1)")
        one.check()
        told = [
            *(f"{table} has 1 lost: row {lost} of loads" for table in ("events", "seen")),
            *(f"{table} has 1 doubled: row {doubled} of loads" for table in ("events", "seen")),
            "sums has rows that events lacks: [['loads', '2024-05-01', 'stray', '1', '1']]",
        ]
        assert set(one.ledger.faults) == {f"{replica}: {text}" for replica in ("s1r1", "s1r2") for text in told}
