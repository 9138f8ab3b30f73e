# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL and MySQL, with logs from which changes can be captured."""

import os
import pathlib
import shutil
import signal
import subprocess

import servers
from conftest import run

MYSQL = servers.CACHE / "mysql-8.0.33" / "bin"


class Postgres(servers.Server):
    """It refuses to run as root; its folder must then be one that its own user can reach."""

    name = "postgres"

    def __init__(self, folder):
        super().__init__(folder)
        found = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres"))
        assert found, "PostgreSQL is missing: tests/lib/install cdc"
        self.bin, self.as_user, self.port = found[-1].parent, [], None
        if os.getuid() == 0:
            shutil.chown(folder, "postgres")
            self.as_user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "--pdeathsig=KILL"]
        run(
            [*self.as_user, self.bin / "initdb", "-N", "-E", "UTF8", "--locale=C", "-U", "postgres", "data"], cwd=folder
        )

    def choose_ports(self):
        self.port = servers.free_port()

    def command(self):
        settings = ["--wal_level=logical", "--fsync=off", "--unix_socket_directories="]
        return [*self.as_user, self.bin / "postgres", "-D", "data", "-h", "127.0.0.1", "-p", self.port, *settings]

    def is_up(self):
        return subprocess.run([self.bin / "pg_isready", "-q", "-h", "127.0.0.1", "-p", str(self.port)]).returncode == 0

    def stop(self):
        if self.process is not None:
            self.process.send_signal(signal.SIGINT)  # SIGTERM would wait for its clients
        return super().stop()

    def query(self, statement, database="postgres"):
        address = ["-h", "127.0.0.1", "-p", self.port, "-U", "postgres", "-d", database]
        return run(
            [self.bin / "psql", *address, "-XAtq", "-c", statement], env={**os.environ, "PGCLIENTENCODING": "UTF8"}
        )


class MySql(servers.Server):
    name = "mysql"
    start_seconds = 240

    def __init__(self, folder):
        super().__init__(folder)
        assert (MYSQL / "mysqld").exists(), "MySQL is missing: tests/lib/install cdc"
        self.port = None
        self.mysqld = [MYSQL / "mysqld", "--no-defaults", f"--datadir={self.folder / 'data'}"]
        self.mysqld += ["--user=root"] if os.getuid() == 0 else []
        run([*self.mysqld, "--initialize-insecure"])

    def choose_ports(self):
        self.port = servers.free_port()

    def command(self):
        address = ["--bind-address=127.0.0.1", f"--port={self.port}", "--socket=mysql.sock", "--mysqlx=OFF"]
        quick = ["--sync-binlog=0", "--innodb-flush-log-at-trx-commit=0", "--performance-schema=OFF"]
        texts = ["--character-set-server=utf8mb4", "--collation-server=utf8mb4_0900_ai_ci"]  # as in MySQL's own builds
        return [*self.mysqld, *address, *quick, *texts, "--default-time-zone=+00:00"]

    def _client(self):
        address = ["--protocol=TCP", "-h127.0.0.1", f"-P{self.port}", "-uroot", "--ssl-mode=DISABLED"]
        return [MYSQL / "mysql", "--no-defaults", *address, "--default-character-set=utf8mb4", "-NBr"]

    def is_up(self):
        return subprocess.run([*self._client(), "-e", "SELECT 1"], capture_output=True).returncode == 0

    def query(self, statement, database="mysql"):
        return run([*self._client(), database], input=statement)
