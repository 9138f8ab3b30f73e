# SPDX-License-Identifier: Apache-2.0
"""clickhouse-driver in a transaction stores every type as it does directly."""

import pytest

import type_samples
from all_types import cells, source_of_all_types
from native_clients import PLAIN, driver, node, port_of, start_native  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name", ["25.8"])]



def writable(engine, columns, settings):
    """{name: its values in Python}, for the columns that the driver can read and write without chxad."""
    engine.query(f"CREATE TABLE {engine.table('nowhere')} AS {engine.table('source')} ENGINE = Null", settings=settings)
    session, found = driver(engine.server.tcp_port, engine, settings=settings), {}
    for name, sample in columns.items():
        if sample.type == "Dynamic":  # a quarter of the samples, and it knows none
            continue
        try:
            (values,) = session.execute(f"SELECT {name} FROM source ORDER BY k", columnar=True)
            session.execute(f"INSERT INTO nowhere ({name}) VALUES", [list(values)], columnar=True)
            found[name] = values
        except Exception as problem:  # its decoders fail in many ways
            print(f"not with clickhouse-driver: {sample.type}: {problem!r:.100}")
            session.disconnect()
    return found


def test_every_type(engine, node):
    """As blocks if the driver can, and always as SQL. A view takes the rows through a plain inbox."""
    samples, settings = source_of_all_types(engine)
    columns = {f"c{place}": sample for place, sample in enumerate(samples)}
    values = writable(engine, columns, settings)
    assert len(values) > len(columns) // 2
    seen = engine.make("seen", "k UInt8", PLAIN)

    def stored(name, port, has_view=False):
        session, keys = driver(port, engine, settings=settings), range(type_samples.N_VALUES)
        tables = {f"{name}_blocks": {column: columns[column] for column in values}, f"{name}_sql": columns}
        for table, its in tables.items():
            definitions = ", ".join(f"{column} {sample.type}" for column, sample in its.items())
            engine.query(f"CREATE TABLE {engine.table(table)} (k UInt8, {definitions}) {PLAIN}", settings=settings)
            if has_view:
                view = engine.table(f"{table}_view")
                engine.query(f"CREATE MATERIALIZED VIEW {view} TO {seen} AS SELECT k FROM {engine.table(table)}")
        is_ours = port == port_of(node)
        if is_ours:
            session.execute("BEGIN TRANSACTION")
        session.execute(f"INSERT INTO {name}_blocks VALUES", list(zip(keys, *values.values(), strict=True)))
        for k in keys:
            session.execute(f"INSERT INTO {name}_sql SELECT {k}, {', '.join(sample.cast(k) for sample in samples)}")
        if is_ours:
            session.execute("COMMIT")
        return [cell for table, its in tables.items() for cell in cells(engine, engine.table(table), its, settings)]

    direct = stored("direct", engine.server.tcp_port)
    assert stored("ours", port_of(node)) == direct
    assert stored("viewed", port_of(node), has_view=True) == direct
    assert engine.count(seen) == 2 * type_samples.N_VALUES
