# SPDX-License-Identifier: Apache-2.0
"""deploy/container/kubernetes.yaml under a kubelet. Only its `affinity` is left out, because there is one machine."""

import re
import types

import pytest
import yaml

import manual
import servers
from images import CHXA
from kube import kubernetes
from ledger import Ledger, soon
from sql_session import Session
from tool import Tool

MANIFEST = "deploy/container/kubernetes.yaml"
SHIPPED = (servers.ROOT / MANIFEST).read_text()
PODS = ("clickhouse-0", "clickhouse-1")
START, TRANSACTION = manual.commands("Kubernetes")
CREATE = re.search(r'CREATE TABLE [^"]+', TRANSACTION)[0]


class Example:
    """The manifest's objects in a namespace of their own."""

    def __init__(self, cluster, namespace):
        self.cluster, self.namespace, self.kubectl = cluster, namespace, cluster.kubectl
        self.kubectl("create", "namespace", namespace)
        self.kubectl("config", "set-context", "--current", f"--namespace={namespace}")
        for _ in range(6):
            cluster.add_volume()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.print_logs()
        self.kubectl("delete", "statefulsets", "--all")

    def print_logs(self):
        for words in (["get", "pods,events"], ["logs", "--selector=app=clickhouse", "--all-containers", "--prefix"]):
            print(self.cluster.box.attempt("kubectl", *words).stdout)

    def put(self, manifest):
        documents = list(yaml.safe_load_all(manifest))
        for document in documents:
            if document["kind"] == "StatefulSet":
                del document["spec"]["template"]["spec"]["affinity"]
        self.cluster.box.write(MANIFEST, yaml.safe_dump_all(documents))

    def shell(self, script):
        return self.cluster.box.run("bash", "-ec", script)

    def get(self, path):
        return self.cluster.get(f"api/v1/namespaces/{self.namespace}/{path}")

    @property
    def service(self):
        return f"http://{self.get('services/chxa')['spec']['clusterIP']}:8124"

    def url(self, pod, port=8124):
        return f"http://{self.get(f'pods/{pod}')['status']['podIP']}:{port}"

    def container(self, pod, name):
        status = self.get(f"pods/{pod}")["status"]
        return next(one for one in status["initContainerStatuses"] + status["containerStatuses"] if one["name"] == name)

    def ready(self):
        """Returns the pods of ClickHouse to which the Service leads."""
        subsets = self.get("endpoints/chxa").get("subsets", ())
        return {one["targetRef"]["name"] for subset in subsets for one in subset.get("addresses", ())}

    def wait_for(self, *pods):
        soon(lambda: self.ready() == set(pods), f"the Service leads to {pods}")

    def signal(self, pod, name, signal):
        task = self.container(pod, name)["containerID"].removeprefix("containerd://")
        self.cluster.box.run("ctr", "--namespace=k8s.io", "tasks", "kill", f"--signal={signal}", task)

    def delete(self, *pods):
        """kubectl 1.34 may wait for a pod's successor to go too (kubernetes#135562), so this waits by uid."""
        old = {self.get(f"pods/{pod}")["metadata"]["uid"] for pod in pods}
        self.kubectl("delete", "--now", "--wait=false", "pod", *pods)
        soon(lambda: old.isdisjoint(pod["metadata"]["uid"] for pod in self.get("pods")["items"]), f"{pods} are gone")

    def check(self, ledger):
        self.wait_for(*PODS)
        ledger.check(*(self.url(pod, 8123) for pod in PODS))


@pytest.fixture(scope="module")
def cluster(builder):
    with kubernetes(builder) as cluster:
        cluster.box.environment.update(manual.PASSWORDS)
        yield cluster


@pytest.fixture(scope="class")
def example(cluster):
    with Example(cluster, "shipped") as example:
        example.kubectl("label", "namespace", "shipped", "pod-security.kubernetes.io/enforce=restricted")
        example.put(SHIPPED)
        assert example.shell(START + TRANSACTION).endswith("\n10\n")
        example.ledger = Ledger(example.service, rows=range(10))
        yield example


class TestShipped:
    @pytest.fixture
    def ledger(self, example):
        yield example.ledger
        example.print_logs()

    @staticmethod
    def prepare_with_copy(example, pod):
        number = example.ledger.prepare(example.url(pod))
        assert example.ledger.last_record["copy"]["node"] != example.ledger.last_record["owner"] == pod
        return number

    def test_sql_at_the_service(self, example, ledger):
        for number in range(10, 34):
            login = {"user": "loader", "password": manual.USERS["loader"]}
            session = Session(types.SimpleNamespace(url=example.service), chxa_txn_required=1, **login)
            session.run("BEGIN", f"INSERT INTO events VALUES ({number})", "ROLLBACK" if number % 2 else "COMMIT")
        ledger.rows += range(10, 34, 2)
        example.check(ledger)

    def test_the_users_and_the_tool(self, example):
        manual.check_users(example.service)
        tool = Tool(example.service)
        tool.environment.update(CHXA_USER="admin", CHXA_PASSWORD=manual.USERS["admin"])
        assert [node["ready"] for node in tool.json("nodes")["nodes"]] == [True, True]
        assert sorted(tool.json("sessions")["by_node"]) == list(PODS)
        tool("fsck")

    def test_a_rolling_update_under_a_sink(self, example, ledger):
        meanwhile, afterwards = ({pod: self.prepare_with_copy(example, pod) for pod in PODS} for _ in range(2))
        with ledger.job() as goes_on:
            example.kubectl("rollout", "restart", "statefulset/clickhouse")
            for staying, leaving in (PODS, PODS[::-1]):
                example.wait_for(staying)
                ledger.commit(meanwhile[leaving])
                goes_on()
            example.kubectl("rollout", "status", "statefulset/clickhouse")
        for pod in PODS:
            ledger.commit(afterwards[pod])
        example.check(ledger)

    @pytest.mark.parametrize("name, other", [("chxad", "clickhouse"), ("clickhouse", "chxad")])
    @pytest.mark.parametrize("pod, signal, status", [(PODS[0], "SIGKILL", 137), (PODS[1], "SIGTERM", 0)])
    def test_a_container_ends(self, example, ledger, name, other, pod, signal, status):
        numbers = [ledger.prepare(example.url(owner)) for owner in PODS]
        restarts = {one: example.container(pod, one)["restartCount"] for one in (name, other)}
        example.signal(pod, name, signal)
        soon(lambda: example.container(pod, name)["restartCount"] > restarts[name], "the restart")
        for number in numbers:
            ledger.commit(number)
        example.check(ledger)
        assert example.container(pod, name)["lastState"]["terminated"]["exitCode"] == status
        assert example.container(pod, other)["restartCount"] == restarts[other]

    def test_the_other_pod_stands_in_for_a_clickhouse_that_hangs(self, example, ledger):
        number = self.prepare_with_copy(example, PODS[0])
        example.signal(PODS[0], "clickhouse", "SIGSTOP")
        example.wait_for(PODS[1])
        ledger.commit(number)
        assert not example.container(PODS[0], "chxad")["ready"]
        example.signal(PODS[0], "clickhouse", "SIGCONT")
        example.check(ledger)

    def test_a_volume_is_lost(self, example, ledger):
        lost, other = PODS
        number = self.prepare_with_copy(example, lost)
        example.kubectl("cordon", "sandbox")
        example.kubectl("delete", "--wait=false", f"persistentvolumeclaim/data-{lost}")
        example.signal(lost, "chxad", "SIGKILL")
        example.delete(lost, "zookeeper-0")
        ledger.commit(number)
        survivor = example.url(other, 8123)
        ledger.check(survivor)

        is_active = f"SELECT replica_is_active['{lost}'] FROM system.replicas WHERE table = 'events'"
        soon(lambda: manual.query(survivor, is_active) == "0\n", "the old replica's session ends")
        manual.query(survivor, f"SYSTEM DROP REPLICA '{lost}'")
        example.kubectl("uncordon", "sandbox")
        example.wait_for(*PODS)
        manual.query(example.url(lost, 8123), CREATE.replace(" ON CLUSTER main", ""))
        ledger.commit(ledger.prepare())
        example.check(ledger)

    def test_readers_need_no_chxad(self, example, ledger):
        number = ledger.prepare()
        example.kubectl("scale", "--replicas=1", "statefulset/zookeeper")
        example.wait_for()
        read = 'curl -sS -u "loader:$LOADER_PASSWORD" http://clickhouse:8123/ -d "SELECT count() FROM events"'
        assert int(example.shell(f"kubectl exec {PODS[0]} -c chxad -- {read}")) == len(ledger.rows)
        example.kubectl("scale", "--replicas=3", "statefulset/zookeeper")
        ledger.commit(number)
        example.check(ledger)


def test_the_released_manifest_is_updated_under_a_sink(cluster):
    password, apply = manual.USERS["chxa"], START[START.index("kubectl apply") :]
    with Example(cluster, "released") as example:
        example.kubectl("create", "secret", "generic", "clickhouse", f"--from-literal=password={password}")
        example.put(manual.released("kubernetes.yaml").replace("image: chxa", f"image: {CHXA}"))
        example.shell(apply)
        manual.query(example.url(PODS[0], 8123), CREATE, "chxa")
        ledger = Ledger(example.service, "chxa")
        number = ledger.prepare()
        with ledger.job():
            example.put(SHIPPED)
            example.shell(apply + "kubectl rollout status statefulset/zookeeper")
        ledger.commit(number)
        example.check(ledger)
        for user in ("admin", "loader"):
            assert manual.query(example.service, "SELECT currentUser()", user, password) == f"{user}\n"
