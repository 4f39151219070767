"""Runs the phases of a seed on a control plane of their own, and records what the watches report."""

import json
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from itertools import groupby
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Thread

import pytest
import yaml

from tests.e2e.support.autoscaler.addons import addon, install_crds, start_kwok
from tests.e2e.support.autoscaler.churn.bookings import ENDLESS_LABEL, kueue_objects
from tests.e2e.support.autoscaler.churn.history import (
    BOOKING_KINDS,
    KINDS,
    Cluster,
    Event,
    in_commit_order,
    node_of,
    phase_end,
    scale_up,
)
from tests.e2e.support.autoscaler.churn.workload import (
    GPU_LABEL,
    GPU_MODEL,
    GROUP,
    MAX_SIZE,
    TEMPLATES,
    Phase,
    group_entries,
)
from tests.e2e.support.autoscaler.cluster_autoscaler import (
    register_nodes_like_a_kubelet,
    start_cluster_autoscaler,
)
from tests.e2e.support.autoscaler.sandbox import Sandbox
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, all_programs, control_plane
from tests.e2e.support.kueue import collection, start_kueue
from tests.support.builders.node_groups import node_groups
from tests.support.harness.polling import eventually
from tools.verification.api import Client, Object, name_of, path_of

TIMERS = (
    "--scan-interval=500ms",
    "--scale-down-unneeded-time=2s",
    "--scale-down-delay-after-add=2s",
    "--scale-down-delay-after-failure=2s",
    "--unremovable-node-recheck-timeout=1s",
    "--node-delete-delay-after-taint=500ms",
    "--max-node-startup-time=20s",
    "--initial-node-group-backoff-duration=5s",
    "--max-node-group-backoff-duration=10s",
)
BOOKING_FLAGS = ("--enable-provisioning-requests=true", "--capacity-buffer-controller-enabled=true")
WORKLOAD_KINDS = ("Deployment", "Job", "CapacityBuffer")
STAGE_DELAYS_S = {"node-initialize": 2, "pod-complete": 5}
"""The time that a node takes to become ready, and that the pod of a Job runs."""
QUIET_S = 3.5
"""Longer than the timers that may pass before a node is tainted."""
PHASE_TIMEOUT_S = 90
POLL_S = 0.1


def start_springtide(plane: ControlPlane, *flags: str) -> None:
    _start(Sandbox(plane), *flags)


def _start(sandbox: Sandbox, *flags: str) -> None:
    path = sandbox.write("groups.yaml", node_groups(*group_entries()))
    sandbox.start_autoscaler("--cloud-provider=kwok", f"--filename={path}", *TIMERS, *flags)


def start_peer(plane: ControlPlane, *flags: str) -> None:
    """Start Cluster Autoscaler with the same groups and timers."""
    gpus = {"gpuLabelKey": GPU_LABEL, "availableGPUTypes": {GPU_MODEL: {}}}
    start_cluster_autoscaler(
        plane, TEMPLATES.values(), *TIMERS, *flags, label=GROUP, max_size=MAX_SIZE, gpuConfig=gpus
    )


def run(
    phases: Iterable[Phase],
    folder: Path,
    start: Callable[[ControlPlane], None],
    *,
    is_timed: bool = False,
) -> list[Event]:
    """Return the history, and leave it in `folder` next to the logs.

    A phase lasts until the cluster has settled, or for its duration if `is_timed`.
    """
    with _kwok_plane(folder) as plane, closing(_client(plane)) as client:
        driver = _Driver(client, KINDS)
        start(plane)
        for phase in phases:
            driver.run(phase, is_timed=is_timed)
    return driver.save(folder)


def run_with_kueue(phases: Iterable[Phase], folder: Path) -> list[Event]:
    """Like `run`, with requests and buffers.

    The kwok provider reads its faults at the start, so the autoscaler is killed when they change.
    """
    with _kwok_plane(folder) as plane, closing(_client(plane)) as client:
        start_kueue(plane, with_provisioning=True, is_lean=True)
        install_crds(plane, [crd for crd in addon("karpenter")[1] if "buffers" in crd.name])
        for item in kueue_objects():
            plane.create(collection(item), item)
        driver, sandbox = _Driver(client, (*KINDS, *BOOKING_KINDS)), Sandbox(plane)
        for group, span in groupby(phases, lambda phase: phase.failing_group):
            faults = {"groups": {group: {"outOfStock": True}} if group else {}}
            _start(sandbox, f"--cloud-config={sandbox.write('kwok.yaml', faults)}", *BOOKING_FLAGS)
            for phase in span:
                driver.run(phase)
            sandbox.kill_autoscaler()
    return driver.save(folder)


class _Inbox(SimpleQueue):
    def put(self, event: Object) -> None:
        super().put(Event(time.monotonic(), event["type"], event["object"]))


class _Driver:
    """Changes the workload and follows the cluster."""

    def __init__(self, client: Client, kinds: Iterable[str]) -> None:
        self.cluster = Cluster()
        self.events: list[Event] = []
        self._client = client
        self._workloads: list[Object] = []
        self._changed_s = 0.0
        self._inbox = _Inbox()
        self._watches = [
            Thread(target=client.watch, args=(kind, self._inbox), daemon=True) for kind in kinds
        ]
        for watch in self._watches:
            watch.start()

    def run(self, phase: Phase, *, is_timed: bool = False) -> None:
        started_s = time.monotonic()
        self.apply(phase)
        if is_timed:
            self.wait_until(lambda: False, started_s + phase.duration_s - time.monotonic())
        if phase.deletes_workloads:
            self.wait_until(lambda: not self.cluster.nodes)
        if not is_timed:
            self.wait_until(self.is_settled)
        version = max(event.version for event in self.events)
        self.events.append(phase_end(phase, time.monotonic(), version))

    def save(self, folder: Path) -> list[Event]:
        history = in_commit_order(self.events)
        (folder / "history.jsonl").write_text("".join(f"{json.dumps(item)}\n" for item in history))
        return history

    def apply(self, phase: Phase) -> None:
        objects = list(phase.objects)
        for difference in phase.differences:
            self.wait_until(lambda app=difference.app: bool(self._node_of(app)))
            node = self._node_of(difference.app)
            assert node, f"{difference.app} does not run"
            self._client.patch(node, difference.node_patch(name_of(node)))
            objects += difference.objects(name_of(node))
        workloads = [item for item in objects if item["kind"] in WORKLOAD_KINDS]
        for item in objects:
            if item not in workloads:
                self._client.create(item)
            if item["kind"] == "PersistentVolumeClaim":
                self._wait_until_bound(item)
        for item in workloads:
            self._client.create(item)
        self._workloads += workloads
        for item, replicas in phase.replicas:
            self._client.patch(item, {"spec": {"replicas": replicas}})
        for item in self._workloads if phase.deletes_workloads else ():
            self._client.delete(item)
        self._changed_s = time.monotonic()

    def wait_until(self, condition: Callable[[], bool], timeout_s: float = PHASE_TIMEOUT_S) -> None:
        """Return at the timeout too. What has not happened by then is for the checker to report."""
        deadline_s = time.monotonic() + timeout_s
        while time.monotonic() < deadline_s:
            assert all(watch.is_alive() for watch in self._watches), "a watch has ended"
            try:
                event = self._inbox.get(timeout=POLL_S)
            except Empty:
                if condition():
                    return
            else:
                assert event.type != "ERROR", event.object
                if event.is_a("Node", "ADDED"):  # kwok's providers create a node at once.
                    group = event.object["metadata"]["labels"][GROUP]
                    self.events.append(scale_up(group, event.time_s, event.version))
                self.events.append(event)
                self.cluster.apply(event)
                self._changed_s = max(self._changed_s, event.time_s)

    def is_settled(self) -> bool:
        return time.monotonic() > self._changed_s + QUIET_S and self.cluster.is_settled()

    def _node_of(self, app: str) -> Object | None:
        pods = [pod for pod in self.cluster.pods.values() if name_of(pod).startswith(f"{app}-")]
        return self.cluster.nodes.get(node_of(pods[0])) if pods else None

    def _wait_until_bound(self, claim: Object) -> None:
        eventually(
            lambda: self._client.request("GET", path_of(claim))["status"]["phase"],
            lambda phase: phase == "Bound",
        )


def _client(plane: ControlPlane) -> Client:
    return Client(plane.url, plane.trust, "admin-token")


@contextmanager
def _kwok_plane(folder: Path) -> Iterator[ControlPlane]:
    programs = all_programs() or pytest.skip(MISSING)
    stages = []
    for source in addon("kwok")[1]:
        stage = yaml.safe_load(source.read_text())
        if delay_s := STAGE_DELAYS_S.get(name_of(stage)):
            stage["spec"]["delay"] = {"durationMilliseconds": 1000 * delay_s}
        if name_of(stage) == "pod-complete":
            endless = {"key": f'.metadata.labels["{ENDLESS_LABEL}"]', "operator": "DoesNotExist"}
            stage["spec"]["selector"]["matchExpressions"].append(endless)
        stages.append(folder / source.name)
        stages[-1].write_text(json.dumps(stage))
    with control_plane(programs, folder, PlaneOptions(has_controllers=True)) as plane:
        start_kwok(plane, stages)
        register_nodes_like_a_kubelet(plane)
        yield plane
