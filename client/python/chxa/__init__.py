# SPDX-License-Identifier: Apache-2.0
"""Transactions and exactly-once loads for ClickHouse, through chxad.

client = clickhouse_connect.get_client(dsn=os.environ["CHXA"])
with chxa.transaction(client, "orders-2026-12-25") as txn:
    txn.insert_df("orders", orders)
    txn.insert_arrow("lines", lines)
"""

from . import aio, errors
from ._error import Error
from ._node import Node
from ._once import transaction
from ._sink import Sink
from ._transaction import Transaction
from ._worker import Worker, join
from ._writer import RowCount

__version__ = "0.10.0"
__all__ = ["Error", "Node", "RowCount", "Sink", "Transaction", "Worker", "aio", "errors", "join", "transaction"]
