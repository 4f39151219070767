"""The real core controller of Cluster API, with an infrastructure provider that creates Nodes.

Its webhook server would listen on all addresses. It is off, so objects spell out their defaults.
"""

import base64
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from urllib.error import HTTPError

from tests.e2e.support.autoscaler.addons import addon, by_name, install_crds, merge
from tests.e2e.support.objects import NODES
from tests.support.fakes.list_server import kubeconfig

CORE = "/apis/cluster.x-k8s.io/v1beta2/namespaces/default"
INFRA_GROUP = "infrastructure.cluster.x-k8s.io"
INFRA = f"/apis/{INFRA_GROUP}/v1/namespaces/default"
IN_CLUSTER = {"cluster.x-k8s.io/cluster-name": "test"}
POOL_NAME = "cluster.x-k8s.io/pool-name"
CAPACITY = {"cpu": "24", "memory": "96Gi", "pods": "110"}
PROVISIONED = {"initialization": {"provisioned": True}, "ready": True}


@contextmanager
def running_cluster_api(plane):
    program, crds = addon("cluster-api")
    install_crds(plane, crds, map(_crd, ("FakeMachine", "FakeMachineTemplate", "FakeMachinePool")))
    path = kubeconfig(
        plane.layout.file("workload.json"),
        plane.url,
        user={"token": "admin-token"},
        cluster={"certificate-authority-data": base64.b64encode(plane.ca_pem).decode()},
    )
    secret = {
        "metadata": {"name": "test-kubeconfig", "labels": IN_CLUSTER},
        "stringData": {"value": Path(path).read_text()},
    }
    plane.create("/api/v1/namespaces/default/secrets", secret)
    endpoint = {"host": "127.0.0.1", "port": plane.layout.ports.api}
    _create(plane, "Cluster", {"name": "test"}, spec={"controlPlaneEndpoint": endpoint})
    plane.processes.start(
        "cluster-api",
        [program, "--webhook-port=-1", "--diagnostics-address=0", "--health-addr=0"],
        environ={"KUBECONFIG": path},
    )
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(_run_infrastructure, plane, stop)
        try:
            yield
        finally:
            stop.set()
            running.result()


def create_group(plane, kind, name, node_labels, *, max_size=10):
    """Create an empty MachineDeployment or MachinePool, and return the flag value that finds it."""
    is_pool = kind == "MachinePool"
    infra_kind = "FakeMachinePool" if is_pool else "FakeMachineTemplate"
    status = {"capacity": CAPACITY, "infrastructureMachineKind": "FakeMachine", **PROVISIONED}
    template = {"spec": {"nodeLabels": node_labels}}
    _create(plane, infra_kind, {"name": name}, spec={"template": template}, status=status)
    labels = IN_CLUSTER | {POOL_NAME if is_pool else "cluster.x-k8s.io/deployment-name": name}
    machine = {
        "clusterName": "test",
        "bootstrap": {"dataSecretName": "none"},
        "infrastructureRef": {"apiGroup": INFRA_GROUP, "kind": infra_kind, "name": name},
    }
    spec = {
        "clusterName": "test",
        "replicas": 0,
        "template": {"metadata": {"labels": labels}, "spec": machine},
    }
    if not is_pool:
        strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
        spec |= {"selector": {"matchLabels": labels}, "rollout": {"strategy": strategy}}
    pairs = ",".join(map("=".join, node_labels.items()))
    annotations = {
        "cluster.x-k8s.io/cluster-api-autoscaler-node-group-max-size": str(max_size),
        "capacity.cluster-autoscaler.kubernetes.io/labels": pairs,
    }
    metadata = {"name": name, "labels": IN_CLUSTER | {"test": name}, "annotations": annotations}
    _create(plane, kind, metadata, spec=spec)
    return f"clusterapi:namespace=default,clusterName=test,test={name}"


def _create(plane, kind, metadata, **fields):
    root = INFRA if kind.startswith("Fake") else CORE
    header = {"apiVersion": "/".join(root.split("/")[2:4]), "kind": kind, "metadata": metadata}
    return plane.create(f"{root}/{kind.lower()}s", header | fields)


def _crd(kind):
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    plural = f"{kind.lower()}s"
    return {
        "metadata": {
            "name": f"{plural}.{INFRA_GROUP}",
            "labels": {"cluster.x-k8s.io/v1beta2": "v1"},
        },
        "spec": {
            "group": INFRA_GROUP,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def _run_infrastructure(plane, stop):
    nodes = set()
    while not stop.wait(0.3):
        try:
            for name, pool in by_name(plane, f"{CORE}/machinepools").items():
                _resize_pool(plane, name, pool["spec"]["replicas"])
            machines = by_name(plane, f"{INFRA}/fakemachines")
            for name in machines.keys() - nodes:
                nodes.add(name)
                _boot(plane, name, machines[name]["spec"]["nodeLabels"])
            for name in nodes - machines.keys():
                nodes.remove(name)
                plane.request("DELETE", f"{NODES}/{name}")
        except HTTPError as error:
            error.close()
            if error.code not in {404, 429}:
                raise


def _boot(plane, name, labels):
    spec = {"providerID": f"fake://{name}"}
    merge(plane, f"{INFRA}/fakemachines/{name}", {"spec": spec, "status": PROVISIONED})
    metadata = {"name": name, "labels": labels | {"kubernetes.io/hostname": name}}
    plane.create(NODES, {"metadata": metadata, "spec": spec, "status": {"capacity": CAPACITY}})


def _resize_pool(plane, name, replicas):
    path = f"{INFRA}/fakemachinepools/{name}"
    spec = plane.request("GET", path)["spec"]
    ids = spec.get("providerIDList", [])
    if len(ids) == replicas:
        return
    for _ in range(replicas - len(ids)):
        metadata = {"generateName": f"{name}-", "labels": IN_CLUSTER | {POOL_NAME: name}}
        created = _create(plane, "FakeMachine", metadata, **spec["template"])
        ids.append(f"fake://{created['metadata']['name']}")
    for key, machine in by_name(plane, f"{CORE}/machines").items():
        is_marked = "cluster.x-k8s.io/delete-machine" in machine["metadata"].get("annotations", {})
        if is_marked and machine["spec"]["providerID"] in ids and len(ids) > replicas:
            ids.remove(machine["spec"]["providerID"])
            plane.request("DELETE", f"{CORE}/machines/{key}")
    merge(plane, path, {"spec": {"providerIDList": ids}, "status": {"replicas": len(ids)}})
