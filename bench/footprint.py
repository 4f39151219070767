"""Peak memory of the chart's containers, from the image: `python -m bench.footprint NODES`.

They start on a real kubelet, in the cluster of `realistic_cluster` without its custom resources.
Needs what `make soak-image` needs.
"""

import re
import sys
import tempfile
import time
from pathlib import Path
from urllib.request import urlopen

from msgspec.json import decode, encode

from bench import realistic_cluster
from tests.e2e.support.controlplane import all_programs
from tests.e2e.support.kubelet.image_cluster import ROLLOUT_S, image_cluster
from tests.support.harness.polling import eventually

RUN_S = 480
SEED = 7
COMPONENTS = ("extender", "simulation", "autoscaler", "gang", "replicasAdapter", "replicasGuard")
BUILT_IN = ("v1", "apps/v1", "batch/v1", "policy/v1", "storage.k8s.io/v1")
# The other kinds are stored under their name with an s.
ETCD_FOLDERS = {"Node": "minions", "Service": "services/specs", "StorageClass": "storageclasses"}
PUTS_PER_TRANSACTION = 100


def measure(cluster, nodes):
    build = cluster.load()
    # The servers must start in the full cluster, so that their first lists count.
    with cluster.node.paused_kubelet():
        cluster.helm(
            *("install", "springtide", *build.arguments),
            *(f"--set={name}.enabled=true" for name in COMPONENTS),
            "--set=common.replicas=1,autoscaler.cloudProvider=placeholder",
        )
        eventually(lambda: own_pods(cluster), lambda pods: len(pods) == len(COMPONENTS))
        # They would evict the pods of nodes that send no heartbeats, and place the pending ones.
        cluster.plane.stop("kube-controller-manager")
        cluster.plane.stop("kube-scheduler")
        populate(cluster.plane, nodes)
    eventually(lambda: all(map(is_ready, own_pods(cluster))), bool, timeout_s=ROLLOUT_S)
    time.sleep(RUN_S)
    for pod in own_pods(cluster):
        for container in pod["status"]["containerStatuses"]:
            report(cluster.node.sandbox, container)


def own_pods(cluster):
    pods = cluster.pods("app.kubernetes.io/name")
    return [pod for pod in pods if "nodeName" in pod["spec"]]


def is_ready(pod):
    return any(
        (one["type"], one["status"]) == ("Ready", "True") for one in pod["status"]["conditions"]
    )


def populate(plane, nodes):
    """Write the objects to etcd, which is quick and keeps their status and their UIDs."""
    objects = decode(realistic_cluster.dump(nodes, SEED))["items"]
    puts, namespaces = [], set()
    for item in objects:
        if item["apiVersion"] not in BUILT_IN:
            continue
        metadata = item["metadata"]
        folder = ETCD_FOLDERS.get(item["kind"], f"{item['kind'].lower()}s")
        if namespace := metadata.get("namespace"):
            namespaces.add(namespace)
            folder += f"/{namespace}"
        key = f"/registry/{folder}/{metadata['name']}"
        puts.append({"requestPut": {"key": key.encode(), "value": encode(item)}})
    for namespace in namespaces - {"kube-system"}:
        plane.create("/api/v1/namespaces", {"metadata": {"name": namespace}})
    for start in range(0, len(puts), PUTS_PER_TRANSACTION):
        body = encode({"success": puts[start : start + PUTS_PER_TRANSACTION]})
        urlopen(f"{plane.layout.etcd_url}/v3/kv/txn", body, timeout=30).close()
    pods = sum(item["kind"] == "Pod" for item in objects)
    eventually(
        lambda: plane.request("GET", "/api/v1/pods?limit=1")["metadata"],
        lambda listed: listed.get("remainingItemCount", 0) >= pods,
    )
    print(f"{sum(item['kind'] == 'Node' for item in objects)} nodes, {pods} pods")


def report(sandbox, container):
    assert container["restartCount"] == 0, container
    task = container["containerID"].removeprefix("containerd://")
    pid = sandbox.path(f"/run/containerd/io.containerd.runtime.v2.task/k8s.io/{task}/init.pid")
    status = sandbox.path(f"/proc/{pid.read_text()}/status").read_text()
    mib = {name: int(kib) >> 10 for name, kib in re.findall(r"(\w+):\s*(\d+) kB", status)}
    print(
        f"{container['name']:15} peak {mib['VmHWM']:4} MiB; now {mib['VmRSS']:4} MiB, "
        f"of which {mib['VmRSS'] - mib['RssAnon']} are mapped files"
    )


if __name__ == "__main__":
    with (
        tempfile.TemporaryDirectory() as scratch,
        image_cluster(all_programs(), Path(scratch)) as running,
    ):
        measure(running, int(sys.argv[1]))
