"""The peak memory of the chart's containers in a cluster of 1,000 nodes.

Helm starts the containers from the image on a real kubelet. The cluster is the
production-like one of `realistic` at the daily peak, with about 17,000 pods, but without its custom
resources. The autoscaler's provider is `placeholder`. Nothing calls the simulation service, the
adapter or the guard, and no pod names the gang scheduler.

Each figure is the process's `VmHWM` eight minutes after all containers are ready, in one run.
"""

import re
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import pytest
from msgspec.json import decode, encode

from bench import realistic_cluster
from bench.figure import Figure
from tests.e2e.support.controlplane import MISSING, all_programs
from tests.e2e.support.kubelet.image_cluster import ROLLOUT_S, image_cluster
from tests.support.harness.polling import eventually

NODES = 1000
RUN_S = 480
SEED = 7
COMPONENTS = ("extender", "simulation", "autoscaler", "gang", "replicasAdapter", "replicasGuard")
BUILT_IN = ("v1", "apps/v1", "batch/v1", "policy/v1", "storage.k8s.io/v1")
# The other kinds are stored under their name with an s.
ETCD_FOLDERS = {"Node": "minions", "Service": "services/specs", "StorageClass": "storageclasses"}
PUTS_PER_TRANSACTION = 100


def measure() -> Iterator[Figure]:
    # This needs what the part `soak-image` needs.
    programs = all_programs()
    if programs is None:
        sys.exit(f"footprint: {MISSING}.")
    try:
        with (
            tempfile.TemporaryDirectory() as folder,
            image_cluster(programs, Path(folder)) as cluster,
        ):
            yield from figures(cluster)
    except pytest.skip.Exception as error:
        sys.exit(f"footprint: {error}")


def figures(cluster):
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
        populate(cluster.plane, NODES)
    eventually(lambda: all(map(is_ready, own_pods(cluster))), bool, timeout_s=ROLLOUT_S)
    time.sleep(RUN_S)
    for pod in own_pods(cluster):
        resources = {spec["name"]: spec["resources"] for spec in pod["spec"]["containers"]}
        for container in pod["status"]["containerStatuses"]:
            request = resources[container["name"]]["requests"]["memory"]
            peak = peak_mib(cluster.node.sandbox, container)
            yield Figure(container["name"], peak, "MiB", f"peak; the chart requests {request}")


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


def peak_mib(sandbox, container):
    assert container["restartCount"] == 0, container
    task = container["containerID"].removeprefix("containerd://")
    pid = sandbox.path(f"/run/containerd/io.containerd.runtime.v2.task/k8s.io/{task}/init.pid")
    status = sandbox.path(f"/proc/{pid.read_text()}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+) kB", status)[1]) / 1024
