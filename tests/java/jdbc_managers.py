# SPDX-License-Identifier: Apache-2.0
"""The tier jdbc: chxa-jdbc under Narayana, Atomikos and Spring Boot, set up as its manual says."""

import contextlib
import re
import shutil
import subprocess

import pytest

import servers
import source_servers
from conftest import JAVA, JVM, OUT, compile_programs, converse, resolve, sources_in
from fixtures import renew_time_limit
from jdbc_servers import *  # noqa: F403
from jdbc_servers import DATABASE, PASSWORD, USER, as_user, nothing_open, steps_at
from rest import until

pytestmark = pytest.mark.only_in("jdbc")
MANUAL = (JAVA / "jdbc" / "README.md").read_text()
IMPORTS = """chxa.jdbc.ChxaXADataSource com.atomikos.jdbc.AtomikosDataSourceBean io.agroal.api.AgroalDataSource
    io.agroal.api.configuration.supplier.AgroalDataSourceConfigurationSupplier io.agroal.api.security.NamePrincipal
    io.agroal.api.security.SimplePassword io.agroal.narayana.NarayanaTransactionIntegration javax.sql.DataSource
    com.arjuna.ats.internal.jta.transaction.arjunacore.TransactionSynchronizationRegistryImple
    com.arjuna.ats.jbossatx.jta.RecoveryManagerService"""


def example(language, word):
    (code,) = [code for code in re.findall(rf"```{language}\n(.*?)```", MANUAL, re.S) if word in code]
    return code


@pytest.fixture(scope="module")
def classpath(jars):
    manual = "".join(f"import {name};\n" for name in IMPORTS.split()) + (
        "final class Manual {\n"
        "static DataSource atomikos() throws Exception {\n"
        f"{example('java', 'new ChxaXADataSource')}{example('java', 'AtomikosDataSourceBean')} return pool; }}\n"
        "static DataSource narayana(RecoveryManagerService recovery) throws Exception {\n"
        f"{example('java', 'AgroalDataSource')} return pool; }}\n}}\n"
    )
    manual = manual.replace("http://127.0.0.1:8124/shop", f'" + System.getProperty("node") + "/{DATABASE}')
    folder = OUT / "jdbc-manual"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "Manual.java").write_text(manual.replace('"loader"', f'"{USER}"').replace("secret", PASSWORD))
    (folder / "Orders.java").write_text("package shop;\n" + example("java", "class Orders"))
    libraries = f"{jars['jdbc']}:{jars['core']}:{resolve('jdbc_managers.xml', 'jdbc-managers')}"
    return compile_programs("jdbc_managers", libraries, *sources_in("jdbc_managers"), *folder.glob("*.java"))


@pytest.mark.parametrize("auto_commit", ["true", "false"])
def test_spring_boot(engine, node, classpath, tmp_path, auto_commit):
    orders = engine.make("orders", "id Int64, placed DateTime64(3)", "ENGINE = MergeTree ORDER BY id")
    items = engine.make("items", "id Int64, name String, n Int64", "ENGINE = MergeTree ORDER BY id")
    text = example("properties", "spring.datasource").replace("http://127.0.0.1:8124/shop", f"{node.url}/{DATABASE}")
    (tmp_path / "application.properties").write_text(text.replace("loader", USER).replace("secret", PASSWORD))
    options = [f"--spring.config.location={tmp_path}/", f"--spring.datasource.hikari.auto-commit={auto_commit}"]
    output = converse(["-cp", classpath, "shop.Shop", *options], [], {"nothing is open": lambda: nothing_open(node)})
    thrown, refused, idle = re.findall(r"^= (.*)", output, re.M)
    assert thrown == "nothing was ordered" and "cannot undo" in refused and idle != "idle: 0"
    assert engine.rows(f"SELECT id, abs(now() - toDateTime(placed)) < 600 FROM {orders}") == [["1", "1"]]
    assert engine.value(f"SELECT arraySort(groupArray(id)) FROM {items}") == "[1,3,4]"
    nothing_open(node)


def test_every_value_in_every_column(calls, node):
    output = calls(node.url, "Values", "all", steps={"go on": renew_time_limit}, zone="Asia/Kathmandu")
    assert int(re.search(r"^stored: (\d+)", output, re.M)[1]) > 1000


# ---- managers ----


class Postgres(source_servers.Postgres):
    def command(self):
        return [*super().command(), "--max_prepared_transactions=10"]


@pytest.fixture
def postgres():
    folder = servers.Folder("chxa-postgres-")
    server = Postgres(folder.path).start()
    server.query("CREATE TABLE t (n int UNIQUE DEFERRABLE INITIALLY DEFERRED, at timestamp, flag boolean)")
    yield server
    server.stop()
    folder.remove()


def settings_of_managers(folder):
    """Both recover every second, and do not wait long for a branch to become an orphan."""
    narayana = {
        "ObjectStoreEnvironmentBean.objectStoreDir": folder,
        "ObjectStoreEnvironmentBean.communicationStore.objectStoreDir": folder,
        "RecoveryEnvironmentBean.periodicRecoveryPeriod": 1,
        "RecoveryEnvironmentBean.recoveryBackoffPeriod": 1,
        "RecoveryEnvironmentBean.recoveryListener": "false",
        "CoordinatorEnvironmentBean.transactionStatusManagerEnable": "false",
        "JTAEnvironmentBean.orphanSafetyInterval": 1000,
    }
    atomikos = {"log_base_dir": folder, "tm_unique_name": "test", "recovery_delay": 1000, "oltp_max_retries": 1}
    atomikos |= {"oltp_retry_interval": 100, "max_timeout": 20_000, "default_jta_timeout": 20_000}
    settings = narayana | {f"com.atomikos.icatch.{name}": value for name, value in atomikos.items()}
    return [f"-D{name}={value}" for name, value in settings.items()]


class Managed:
    """Runs Managed.java, and does the steps that it asks for."""

    def __init__(self, manager, engine, node, postgres, classpath, folder):
        self.engine, self.node, self.postgres, self.client = engine, node, postgres, as_user(node)
        self.table = engine.make("t", "n Int32, at DateTime, flag Bool", "ENGINE = MergeTree ORDER BY n")
        url = f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres?user=postgres"
        self.command = [*settings_of_managers(folder), f"-Dnode={node.url}", "-cp", classpath, "Managed", manager, url]
        self.obstacle = None

    def run(self, *cases):
        steps = steps_at(self.node) | {
            "kill and start the node": self.restart_node,
            "block the commit": self.block,
            "unblock the commit": self.unblock,
            "wait until nothing is in doubt": lambda: until(lambda: self.in_doubt() == (0, 0), seconds=90, pause=0.5),
        }
        converse([*self.command, *cases], [], steps)

    def run_until_killed(self, case):
        with subprocess.Popen([*JVM, *self.command, case], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as java:
            try:
                assert b"? kill me\n" in java.stdout
            finally:
                java.kill()

    def in_doubt(self):
        prepared = self.postgres.query("SELECT count(*) FROM pg_prepared_xacts")
        return len(self.client.list(in_doubt=1).ok()["transactions"]), int(prepared)

    def restart_node(self):
        assert self.in_doubt() == (1, 1)
        self.node.kill()
        self.node.start()

    def block(self):
        (record,) = self.client.list(state="Prepared").ok()["transactions"]
        self.obstacle = self.engine.obstruct("t", self.client.get(record["xid"]).json)

    def unblock(self):
        assert [record["state"] for record in self.client.list(in_doubt=1).ok()["transactions"]] == ["Committing"]
        shutil.rmtree(self.obstacle)

    def assert_rows(self, *numbers):
        wanted = "".join(f"{n}\n" for n in numbers)
        assert self.engine.query(f"SELECT n FROM {self.table} ORDER BY n") == wanted
        assert self.postgres.query("SELECT n FROM t ORDER BY n") == wanted
        nothing_open(self.node)


@pytest.fixture(params=["narayana", "atomikos"])
def managed(request, engine, node, postgres, classpath, tmp_path):
    with contextlib.chdir(tmp_path):  # for what a manager writes into the current folder
        yield Managed(request.param, engine, node, postgres, classpath, tmp_path)


def test_manager(managed):
    cases = "commitAndRollback postgresCannotPrepare suspendAndResume twoConnections readOnlyBranch"
    managed.run(*cases.split(), "rolledBackAtTheNode", "timeLimit", "nodeIsKilled", "blockedCommit")
    managed.assert_rows(*range(1, 9))


@pytest.mark.parametrize(("case", "rows"), [("dieBeforeTheDecision", []), ("dieAfterTheDecision", [9])])
def test_killed_jvm(managed, case, rows):
    managed.run_until_killed(case)
    assert managed.in_doubt() == (1, 1)
    managed.run("recover")
    managed.assert_rows(*rows)
