# SPDX-License-Identifier: Apache-2.0
"""The commands and the users that the manual gives for the examples."""

import re
import subprocess

import servers
from clickhouse_http import ask
from rest import Client

USERS = {"admin": "of-admin", "loader": "of loader@/", "chxa": "of-chxad"}
PASSWORDS = {
    "ADMIN_PASSWORD": USERS["admin"],
    "LOADER_PASSWORD": USERS["loader"],
    "CHXAD_PASSWORD": USERS["chxa"],
    "CLICKHOUSE_PASSWORD": USERS["chxa"],
}
ACCESS_DENIED = 497
LAST_WITH_ONE_USER = "b05027a"  # 0.4.0


def commands(heading, page="deploy/docs/install.md"):
    """Returns the blocks of commands in that section."""
    section = (servers.ROOT / page).read_text().split(f"# {heading}\n")[1].split("\n##")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.S)


def readme_transaction():
    return next(block for block in commands("chxa", "README.md") if "BEGIN TRANSACTION" in block)


def released(name):
    """Returns a file of deploy/container as 0.4.0 had it."""
    show = ["git", "show", f"{LAST_WITH_ONE_USER}:deploy/container/{name}"]
    return subprocess.check_output(show, cwd=servers.ROOT, text=True)


def login(user, password=None):
    return {"X-ClickHouse-User": user, "X-ClickHouse-Key": password or USERS[user]}


def query(url, statement, user="admin", password=None):
    return ask(url, body=statement, headers=login(user, password)).ok().body.decode()


def check_users(url):
    """The admin manages users, chxad's account cannot change tables, and the loader is no operator."""
    for statement in ("CREATE USER ann IDENTIFIED BY 'a'", "GRANT INSERT ON chxa.operators TO ann"):
        query(url, statement)
    Client(url, headers=login("ann", "a")).request("GET", "/v1/sessions").ok()
    Client(url, headers=login("loader")).request("GET", "/v1/sessions").fails("ACCESS_DENIED")
    for user, statement in (("chxa", "DROP TABLE events"), ("chxa", "CREATE USER bo"), ("loader", "CREATE USER bo")):
        assert ask(url, body=statement, headers=login(user)).exception == ACCESS_DENIED
    Client(url).list().fails("UNAUTHENTICATED")
