# SPDX-License-Identifier: Apache-2.0
"""The DNS of the tests' Kubernetes: dnsmasq, with a file of hosts that follows the Services and their pods."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor


def _hosts(cluster):
    slices = cluster.get("apis/discovery.k8s.io/v1/endpointslices")["items"]
    for service in cluster.get("api/v1/services")["items"]:
        name, address = (
            "{name}.{namespace}.svc.cluster.local".format(**service["metadata"]),
            service["spec"]["clusterIP"],
        )
        if address != "None":
            yield f"{address} {name}\n"
            continue
        for one in slices:
            if service["metadata"]["uid"] in [owner["uid"] for owner in one["metadata"].get("ownerReferences", ())]:
                for pod in one["endpoints"] or ():
                    own_name = f"{pod['hostname']}.{name}" if "hostname" in pod else ""
                    if pod["conditions"]["ready"]:
                        yield f"{pod['addresses'][0]} {own_name} {name}\n"


def _follow(cluster, stop):
    known = ""
    while not stop.wait(1):
        if (hosts := "".join(sorted(_hosts(cluster)))) != known:
            cluster.box.write("hosts.new", hosts).rename(cluster.box.folder / "hosts")
            cluster.box.run("sh", "-c", 'kill -HUP "$(cat /run/dnsmasq.pid)"')
            known = hosts


@contextlib.contextmanager
def serve_names(cluster):
    alone = ("--conf-file=/dev/null", "--no-hosts", "--no-resolv", "--local=/#/", "--user=root")
    cluster.box.run("dnsmasq", *alone, "--pid-file=/run/dnsmasq.pid", f"--addn-hosts={cluster.box.write('hosts', '')}")
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        following = pool.submit(_follow, cluster, stop)
        try:
            yield
        finally:
            stop.set()
    following.result()
