# SPDX-License-Identifier: Apache-2.0
"""Kubernetes with one machine, in a sandbox.

Root in there is an ordinary user, because a kubelet that may change settings of the kernel does so. All addresses here
exist only in the sandbox's network.
"""

import contextlib
import itertools
import json
import os
import secrets
import ssl
import urllib.request

import images
from certificates import Authority
from kube_names import serve_names
from ledger import soon
from sandbox import PROGRAMS, Sandbox

FIRST_UID = 1_900_000_000  # above those that useradd and systemd give out
MACHINE, SERVICES, PODS = "10.71.0.1", "10.72.0.0/24", "10.73.0.0/24"
API = f"https://{MACHINE}:6443"
ETCD = "http://127.0.0.1:2379"
NEEDED = """containerd containerd-shim-runc-v2 ctr runc etcd
    kubectl kubelet kube-apiserver kube-controller-manager kube-proxy kube-scheduler""".split()
CONTAINERD = """version = 2
root = "{folder}/containerd"
[plugins."io.containerd.internal.v1.opt"]
path = "{folder}/opt"
[plugins."io.containerd.grpc.v1.cri"]
disable_apparmor = true
disable_cgroup = true
restrict_oom_score_adj = true
sandbox_image = "{pause}"
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "{folder}/cni"
"""
NETWORK = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "type": "ptp",
    "ipam": {"type": "host-local", "subnet": PODS, "routes": [{"dst": "0.0.0.0/0"}]},
}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "featureGates": {"KubeletInUserNamespace": True},
    "clusterDNS": [MACHINE],
    "clusterDomain": "cluster.local",
    "volumePluginDir": "/run/volume-plugins",
    # It controls no resources, and does not mind a full disk.
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "evictionHard": {"memory.available": "0%"},
    "failSwapOn": False,
    "imageGCHighThresholdPercent": 100,
    "localStorageCapacityIsolation": False,
    "oomScoreAdj": 0,
}


class Kubernetes:
    def __init__(self, box):
        self.box, self.token, self.volumes = box, secrets.token_hex(), itertools.count()
        self.authority = Authority(box.folder)
        self.certificate, self.key = self.authority.issue(f"IP:{MACHINE},IP:{SERVICES.replace('0/24', '1')}")
        os.chown(self.key, FIRST_UID, FIRST_UID)
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.authority.certificate))
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)
        self.opener.addheaders = [("Authorization", f"Bearer {self.token}")]

    def kubectl(self, *words, **options):
        return self.box.run("kubectl", *words, **options)

    def get(self, path):
        with self.opener.open(f"{API}/{path}", timeout=60) as answer:
            return json.load(answer)

    def add_volume(self, mode="ReadWriteOncePod"):
        """Offers an empty volume, which root owns, as it does a new disk."""
        name = f"volume-{next(self.volumes)}"
        self.box.run("mkdir", name)
        here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["sandbox"]}]}
        spec = {
            "accessModes": [mode],
            "capacity": {"storage": "1Ti"},
            "local": {"path": str(self.box.folder / name)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
        }
        volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
        self.kubectl("create", "--filename=-", input=json.dumps(volume))

    def _wait_for(self, path):
        def logs():
            return self.box.run("sh", "-c", "tail -n 8 *.log")

        soon(lambda: self.get(path), logs)

    def start_control_plane(self):
        box, ca = self.box, self.authority.certificate
        box.run("ip", "link", "add", "machine", "up", "type", "bridge")
        box.run("ip", "address", "add", MACHINE, "dev", "machine")
        box.run("ip", "route", "add", SERVICES, "dev", "machine")
        self.kubectl("config", "set-cluster", "test", f"--server={API}", f"--certificate-authority={ca}")
        self.kubectl("config", "set-credentials", "test", f"--token={self.token}")
        self.kubectl("config", "set-context", "test", "--cluster=test", "--user=test")
        self.kubectl("config", "use-context", "test")
        box.write("tokens.csv", f"{self.token},test,test,system:masters\n")
        box.spawn("etcd", "--data-dir=/run/etcd", f"--listen-client-urls={ETCD}", f"--advertise-client-urls={ETCD}")
        box.spawn(
            "kube-apiserver",
            f"--advertise-address={MACHINE}",
            f"--etcd-servers={ETCD}",
            f"--kubelet-client-certificate={self.certificate}",
            f"--kubelet-client-key={self.key}",
            "--kubelet-preferred-address-types=InternalIP",
            f"--service-account-issuer={API}",
            f"--service-account-key-file={self.certificate}",
            f"--service-account-signing-key-file={self.key}",
            f"--service-cluster-ip-range={SERVICES}",
            f"--tls-cert-file={self.certificate}",
            f"--tls-private-key-file={self.key}",
            "--token-auth-file=tokens.csv",
        )
        self._wait_for("api/v1/namespaces/default/services/kubernetes")
        for program in ("kube-controller-manager", "kube-scheduler"):
            box.spawn(program, "--kubeconfig=.kube/config", "--leader-elect=false", "--secure-port=0")

    def start_machine(self, builder):
        box, login = self.box, "--kubeconfig=.kube/config"
        box.write("cni/pods.conf", json.dumps(NETWORK))
        box.write("containerd.toml", CONTAINERD.format(folder=box.folder, pause=images.PAUSE))
        box.spawn("containerd", "--config=containerd.toml")
        names = (images.PAUSE, images.ZOOKEEPER, *images.CLICKHOUSES, f"docker.io/library/{images.CHXA}")
        builder.run("podman", "save", "--multi-image-archive", f"--output={box.folder}/images.tar", *names)
        box.run("ctr", "--namespace=k8s.io", "images", "import", "images.tar")
        (box.folder / "images.tar").unlink()
        trust = {"authentication": {"x509": {"clientCAFile": self.authority.certificate}}}
        box.write("kubelet.json", json.dumps(KUBELET | trust))
        box.spawn("kubelet", login, "--config=kubelet.json", f"--node-ip={MACHINE}", f"--root-dir={box.folder}/kubelet")
        self._wait_for("api/v1/nodes/sandbox")
        box.spawn("kube-proxy", login, f"--cluster-cidr={PODS}", "--conntrack-max-per-core=0", "--oom-score-adj=0")


@contextlib.contextmanager
def kubernetes(builder):
    """Yields a cluster that has the builder's images. The caller runs in its network."""
    with Sandbox(FIRST_UID) as box, box.network():
        box.provide(*(PROGRAMS / name for name in NEEDED))
        cluster = Kubernetes(box)
        cluster.start_control_plane()
        cluster.start_machine(builder)
        with serve_names(cluster):
            yield cluster
