"""The cluster of the benchmark `wait`: that of `kubectl_dump`, on a real API server."""

from uuid import uuid4

from bench import clusters, kubectl_dump
from bench.stored_cluster import write_to_etcd
from springtide.wire.k8s.api_resources import RESOURCES
from tests.e2e.support.bulk import send_all
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.support.harness.polling import eventually

NAMESPACE, POD = "team-0", "too-large"
PODS_PER_NODE = 10
_RESOURCES = {resource.kind: resource for resource in RESOURCES if resource.kind != "ConfigMap"}
_SERVER_FIELDS = ("creationTimestamp", "managedFields", "resourceVersion", "uid")


def populate(plane: ControlPlane, nodes: int) -> None:
    """Create the objects of `kubectl_dump` that a report reads, and a pod that fits no node."""
    pending = clusters.pod(0, clusters.shapes(1)[0] | {"gpumem": 100_000}, placed=None)
    pending["metadata"] |= {"name": POD, "namespace": NAMESPACE}
    items = [*kubectl_dump.dump(nodes=nodes, pods=PODS_PER_NODE * nodes - 1)["items"], pending]
    by_kind: dict[str, list[Object]] = {}
    for item in items:
        is_builtin = item["metadata"]["name"] in {"default", kubectl_dump.SYSTEM}
        if item["kind"] in _RESOURCES and not is_builtin:
            by_kind.setdefault(item["kind"], []).append(_as_submitted(item))
    pods = by_kind.pop("Pod")
    for objects in by_kind.values():
        send_all(plane, "POST", [(_collection(item), item) for item in objects])
    _create_pods(plane, pods)


def _create_pods(plane: ControlPlane, pods: list[Object]) -> None:
    """Submit one pod of each workload and phase, and write its replicas to etcd.

    That takes a tenth of the time. The server lists pods from its cache either way.
    """
    stored: dict[tuple[str, str], Object] = {}
    replicas = {}
    for pod in pods:
        metadata = pod["metadata"]
        shape = metadata["labels"]["app"], pod["status"]["phase"]
        if shape not in stored or metadata["name"] == POD:
            plane.create(_collection(pod), pod)
            # The server discards the status of a new pod.
            stored[shape] = plane.request(
                "PUT", f"{_collection(pod)}/{metadata['name']}/status", pod
            )
            continue
        model = stored[shape]
        replica = model | {
            "metadata": model["metadata"] | metadata | {"uid": str(uuid4())},
            "spec": model["spec"] | {"nodeName": pod["spec"].get("nodeName")},
        }
        replicas[f"/registry/pods/{metadata['namespace']}/{metadata['name']}"] = replica
    write_to_etcd(plane.layout.etcd_url, replicas)
    eventually(
        lambda: plane.request("GET", "/api/v1/pods?limit=1")["metadata"],
        lambda listed: listed.get("remainingItemCount") == len(pods) - 1,
    )


def _as_submitted(item: Object) -> Object:
    for name in _SERVER_FIELDS:
        item["metadata"].pop(name, None)
    item.get("status", {}).pop("qosClass", None)
    spec = item["spec"].get("template", item)["spec"] if "spec" in item else {}
    if "volumes" in spec:
        # A claim replaces the empty directory of the same name.
        spec["volumes"] = spec["volumes"][-1:]
    return item


def _collection(item: Object) -> str:
    return _RESOURCES[item["kind"]].path("v1", item["metadata"].get("namespace", ""))
