# SPDX-License-Identifier: Apache-2.0
"""chxa.sqlalchemy with the newest SQLAlchemy. The tier `tools` has the other dialects, which need an older one."""

import pytest

from python_package import engine_name, library, shop, store_name  # noqa: F401
from rest import split_url


@pytest.fixture
def pool(shop, node):
    url = f"clickhousedb://default:@127.0.0.1:{split_url(node.url)[1]}/{shop.engine.database}"
    pool = library("sqlalchemy").create_engine(url, pool_size=1, max_overflow=0)
    yield library("chxa.sqlalchemy").enable(pool)
    pool.dispose()


def write(shop, connection, numbers):
    for table in ("orders", "lines"):
        shop.frame(numbers).to_sql(table, connection, if_exists="append", index=False, chunksize=2)


@pytest.mark.slow
@pytest.mark.own_account
def test_a_block_is_all_or_nothing(shop, pool, client):
    with pool.begin() as connection:
        write(shop, connection, [1, 2, 3])
        assert shop.numbers() == []
    with pytest.raises(KeyError), pool.begin() as connection:
        connection.exec_driver_sql("DELETE FROM orders WHERE n = 1")
        write(shop, connection, [4])
        raise KeyError
    assert shop.numbers() == [1, 2, 3]
    assert client.list(unfinished=1).ok()["transactions"] == []


def test_the_next_borrower_commits_only_its_own_rows(shop, pool):
    with pool.connect() as connection:
        connection.exec_driver_sql("INSERT INTO orders SELECT 1, 'row 1'")
    with pool.begin() as connection:
        write(shop, connection, [2])
    assert shop.numbers() == [2]


def test_only_autocommit_runs_what_cannot_be_rolled_back(shop, pool):
    with pool.connect() as connection, pytest.raises(library("sqlalchemy").exc.InvalidRequestError, match="AUTOCOMMIT"):
        connection.exec_driver_sql("DROP TABLE orders")
    with pool.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
        connection.exec_driver_sql("INSERT INTO orders SELECT 1, 'row 1'")
        assert shop.column("orders") == [1]


@pytest.mark.own_account
def test_read_sql_after_to_sql(shop, pool):
    with pool.begin() as connection:
        write(shop, connection, [1, 2, 3])
        connection.exec_driver_sql("CREATE TABLE IF NOT EXISTS orders (n UInt64) ORDER BY n")
        for source in "SELECT * FROM orders", "orders":
            assert sorted(library("pandas").read_sql(source, connection).n) == [1, 2, 3]
        assert shop.numbers() == []


def test_get_or_create(shop, pool):
    sqlalchemy, orm = library("sqlalchemy"), library("sqlalchemy.orm")

    class Base(orm.DeclarativeBase):
        pass

    class Order(Base):
        __tablename__ = "orders"
        n = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True, autoincrement=False)
        text = sqlalchemy.Column(sqlalchemy.String)

    with orm.Session(pool) as session, session.begin():
        for n in 1, 2, 1, 2, 3:
            if session.scalars(sqlalchemy.select(Order).filter_by(text=f"row {n}")).first() is None:
                session.add(Order(n=n, text=f"row {n}"))
        assert session.query(Order).count() == 3
    assert shop.column("orders") == [1, 2, 3]
