# SPDX-License-Identifier: Apache-2.0
"""The cluster of deploy/container/kubernetes.yaml, as processes: a job writes through its Service all the time."""

import contextlib
import http.client
import itertools
import re
import shutil
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

import servers
from pods import HANG_SECONDS, PASSWORD, Kubernetes, Service
from python_package import chxa
from rest import Client, until

LOGIN = {"X-ClickHouse-User": "chxa", "X-ClickHouse-Key": PASSWORD}
TABLE = "default.events"


def query(pod, statement):
    request = urllib.request.Request(pod.url(8123), statement.encode(), LOGIN)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=HANG_SECONDS) as answer:
        return answer.read().decode()


def create_table(pod):
    manual = (servers.ROOT / "deploy/docs/install.md").read_text()
    query(pod, re.search(r"CREATE TABLE events [^\"]+", manual)[0])


class Writers:
    """The job's rows count up from 0, and those of single transactions down from -1."""

    def __init__(self, service):
        self.url = service.url
        self.numbers = itertools.count(-1, -1)
        self.committed = []
        self.stop = threading.Event()
        self.job = ThreadPoolExecutor(1).submit(self.run_job)

    def run_job(self):
        sink = chxa.Sink(chxa.Node(self.url, user="chxa", password=PASSWORD), "job")
        done = 0
        while not self.stop.wait(0.5):
            try:
                with sink.transaction(done + 1) as txn:
                    txn.raw_insert(TABLE, insert_block=f"{done}\n", fmt="CSV")
            except chxa.Error as error:  # rows that are not prepared go with their pod
                print("the job starts again:", error)
                sink = chxa.Sink(chxa.Node(self.url, user="chxa", password=PASSWORD), "job")
            self.committed += range(done, sink.offsets or 0)
            done = sink.offsets or 0

    def job_goes_on(self):
        before = len(self.committed)
        until(lambda: self.job.result() if self.job.done() else len(self.committed) > before + 1, "job", HANG_SECONDS)

    def end_job(self):
        self.stop.set()
        self.job.result(HANG_SECONDS)

    def prepare_at(self, pod):
        number = next(self.numbers)
        answer = Client(pod.url(8124), headers=LOGIN).prepared(f"x{number}", TABLE, f"{number}\n".encode())
        assert answer["copy"]["node"] != answer["owner"] == pod.name
        return number

    def commit(self, number):
        def is_committed():
            with contextlib.suppress(OSError, http.client.HTTPException):
                answer = Client(self.url, headers=LOGIN).commit(f"x{number}")
                assert answer.status < 300 or answer.error["retryable"], answer
                return answer.status == 200

        until(is_committed, f"x{number}", HANG_SECONDS, pause=0.5)
        self.committed.append(number)

    def has_all(self, *pods):
        def rows():
            return [sorted(map(int, query(pod, f"SELECT n FROM {TABLE}").split())) for pod in pods]

        until(lambda: rows() == [sorted(self.committed)] * len(pods), lambda: (rows(), self.committed), HANG_SECONDS, 1)


@pytest.fixture
def cluster(home):
    cluster = Kubernetes(home)
    try:
        for pod in cluster.pods:
            pod.start()
        for pod in cluster.pods:
            pod.wait_ready()
        for pod in cluster.sets["clickhouse"]:
            create_table(pod)
        yield cluster
    finally:
        for pod in cluster.pods:
            pod.kill()
            for container in pod.containers.values():
                print(f"---- log of {container.name} in {pod.name}\n{container.log_tail()}")


@pytest.fixture
def writers(cluster):
    with contextlib.closing(Service(cluster, "chxa", 8124)) as service:
        writers = Writers(service)
        yield writers
        writers.stop.set()


def test_the_grace_period_outlasts_chxad(home):
    spec = Kubernetes(home).sets["clickhouse"][0].spec
    [chxad] = spec["containers"]
    _, hook_seconds = chxad["lifecycle"]["preStop"]["exec"]["command"]
    stop_ms = re.search(r"--stop_timeout_ms=(\d+)", " ".join(chxad["args"]))[1]
    assert spec["terminationGracePeriodSeconds"] >= int(hook_seconds) + int(stop_ms) / 1000 + 30


@pytest.mark.slow
def test_a_rolling_update(cluster, writers):
    pods = cluster.sets["clickhouse"]
    meanwhile, afterwards = ({pod: writers.prepare_at(pod) for pod in pods} for _ in range(2))
    for pod, statuses in cluster.roll("clickhouse"):
        assert statuses == {"clickhouse": 0, "chxad": 0}
        assert [other.is_ready for other in pods if other is not pod] == [True]
        writers.commit(meanwhile[pod])
        writers.job_goes_on()
    for pod in pods:
        writers.commit(afterwards[pod])
        writers.commit(writers.prepare_at(pod))
    writers.end_job()
    writers.has_all(*pods)


@pytest.mark.slow
def test_a_pod_loses_its_clickhouse_and_then_its_machine(cluster, writers):
    pod, other = cluster.sets["clickhouse"]
    clickhouse, chxad = pod.containers.values()
    writers.job_goes_on()
    writers.end_job()  # a commit that is struck within its ATTACH would wait for the operator
    first, second = writers.prepare_at(pod), writers.prepare_at(pod)

    clickhouse.kill()
    writers.commit(first)
    until(lambda: not chxad.is_ready, "the readiness probe fails")
    assert chxad.passes("livenessProbe") and chxad.verdicts["livenessProbe"] and other.is_ready
    clickhouse.start()
    pod.wait_ready()

    for lost in (pod, cluster.sets["zookeeper"][0]):
        lost.kill()
    shutil.rmtree(pod.path("/var/lib/clickhouse"))
    writers.commit(second)
    writers.has_all(other)
    pod.new_address()
    pod.start()
    active = f"SELECT replica_is_active['{pod.name}'] FROM system.replicas WHERE table = 'events'"
    until(lambda: query(other, active) == "0\n", "the old replica's session ends", HANG_SECONDS, pause=1)
    query(other, f"SYSTEM DROP REPLICA '{pod.name}'")
    create_table(pod)
    pod.wait_ready()
    writers.commit(writers.prepare_at(other))
    writers.has_all(pod, other)
