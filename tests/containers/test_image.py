# SPDX-License-Identifier: Apache-2.0
"""The image of deploy/container/Containerfile, under `podman run`."""

import os

import pytest

from certificates import Authority
from images import CHXA, CLICKHOUSES
from ledger import soon

BESIDE = ("--network=container:ch", "--volumes-from=ch")


def start(host, name, *words):
    host.run("podman", "run", "--detach", f"--name={name}", *words)


def is_healthy(host):
    return host.attempt("podman", "healthcheck", "run", "chxad").returncode == 0


def test_it_starts_with_its_defaults(host):
    start(host, "ch", CLICKHOUSES[0])
    start(host, "chxad", *BESIDE, CHXA, "--node=n1")
    soon(lambda: is_healthy(host), "the health check")
    host.run("podman", "exec", "chxad", "chxa", "doctor", "--self-test")
    host.run("podman", "exec", "chxad", "test", "-s", "/etc/ssl/certs/ca-certificates.crt")
    host.run("podman", "stop", "chxad")
    assert host.run("podman", "wait", "chxad") == "0\n"


def test_the_health_check_follows_the_settings(host):
    settings = host.write("tls/chxad.conf", "node = n1\nlisten = 127.0.0.1:9443\nclickhouse_down_ms = 1000\n")
    authority = Authority(settings.parent)
    certificate, key = authority.issue("DNS:node.example")
    os.chown(key, 101, 101)
    tls = (f"--tls_certificate={certificate}", "--tls_key", key, f"--tls_client_ca={authority.certificate}")
    mount = f"--volume={settings.parent}:{settings.parent}"
    start(host, "ch", CLICKHOUSES[0])
    start(host, "chxad", *BESIDE, "--init", mount, CHXA, "--config", settings, *tls)
    soon(lambda: is_healthy(host), "the health check passes")
    host.run("podman", "kill", "ch")
    soon(lambda: not is_healthy(host), "the health check fails")
    assert "ClickHouse" in host.attempt("podman", "exec", "chxad", "chxad-health").stdout


@pytest.mark.parametrize("folder, reason", [("/srv", "Permission denied"), ("/missing", "No such file or directory")])
def test_a_store_that_cannot_be_made(host, folder, reason):
    done = host.attempt("podman", "run", CHXA, "--node=n1", f"--store=sqlite:{folder}/chxa.db")
    assert done.returncode == 1 and reason in done.stderr


def test_a_disk_that_only_clickhouse_has(host):
    disks = "<storage_configuration><disks><cold><path>/cold/</path></cold></disks></storage_configuration>"
    config = host.write("cold.xml", f"<clickhouse>{disks}</clickhouse>")
    data = "--volume=data:/var/lib/clickhouse"
    cold = ("--tmpfs=/cold:mode=777", f"--volume={config}:/etc/clickhouse-server/config.d/cold.xml")
    start(host, "ch", data, *cold, CLICKHOUSES[0])
    start(host, "chxad", "--network=container:ch", data, CHXA, "--node=n1")
    soon(lambda: is_healthy(host), "the health check")

    def load_into(disk):
        create = f"CREATE TABLE on_{disk} (n Int8) ENGINE = MergeTree ORDER BY n SETTINGS disk = '{disk}'"
        host.run("podman", "exec", "chxad", "curl", "--fail-with-body", "http://127.0.0.1:8123/", "-d", create)
        load = ("load", "--deadline=10s", f"--query=INSERT INTO on_{disk} SELECT 1")
        return host.attempt("podman", "exec", "chxad", "chxa", *load)

    assert "in a container, mount this disk" in load_into("cold").stderr
    assert load_into("default").returncode == 0
