# SPDX-License-Identifier: Apache-2.0
"""dlt: a file that fails leaves no rows, so the next run loads it once."""

import pytest

from recipes import environment, run, start_kitchen  # noqa: F401

pytestmark = pytest.mark.only_in("tools")
PIPELINE = """
import sys, dlt
pipeline = dlt.pipeline("orders", destination="clickhouse", dataset_name="raw", pipelines_dir="state")
rows = [{"id": n} for n in range(int(sys.argv[2]), int(sys.argv[3]))]
pipeline.run(rows or None, table_name="orders", loader_file_format=sys.argv[1])
"""


@pytest.mark.parametrize("file_format, is_direct", [("jsonl", False), ("parquet", False), ("jsonl", True)])
def test_a_file_that_fails_in_mid_load(start_kitchen, tmp_path, file_format, is_direct):
    kitchen = start_kitchen("implicit_transactions")
    engine, table = kitchen.engine, kitchen.engine.table("raw___orders")
    secrets = kitchen.recipe("dlt", "toml", engine.server.http_port if is_direct else None)
    tmp_path.joinpath(".dlt").mkdir()
    tmp_path.joinpath(".dlt", "secrets.toml").write_text(secrets)
    tmp_path.joinpath("load.py").write_text(PIPELINE)

    def dlt(first, end, succeeds=True):
        command = [environment() / "bin" / "python", "load.py", file_format, str(first), str(end)]
        return run(command, tmp_path, succeeds)

    dlt(0, 10)
    engine.query(f"ALTER TABLE {table} ADD CONSTRAINT lucky CHECK id != 900")
    assert "lucky" in dlt(10, 1000, succeeds=False)
    if is_direct:
        assert engine.count(table) > 10, "without chxad, a part of the rows stays"
        return
    assert kitchen.column("raw___orders") == list(range(10))
    engine.query(f"ALTER TABLE {table} DROP CONSTRAINT lucky")
    dlt(0, 0)  # it finishes the pending package
    assert kitchen.column("raw___orders") == list(range(1000))
