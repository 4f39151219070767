"""The wall time of `springtide why POD` on a real API server, against kubectl and a plain download.

The pod fits no node, so the answer includes the search for a remedy. Each node has ten pods. On 20
nodes, the command alternates seven times with `kubectl describe pod`. On 1,000 nodes, it alternates
three times with a download of all nodes and pods, without pages or compression, which is the
fastest way on loopback. Each figure compares the best runs.
"""

import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPSConnection
from pathlib import Path
from urllib.request import urlopen
from uuid import uuid4

from msgspec.json import encode

from bench import clusters, kubectl_dump
from bench.baseline import executables
from bench.figure import Figure, wall_s
from springtide.wire.k8s.api_resources import RESOURCES
from tests.e2e.support.bulk import send_all
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import MISSING, ControlPlane, assets, control_plane
from tests.support.harness.polling import eventually
from tools.kubectl import find_kubectl

NAMESPACE, POD = "team-0", "too-large"
PODS_PER_NODE = 10
_RESOURCES = {resource.kind: resource for resource in RESOURCES if resource.kind != "ConfigMap"}
_PUTS_PER_TRANSACTION = 100
_SERVER_FIELDS = ("creationTimestamp", "managedFields", "resourceVersion", "uid")


def measure() -> Iterator[Figure]:
    programs, kubectl = assets(), find_kubectl()
    if programs is None or kubectl is None:
        sys.exit(
            f"live_reports: {MISSING if kubectl else 'There is no kubectl: run `make kubectl`'}."
        )
    with _cluster(programs, nodes=20) as plane:
        describe = partial(_run, [str(kubectl), "describe", "pod", POD], plane, status=0)
        yield from _compare("20 nodes", plane, "kubectl describe", describe, repeat=7)
    with _cluster(programs, nodes=1000) as plane:
        yield from _compare("1,000 nodes", plane, "download", partial(_download, plane), repeat=3)


def _compare(
    size: str, plane: ControlPlane, peer: str, call: Callable[[], None], *, repeat: int
) -> Iterator[Figure]:
    calls: Mapping[str, Callable[[], None]] = {peer: call} | {
        label: partial(_run, [program, "why", POD], plane, status=1)
        for label, program in executables().items()
    }
    rounds = [{label: wall_s(call) for label, call in calls.items()} for _ in range(repeat)]
    best_s = {label: min(times[label] for times in rounds) for label in calls}
    own_s = best_s.pop("current")
    for label, other_s in best_s.items():
        note = f"{own_s:.2f} s against {other_s:.2f} s"
        yield Figure(f"{size} vs {label}", own_s / other_s, "times", note)


def _run(command: list[str], plane: ControlPlane, *, status: int) -> None:
    # kubectl would keep its discovery cache in the user's home.
    environment = {"KUBECONFIG": plane.kubeconfig("admin"), "HOME": str(plane.layout.folder)}
    result = subprocess.run(
        [*command, "-n", NAMESPACE],
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == status, result.stderr
    assert POD in result.stdout, result.stderr


def _download(plane: ControlPlane) -> None:
    """Receive all nodes and pods in the fastest way on loopback: unpaginated and uncompressed."""
    address = ("127.0.0.1", plane.layout.ports.api)
    with closing(HTTPSConnection(*address, context=plane.trust)) as connection:
        for path in ("/api/v1/nodes", "/api/v1/pods"):
            connection.request("GET", path, headers={"Authorization": "Bearer admin-token"})
            response = connection.getresponse()
            assert response.status == 200
            response.read()


@contextmanager
def _cluster(programs: Path, *, nodes: int) -> Iterator[ControlPlane]:
    with tempfile.TemporaryDirectory() as folder, control_plane(programs, Path(folder)) as plane:
        populate(plane, nodes)
        yield plane


def populate(plane: ControlPlane, nodes: int) -> None:
    """Create the objects of `kubectl_dump` that a report reads, and the pod to explain."""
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
    puts = []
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
        key = f"/registry/pods/{metadata['namespace']}/{metadata['name']}"
        puts.append({"requestPut": {"key": key.encode(), "value": encode(replica)}})
    for start in range(0, len(puts), _PUTS_PER_TRANSACTION):
        body = encode({"success": puts[start : start + _PUTS_PER_TRANSACTION]})
        urlopen(f"{plane.layout.etcd_url}/v3/kv/txn", body, timeout=30).close()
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
