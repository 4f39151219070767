"""A gang with claims on an API server that is slow and throttles: `gang run` beside kube-scheduler.

The method is in docs/development/benchmarks.md, under "A throttling API server".
"""

import json
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import Any

import msgspec

from bench.figure import Figure
from bench.size import sized
from springtide.edge import cluster as api
from springtide.model.gang import GANG_SCHEDULER
from tests.e2e.support.bulk import NODE_GRACE_S, admin_cluster, create_all, send_all
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, all_programs, control_plane
from tests.e2e.support.guide_peak import CLAIMS, DRA
from tests.e2e.support.intercepting_proxy import InterceptingProxy, Throttling, intercepting_proxy
from tests.e2e.support.npu_cluster import PODS, NpuCluster
from tests.e2e.support.volcano_cluster import BATCH_JOBS
from tests.support.builders import dra_manifests as dra
from tests.support.harness.polling import eventually

RANKS = sized(256, tiny=8)
ROUNDS = sized(3, tiny=1)
THROTTLED_ONE_IN = 100
DELAY_S = 0.01
TIMEOUT_S = 180
SETTLE_S = 3
KUBE_SCHEDULER = "default-scheduler"
GATES = "--feature-gates=GenericWorkload=true"
POD_GROUPS = "/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups"


class PodTimes:
    """When a watch first showed the pods of each app as created, bound and deleted."""

    def __init__(self) -> None:
        self._times: dict[tuple[str, str], dict[str, float]] = defaultdict(dict)

    async def note(self, event: object) -> None:
        if not isinstance(event, api.Added | api.Updated):
            return
        metadata, states = event.record["metadata"], ["created"]
        if "nodeName" in event.record["spec"]:
            states.append("bound")
        if "deletionTimestamp" in metadata:
            states.append("deleted")
        for state in states:
            self._times[metadata["labels"]["app"], state].setdefault(event.uid, time.monotonic())

    def wait(self, app: str, state: str, count: int) -> list[float]:
        """Return the times of the first `count` pods."""
        times = self._times[app, state]
        eventually(lambda: len(times), lambda seen: seen >= count, timeout_s=TIMEOUT_S)
        return list(times.values())[:count]


def measure() -> Iterator[Figure]:
    programs = all_programs()
    if programs is None:
        sys.exit(f"gang_throttled: {MISSING}.")
    options = PlaneOptions(
        has_controllers=True,
        grace_s=NODE_GRACE_S,
        users={"extender": 'extender-token,gang,6,"system:masters"'},
        api_flags=[GATES, "--runtime-config=scheduling.k8s.io/v1beta1=true"],
        controller_flags=[GATES],
        scheduler_flags=[GATES],
    )
    with (
        tempfile.TemporaryDirectory() as folder,
        control_plane(programs, Path(folder), options) as plane,
        intercepting_proxy(plane) as proxy,
        admin_cluster(plane) as (admin, loop),
    ):
        cluster, times = _cluster(plane, proxy), PodTimes()
        loop.start(admin.follow(api.TypedResource(api.PODS, msgspec.json.decode), times.note))
        kube, ours, evictions = [], [], []
        for number in range(ROUNDS):
            plane.start("kube-scheduler")
            with _trial(plane, proxy, "kube-scheduler"):
                kube.append(_bind(plane, times, f"kube-{number}", KUBE_SCHEDULER))
            cluster.start("gang", "run", "--leader-elect=false", kubeconfig=proxy.kubeconfig)
            eventually(lambda: cluster.metric("gang", "cycle_duration_seconds_count"), bool)
            with _trial(plane, proxy, "gang"):
                ours.append(_bind(plane, times, f"ours-{number}", GANG_SCHEDULER))
                evictions.append(_evict(plane, times, f"ours-{number}"))
    note = f"{RANKS} ranks; {_seconds(ours)} against {_seconds(kube)} for kube-scheduler"
    yield Figure("binding vs kube-scheduler", median(ours) / median(kube), "times", note)
    spans, waits = zip(*evictions, strict=True)
    note = f"{_seconds(spans)}; the last came {_seconds(waits)} after the preemptor's creation"
    yield Figure("first to last deletion", max(spans), "s", note)


def _cluster(plane: ControlPlane, proxy: InterceptingProxy) -> NpuCluster:
    """Create a node with eight GPUs for each rank, and point kube-scheduler at the proxy."""
    plane.stop("kube-scheduler")
    path = plane.layout.file("scheduler.json")
    path.write_text(path.read_text().replace(plane.url, f"https://127.0.0.1:{proxy.port}"))
    cluster = NpuCluster(plane, nodes=0)
    cluster.config.write_text(
        "configurations: [{name: init-params, arguments: {pod-group-timeout: 0s}}]"
    )
    room = {"cpu": "96", "memory": "1Ti", "pods": "110"}
    ready = [{"type": "Ready", "status": "True"}]
    nodes, slices = [], []
    for index in range(RANKS):
        name = f"gpu-{index}"
        status = {"capacity": room, "allocatable": room, "conditions": ready}
        nodes.append({"metadata": {"name": name}, "status": status})
        slices.append(dra.resource_slice(name, [dra.gpu(name, card) for card in range(8)]))
    create_all(plane, "/api/v1/nodes", nodes)
    create_all(plane, f"{DRA}/resourceslices", slices)
    plane.create(f"{DRA}/deviceclasses", dra.device_class())
    plane.create(f"{DRA}/namespaces/default/resourceclaimtemplates", dra.claim_template("own", 8))
    eventually(
        lambda: json.dumps(plane.request("GET", "/api/v1/nodes")),
        lambda text: "NoSchedule" not in text,
        timeout_s=TIMEOUT_S,
    )
    return cluster


@contextmanager
def _trial(plane: ControlPlane, proxy: InterceptingProxy, process: str) -> Iterator[None]:
    """Throttle a scheduler that has started; afterwards stop it and empty the cluster."""
    time.sleep(SETTLE_S)
    proxy.throttling = Throttling(period=THROTTLED_ONE_IN, delay_s=DELAY_S)
    yield
    proxy.throttling = None
    plane.stop(process)
    plane.request("DELETE", BATCH_JOBS, {"propagationPolicy": "Background"})

    def delete_rest() -> list[Any]:
        pods = plane.request("DELETE", PODS, {"gracePeriodSeconds": 0})["items"]
        return pods or plane.request("DELETE", CLAIMS)["items"]

    eventually(delete_rest, lambda items: not items, timeout_s=TIMEOUT_S)


def _pod(app: str, scheduler: str, priority: str) -> dict[str, Any]:
    resources = {"limits": {"cpu": "1"}, "claims": [{"name": "own"}]}
    spec = {
        "schedulerName": scheduler,
        "priorityClassName": priority,
        "restartPolicy": "Never",
        "resourceClaims": [{"name": "own", "resourceClaimTemplateName": "own"}],
        "containers": [{"name": "main", "image": "train:1", "resources": resources}],
    }
    return {"metadata": {"labels": {"app": app}}, "spec": spec}


def _bind(plane: ControlPlane, times: PodTimes, name: str, scheduler: str) -> float:
    """Create an Indexed Job, and return the time from its last pod's creation to its last bind."""
    pod = _pod(name, scheduler, "training")
    if scheduler == KUBE_SCHEDULER:
        pod["spec"]["schedulingGroup"] = {"podGroupName": name}
        group = {"schedulingPolicy": {"gang": {"minCount": RANKS}}, "priorityClassName": "training"}
        plane.create(POD_GROUPS, {"metadata": {"name": name}, "spec": group})
    spec = {
        "completionMode": "Indexed",
        "completions": RANKS,
        "parallelism": RANKS,
        "template": pod,
    }
    plane.create(BATCH_JOBS, {"metadata": {"name": name}, "spec": spec})
    return times.wait(name, "bound", RANKS)[-1] - times.wait(name, "created", RANKS)[-1]


def _evict(plane: ControlPlane, times: PodTimes, name: str) -> tuple[float, float]:
    """Preempt a Job. Return the time to its last deletion: from its first, and from the preemptor."""
    updates = []
    for pod in plane.request("GET", PODS)["items"]:
        del pod["metadata"]["resourceVersion"]
        pod["status"]["phase"] = "Running"
        updates.append((f"{PODS}/{pod['metadata']['name']}/status", pod))
    send_all(plane, "PUT", updates)
    time.sleep(SETTLE_S)
    preemptor = _pod("chat", GANG_SCHEDULER, "inference")
    preemptor["metadata"]["name"] = "chat"
    created_s = time.monotonic()
    plane.create(PODS, preemptor)
    deleted = times.wait(name, "deleted", RANKS)
    return deleted[-1] - deleted[0], deleted[-1] - created_s


def _seconds(values: Sequence[float]) -> str:
    return f"{', '.join(f'{value:.1f}' for value in values)} s"
