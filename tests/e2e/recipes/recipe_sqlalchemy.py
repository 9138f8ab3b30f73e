# SPDX-License-Identifier: Apache-2.0
"""chxa.sqlalchemy with each dialect: begin, commit and rollback are real, and the pool is safe."""

import importlib
import multiprocessing
import sys

import pytest

from balancer import Balancer, DroppingBalancer
from recipes import LosingRelay, environment, start_kitchen  # noqa: F401
from rest import Client, at_once, split_url, until
from servers import ROOT

pytestmark = pytest.mark.only_in("tools")

sys.path[:0] = [str(next(environment().glob("lib/*/site-packages"))), str(ROOT / "client" / "python")]
pandas, sqlalchemy, orm = map(importlib.import_module, ("pandas", "sqlalchemy", "sqlalchemy.orm"))
enable = importlib.import_module("chxa.sqlalchemy").enable

BAD = 2500
ORDERS = sqlalchemy.Table(
    "orders", sqlalchemy.MetaData(), sqlalchemy.Column("id", sqlalchemy.Integer, primary_key=True)
)


@pytest.fixture(params=["clickhousedb", "clickhouse+http", "clickhouse+native"])
def shop(request, start_kitchen):
    """With implicit transactions, an INSERT that strays from its transaction would be stored."""
    shop = start_kitchen("implicit_transactions")
    shop.dialect = request.param
    shop.port = shop.native if "native" in shop.dialect else shop.http
    for name in "orders", "lines":
        shop.engine.make(name, f"id Int64, CONSTRAINT lucky CHECK id != {BAD}", "ENGINE = MergeTree ORDER BY id")
    return shop


def connect(shop, port=None, **options):
    url = f"{shop.dialect}://ann:@127.0.0.1:{port or shop.port}/{shop.engine.database}"
    return enable(sqlalchemy.create_engine(url, **{"pool_size": 1, "max_overflow": 0, **options}))


def add(connection, *ids):
    connection.execute(ORDERS.insert(), [{"id": n} for n in ids])


def frame(count):
    return pandas.DataFrame({"id": range(count)})


def assert_all_ended(shop):
    client = Client(shop.node.url)
    until(lambda: not client.request("GET", "/v1/transactions?unfinished=1").ok()["transactions"], "one is open")


def test_the_recipe(shop):
    recipe = shop.recipe("SQLAlchemy", "python", shop.port).replace("clickhousedb", shop.dialect)
    with pytest.raises(Exception, match="lucky"):
        exec(recipe, {"orders": frame(2000), "lines": frame(3000)})
    assert shop.column("orders") == shop.column("lines") == []
    exec(recipe, {"orders": frame(2000), "lines": frame(2000)})
    assert shop.column("orders") == shop.column("lines") == list(range(2000))


def test_to_sql_on_the_engine(shop):
    engine = enable(connect(shop, pool_pre_ping=True))
    with pytest.raises(Exception, match="lucky"):
        frame(3000).to_sql("orders", engine, if_exists="append", index=False, chunksize=1000)

    def interrupted(_table, connection, _keys, _rows):
        add(connection, -1)
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        frame(1).to_sql("orders", engine, if_exists="append", index=False, method=interrupted)
    frame(3).to_sql("orders", engine, if_exists="append", index=False)
    for way in "replace", "delete_rows":
        with pytest.raises(Exception, match="could not roll back|WHERE clause"):
            frame(5).to_sql("orders", engine, if_exists=way, index=False)
    assert shop.column("orders") == [0, 1, 2]


def test_commit_as_you_go(shop):
    with connect(shop).connect() as connection:
        add(connection, 1, 2)
        assert connection.exec_driver_sql("SELECT id FROM orders SETTINGS chxa_committed_reads = 1").all() == []
        assert connection.scalars(sqlalchemy.select(ORDERS.c.id).order_by(ORDERS.c.id)).all() == [1, 2]
        connection.exec_driver_sql("/* more */ -- rows\n insert into orders select 3")
        connection.commit()
        add(connection, 4)
        connection.rollback()
        add(connection, 5)
        connection.commit()
        add(connection, 6)
    assert shop.column("orders") == [1, 2, 3, 5]
    assert_all_ended(shop)


@pytest.mark.parametrize("options", [{}, {"pool_reset_on_return": None}])
def test_the_next_borrower(shop, options):
    engine = connect(shop, **options)
    with pytest.raises(KeyError), engine.connect() as connection:
        connection.exec_driver_sql("BEGIN")
        add(connection, -1)
        raise KeyError
    with engine.begin() as connection:
        add(connection, 1)
    raw = engine.raw_connection()
    raw.cursor().execute("BEGIN")
    raw.cursor().execute("INSERT INTO orders SELECT -2")
    raw.close()
    with engine.connect() as connection:
        connection.exec_driver_sql("BEGIN TRANSACTION 'mine'")
        add(connection, 2)
        connection.exec_driver_sql("COMMIT")
        add(connection, -3)
        connection.invalidate()
    assert shop.column("orders") == [1, 2]
    assert_all_ended(shop)


def test_the_raw_connection(shop):
    engine = connect(shop)
    with engine.connect() as connection:
        add(connection, -1)
        connection.connection.rollback()
        connection.connection.cursor().execute("INSERT INTO orders SELECT 1")
        add(connection, 2)
        connection.connection.commit()
    raw = engine.raw_connection()
    with pytest.raises(sqlalchemy.exc.InvalidRequestError, match="AUTOCOMMIT"):
        raw.cursor().execute("DROP TABLE orders")
    raw.cursor().execute("BEGIN")
    raw.cursor().execute("INSERT INTO orders SELECT 3")
    raw.commit()
    raw.cursor().execute("INSERT INTO orders SELECT -2")
    with pytest.raises(Exception, match="missing"):
        raw.cursor().execute("INSERT INTO orders SELECT %(missing)s", {"id": 1})
    with pytest.raises(sqlalchemy.exc.PendingRollbackError):
        raw.commit()
    raw.close()
    assert shop.column("orders") == [1, 2, 3]
    assert_all_ended(shop)


def test_a_child_that_inherits_the_pool(shop):
    engine, forking = connect(shop), multiprocessing.get_context("fork")
    engine.connect().close()
    has_begun = forking.Event()

    def load():
        has_begun.wait()
        with engine.begin() as connection:
            add(connection, 3)

    child = forking.Process(target=load, daemon=True)
    child.start()
    with engine.begin() as connection:
        add(connection, 1)
        has_begun.set()
        child.join()
        add(connection, 2)
    assert shop.column("orders") == [1, 2, 3]


@pytest.mark.parametrize("pool", [sqlalchemy.StaticPool, sqlalchemy.SingletonThreadPool])
def test_a_pool_that_shares_its_connection(pool):
    with pytest.raises(ValueError, match="several borrowers"):
        enable(sqlalchemy.create_engine("clickhousedb://127.0.0.1:1", poolclass=pool))


def test_threads(shop):
    engine = connect(shop, pool_size=3)

    def load(n):
        with engine.connect() as connection:
            add(connection, n)
            add(connection, n + 10)
            (connection.rollback if n % 2 else connection.commit)()

    at_once(10, load)
    assert shop.column("orders") == list(range(0, 20, 2))


@pytest.mark.parametrize("row", [{"id": BAD}, {}], ids=["refused", "never sent"])
def test_an_error_that_is_ignored(shop, row):
    with connect(shop).connect() as connection:
        add(connection, 1)
        with pytest.raises(Exception, match="lucky|value is required"):
            connection.execute(ORDERS.insert(), [{"id": 2}, row])
        for step in lambda: add(connection, 3), connection.commit:
            with pytest.raises(sqlalchemy.exc.PendingRollbackError):
                step()
        connection.rollback()
        add(connection, 4)
        connection.commit()
    assert shop.column("orders") == [4]


def test_a_lost_connection(shop):
    """Each driver connects again without a word."""
    relay = LosingRelay(shop.port, b"sleep(0)")
    try:
        with connect(shop, relay.port).begin() as connection:
            add(connection, 1)
            try:
                connection.exec_driver_sql("SELECT sleep(0)")
            finally:
                add(connection, 2)
        expected = [1, 2]
    except Exception:
        expected = []
    assert relay.has_lost and shop.column("orders") == expected
    relay.close()


def test_a_lost_answer_to_the_commit(shop):
    relay = LosingRelay(shop.port, b"COMMIT")
    with connect(shop, relay.port).begin() as connection:
        add(connection, 1)
    assert relay.has_lost and shop.column("orders") == [1]
    relay.close()


def test_autocommit(shop):
    engine = connect(shop)
    for hasty in engine.execution_options(isolation_level="AUTOCOMMIT"), connect(shop, isolation_level="AUTOCOMMIT"):
        for n in 1, 2:
            with hasty.connect() as connection:
                with pytest.raises(Exception, match="lucky"):
                    add(connection, BAD)
                connection.exec_driver_sql("TRUNCATE TABLE orders")
                add(connection, n)
            assert shop.column("orders") == [n]
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE more AS orders")
        with pytest.raises(sqlalchemy.exc.InvalidRequestError, match="AUTOCOMMIT"):
            connection.exec_driver_sql("ALTER TABLE orders UPDATE id = 1 WHERE 1")
    assert (shop.column("orders"), shop.column("more")) == ([2], [])


REMOVALS = {
    "DELETE FROM orders WHERE id < :n -- old": [1, 5],
    "delete from orders where id < :n settings max_threads = 1;": [1, 5],
    "ALTER TABLE orders DROP PARTITION tuple()": [1],
    "TRUNCATE TABLE orders;": [1],
}


def test_a_removal_is_part_of_the_transaction(shop):
    engine = connect(shop)
    for removal, expected in REMOVALS.items():
        shop.engine.query(f"TRUNCATE TABLE {shop.engine.table('orders')}")
        shop.engine.query(f"INSERT INTO {shop.engine.table('orders')} VALUES (1), (2), (5)")
        with pytest.raises(Exception, match="lucky"), engine.begin() as connection:
            connection.execute(sqlalchemy.text(removal), {"n": 3})
            add(connection, 1)
            add(connection, BAD)
        assert shop.column("orders") == [1, 2, 5]
        with engine.begin() as connection:
            connection.execute(sqlalchemy.text(removal), {"n": 3})
            add(connection, 1)
        assert shop.column("orders") == expected
    with connect(shop, isolation_level="AUTOCOMMIT").connect() as connection:
        connection.exec_driver_sql("DELETE FROM orders WHERE id = 1")
        assert shop.column("orders") == []
    assert_all_ended(shop)


def test_a_removal_that_the_dialect_compiles(shop):
    shop.engine.query(f"INSERT INTO {shop.engine.table('orders')} VALUES (1), (2), (3)")
    removal = ORDERS.delete().where(ORDERS.c.id == sqlalchemy.bindparam("n"))
    with connect(shop).begin() as connection:
        if shop.dialect != "clickhousedb":
            for n in 1, 2:  # their executemany only inserts
                connection.execute(removal, {"n": n})
        else:
            connection.execute(removal, [{"n": 1}, {"n": 2}])
        assert shop.column("orders") == [1, 2, 3]
    assert shop.column("orders") == [3]


def test_a_removal_that_misses_its_session_does_not_run(shop):
    """Over HTTP it names its transaction, and so waits for the commit."""
    shop.engine.query(f"INSERT INTO {shop.engine.table('orders')} VALUES (1)")
    for removal in REMOVALS:
        with connect(shop).connect() as connection:
            connection.exec_driver_sql("INSERT INTO lines SELECT 1")
            raw = connection.connection.dbapi_connection
            if "native" in shop.dialect:
                raw.transport.disconnect()
                with pytest.raises(Exception, match="chxa_batch|transaction"):
                    connection.execute(sqlalchemy.text(removal), {"n": 3})
            else:
                parameters = raw.client.params if shop.dialect == "clickhousedb" else raw.transport.ch_settings
                parameters["session_id"] += "-another"
                connection.execute(sqlalchemy.text(removal), {"n": 3})
            assert shop.column("orders") == [1]
        assert shop.column("orders") == [1]


def test_a_session_of_the_orm(shop):
    class Order(orm.declarative_base()):
        __table__ = ORDERS

    with orm.Session(connect(shop)) as session:
        for n, end in enumerate((session.rollback, session.commit)):
            session.add(Order(id=n))
            session.flush()
            end()
    assert shop.column("orders") == [1]


def test_another_database():
    with pytest.raises(ValueError, match="not sqlite"):
        enable(sqlalchemy.create_engine("sqlite://"))


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("dialect", ["clickhousedb", "clickhouse+http"])
@pytest.mark.parametrize("kind", [Balancer, DroppingBalancer])
def test_behind_a_balancer_that_keeps_no_session(start_shards, dialect, kind):
    shards = start_shards(n_shards=1, n_replicas=2, forward="true", implicit_transactions="true")
    shards.make("orders", f"id Int64, CONSTRAINT lucky CHECK id != {BAD}", "ORDER BY id", "id")
    balancer = kind(shards.nodes)
    engine = enable(sqlalchemy.create_engine(f"{dialect}://default:@127.0.0.1:{split_url(balancer.url)[1]}/{shards.database}"))

    @sqlalchemy.event.listens_for(engine, "connect")
    def next_node_for_each_request(connection, _record):
        headers = connection.client.headers if dialect == "clickhousedb" else connection.transport.headers
        headers["Connection"] = "close"

    for key in range(4):
        with pytest.raises(KeyError), engine.begin() as connection:
            add(connection, -1)
            raise KeyError
        with pytest.raises(Exception, match="lucky"), engine.begin() as connection:
            add(connection, -2)
            add(connection, BAD)
        with engine.begin() as connection:
            add(connection, key)
            add(connection, key + 10)
        with engine.connect() as connection:  # so that the next round begins at another node
            connection.exec_driver_sql("SELECT 1")
    balancer.close()
    stored = " ".join(shards.query_all("SELECT id FROM {db}.orders_local")).split()
    assert sorted(map(int, stored)) == [0, 1, 2, 3, 10, 11, 12, 13]
    until(lambda: [client.metrics("bound_sessions") for client in shards.clients] == [[0], [0]])
