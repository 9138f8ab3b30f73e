# SPDX-License-Identifier: Apache-2.0
"""What the workers of test_python_workers.py run. A spawned process imports this, so it imports little."""


def insert(txn, number, write_id=None):
    return txn.insert("orders", [[number, f"row {number}"]], write_id=write_id)
