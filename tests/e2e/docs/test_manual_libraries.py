# SPDX-License-Identifier: Apache-2.0
"""Runs the examples in the READMEs of libchxa, the Python package and Java's core."""

import os
import re
import subprocess
import textwrap

import pytest

import servers
from python_package import PACKAGE, environment

CLIENT = servers.ROOT / "client"
URL = "http://127.0.0.1:8124"

# What the Python page leaves to its reader.
PYTHON_INPUTS = """
import types
corrected = orders.assign(amount=[11, 21])
client.command("CREATE TABLE old_orders (day Date, amount UInt64, year UInt16 ALIAS toYear(day)) ORDER BY day")
client.command("INSERT INTO old_orders VALUES ('2024-01-01', 7), ('2025-01-01', 100)")
paths = ["a.parquet", "b.parquet"]
for path in paths:
    orders.to_parquet(path)
committed = "SELECT sum(amount) FROM orders SETTINGS chxa_committed_reads = 1"
postgres = types.SimpleNamespace(commit=lambda: print("postgres", client.command(committed)))
source = types.SimpleNamespace(read=lambda position: orders.values.tolist()[position:position + 1])
"""
# The calls of a transaction manager, around the page's open string and its write.
XA_MANAGER = """
#define tx_rollback abort
int main(void)
{
    const char rows[] = "1\\tone\\n2\\ttwo\\n";
    int rmid = 1;
    XID xid = {1, 1, 1, "ab"};
    check(chxa_xa_switch.xa_open_entry("%s", rmid, TMNOFLAGS), "open");
    check(chxa_xa_switch.xa_start_entry(&xid, rmid, TMNOFLAGS), "start");
    {
%s
    }
    check(chxa_xa_switch.xa_end_entry(&xid, rmid, TMSUCCESS), "end");
    check(chxa_xa_switch.xa_prepare_entry(&xid, rmid, TMNOFLAGS), "prepare");
    check(chxa_xa_switch.xa_commit_entry(&xid, rmid, TMNOFLAGS), "commit");
}
"""


@pytest.fixture
def engine_name():
    return "25.8"


@pytest.fixture
def store_name():
    return "sqlite"


def blocks(folder, kind):
    return re.findall(rf"```{kind}\n(.*?)```", (folder / "README.md").read_text(), re.S)


def create_table(folder):
    return re.search(r"`(CREATE TABLE .*?)`", (folder / "README.md").read_text())[1]


def run(folder, *command, **variables):
    done = subprocess.run(command, cwd=folder, env={**os.environ, **variables}, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def only_in_main(block):
    """As the page says for a script with workers: they import it, and must run only its imports and definitions."""
    if "__main__" in block:
        return block
    imports = "".join(re.findall(r"^import .*\n", block, re.M))
    return f'{imports}if __name__ == "__main__":\n{textwrap.indent(block, "    ")}'


@pytest.mark.own_account
def test_python(engine, node, tmp_path):
    first, *others = blocks(PACKAGE, "python")
    total = 'print(client.command("SELECT sum(amount) FROM orders"))\n'
    script = "".join(map(only_in_main, (first, first, PYTHON_INPUTS)))
    script += only_in_main(total).join(map(only_in_main, others))
    (tmp_path / "page.py").write_text(script.replace("http://ch2:8124", node.url))
    variables = {"CHXA": f"{node.url}/{engine.database}", "PYTHONPATH": str(PACKAGE)}
    printed = run(tmp_path, environment() / "bin/python", "-Bu", "page.py", **variables).splitlines()
    assert printed[:2] == ["2", "2"]
    assert printed[2:8] == ["32", "30", "1030", "1130", "1135", "4"]
    assert printed[8:] == ["1195", "1225", "postgres 1225", "1255", "1285", "1315"]


@pytest.mark.parametrize(("example", "rows"), [("write", 2), ("stream", 2000), ("sink", 2), ("xa", 2)])
def test_c(engine, node, tmp_path, example, rows):
    program, stream, _, sink, xa = blocks(CLIENT, "c")
    if example == "stream":
        program = re.sub(r"check\(chxa_write.*", stream, program)
    elif example == "sink":  # twice: the second start must find the position
        program = re.sub(r"check\(chxa_write.*", lambda _: f"{{ {sink} }}" * 2, program)
    elif example == "xa":
        head = program.partition("int main")[0].replace("chxa.h", "xa_switch.h")
        program = head + XA_MANAGER % (blocks(CLIENT, "text")[0].strip(), xa)
    table, library = engine.table("t"), servers.BUILD / "client"
    engine.query(create_table(CLIENT).replace("db.t", table))
    (tmp_path / "app.c").write_text(program.replace(URL, node.url).replace("db.t", table))
    flags = ["-std=c11", "-Wall", "-Wextra", "-Werror", f"-I{CLIENT}/include", f"-L{library}"]
    if "CHXA_ASAN:BOOL=ON" in (servers.BUILD / "CMakeCache.txt").read_text():
        flags.append("-fsanitize=address,undefined")
    run(tmp_path, *os.environ.get("CC", "cc").split(), *flags, "app.c", "-lchxa")
    run(tmp_path, "./a.out", LD_LIBRARY_PATH=str(library))
    assert engine.count(table) == rows


def test_the_loop_of_the_c_sink_is_from_the_example():
    """test_sink.py runs that program."""
    assert textwrap.indent(blocks(CLIENT, "c")[2], "    ") in (CLIENT / "examples/file_sink.c").read_text()


@pytest.mark.own_account
def test_java(engine, node, tmp_path):
    core, table = CLIENT / "java/core", engine.table("flights")
    first, fix, again, builder, sink, tasks = blocks(core, "java")
    engine.query(create_table(core).replace("flights", table))
    code = f'{{ {first} {fix} {again} }} {builder} long offset = 7; {sink} var load = chxa.begin("tasks"); {tasks}'
    code = re.sub(r"http://[\d.]+:8124", node.url, code).replace("INTO flights", f"INTO {table}")
    code = code.replace('"default"', f'"{engine.database}"').replace('"loader"', '"default"')
    code = code.replace('overwrite("flights"', f'overwrite("{table}"')
    (tmp_path / "Page.java").write_text(
        "import chxa.client.*; import java.nio.charset.*; import java.time.*; import java.util.*;\n"
        f"class Page {{ public static void main(String[] args) throws Exception {{ {code} }} }}"
    )
    run(tmp_path, "javac", "-encoding", "UTF-8", "-d", ".", "-sourcepath", core / "src/main/java", "Page.java")
    run(tmp_path, "java", "Page", CHXA_PASSWORD="")
    assert engine.query(f"SELECT origin FROM {table} ORDER BY day").split() == ["ORD", "SFO", "ORD", "ORD"]
