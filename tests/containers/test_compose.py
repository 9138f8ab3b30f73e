# SPDX-License-Identifier: Apache-2.0
"""Both Compose files as they are shipped, with the commands of the manual."""

import re

import pytest

import manual
from images import CHXA
from ledger import Ledger, soon, wait_ready
from tool import Tool

FIRST, SECOND = "http://127.0.0.1:8124", "http://127.0.0.1:8125"
QUICKSTART = "deploy/container/quickstart"


def shell(host, script):
    return host.run("bash", "-ec", script, cwd=host.checkout)


def quickstart(host):
    """Starts the one server, and returns the line to paste."""
    return re.search(r"export CHXA=.*\n", shell(host, manual.commands("One server")[0]))[0]


def container(host, service):
    return host.run("podman", "ps", "--all", "--quiet", f"--filter=label=com.docker.compose.service={service}").strip()


def pid_of(host, service):
    return int(host.run("podman", "inspect", "--format={{.State.Pid}}", container(host, service)))


def restart_and_kill(host, ledger, compose, services):
    """Does both to each service while rows are prepared. After the kill, the engine must start it again."""
    for service in services:
        for is_killed in (False, True):
            number, pid = ledger.prepare(), pid_of(host, service)
            assert pid > 0
            shell(host, f"kill -KILL {pid}" if is_killed else f"{compose} restart {service}")
            soon(lambda: pid_of(host, service) not in (0, pid), f"{service} runs again")
            ledger.commit(number)
            ledger.check()


def test_the_first_example(host, compose):
    if compose != "podman-compose":
        host.environment["COMPOSE"] = compose
    export = quickstart(host)
    said = shell(host, export + manual.readme_transaction() + manual.commands("One server")[1])
    assert said.startswith("100000\n0\n100000\n") and said.endswith("\n100001\n")
    assert re.search(r"late-order +Prepared", said)
    load = manual.commands("One server")[2]
    shell(host, f"printf '100001,1\\n100002,2\\n' > orders.csv; {load}")
    assert host.attempt("bash", "-c", f"echo 1,x > orders.csv; {load}", cwd=host.checkout).returncode != 0
    reload = "sql BEGIN; sql 'DELETE FROM orders WHERE id IN (SELECT number FROM numbers(9))'; sql COMMIT\n"
    define = export + manual.readme_transaction().splitlines(keepends=True)[0]
    assert shell(host, f"{define}{reload}sql 'SELECT count() FROM orders'") == "99994\n"
    host.run("podman", "healthcheck", "run", container(host, "chxad"))
    host.run("podman", "exec", container(host, "chxad"), "chxa", "doctor", "--self-test")
    shell(host, f"{QUICKSTART} down -v")
    assert host.run("podman", "volume", "ls", "--quiet") == ""


@pytest.mark.usefixtures("passwords")
def test_one_server_with_its_own_ports_and_passwords(host, compose):
    host.environment.update(COMPOSE=compose, CHXAD_PORT="9124", CLICKHOUSE_PORT="9123")
    shell(host, quickstart(host) + 'curl -f "$CHXA" -d "CREATE TABLE events (n Int64) ENGINE = MergeTree ORDER BY n"')
    ledger = Ledger("http://127.0.0.1:9124")
    manual.check_users(ledger.url)
    restart_and_kill(host, ledger, QUICKSTART, ("clickhouse", "chxad"))
    ledger.check("http://127.0.0.1:9123")


def test_a_port_that_is_no_number(host):
    done = host.attempt("env", "CHXAD_PORT=http", QUICKSTART, cwd=host.checkout)
    assert done.returncode == 1 and "http is not a port" in done.stderr


@pytest.mark.usefixtures("passwords")
def test_two_shards(host, compose):
    start, transaction = (block.replace("podman-compose", compose) for block in manual.commands("Two shards"))
    assert shell(host, start + transaction).endswith("\n10\n")
    assert manual.query(SECOND, "SELECT count() FROM events_local") == "5\n"
    manual.check_users(FIRST)

    tool = Tool(FIRST)
    tool.environment.update(CHXA_USER="admin", CHXA_PASSWORD=manual.USERS["admin"])
    assert [node["ready"] for node in tool.json("nodes")["nodes"]] == [True, True]
    for command in ("fsck", "sessions", "doctor"):
        tool(command)

    ledger, command = Ledger(FIRST, rows=range(10)), f"cd deploy/container; {compose}"
    restart_and_kill(host, ledger, command, ("clickhouse1", "chxad2", "zookeeper"))
    number = ledger.prepare(SECOND)
    shell(host, f"{command} down")
    shell(host, start)
    ledger.commit(number)
    ledger.check(FIRST, SECOND)


@pytest.mark.parametrize("compose", ["docker-compose"], indirect=True)  # the only one that ran the released file
def test_the_released_file_is_updated(host, compose):
    password = host.environment["CLICKHOUSE_PASSWORD"] = manual.USERS["chxa"]
    old = re.sub(r"  ulimits: .*\n", "", manual.released("compose.yaml")).replace("image: chxa", f"image: {CHXA}")
    for name, text in {
        "compose.yaml": old,
        "cluster.xml": manual.released("cluster.xml"),
        "password": password,
    }.items():
        folder = host.write(f"released/container/{name}", text).parent
    host.run(compose, "up", "--detach", "--no-build", cwd=folder)
    wait_ready(FIRST, SECOND)
    start, transaction = manual.commands("Two shards")
    for url in (FIRST, SECOND):
        for statement in re.findall(r'"(CREATE [^"]+)', transaction):
            manual.query(url, statement.replace(" ON CLUSTER two_shards", ""), "chxa")
    ledger = Ledger(FIRST, "chxa")
    number = ledger.prepare(SECOND)

    shell(host, f"cd deploy/container; {compose} down")
    shell(host, start.replace("podman-compose", compose))
    ledger.commit(number)
    ledger.commit(ledger.prepare())
    ledger.check()
    for user in ("admin", "loader"):
        assert manual.query(FIRST, "SELECT count() FROM events", user, password) == "4\n"
