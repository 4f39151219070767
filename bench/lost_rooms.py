"""Rooms lost in a scale-down on a real kubelet, and the time until the pod is gone.

The three workloads run side by side, because each spends its minutes waiting.
"""

import json
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

from bench.figure import Figure
from tests.e2e.support.kubelet.sandbox import PROGRAMS
from tests.e2e.support.serving.rooms import (
    PORT,
    STEP_S,
    RoomsWorkload,
    end_rooms,
    mount_from_node,
    rooms_cluster,
    rooms_skip_reason,
)
from tests.support.harness.rollout_guide import commands, guide

PODS = 3
ROOMS_PER_POD = 9
ENDS_S = (0, 0, 0, 0, 0, 150, 240)
"""When a pod's rooms end, from the fall of the load. The others outlast the run."""
WINDOW_S = 60
"""The guide's scale-down window. The plain workloads are scaled by hand after the same time."""
GRACE_S = 300
SETTLE_S = 30
"""Lets the leader see the full load. A window that began earlier would give it a head start."""
POLL_S = 1


def measure() -> Iterator[Figure]:
    if reason := rooms_skip_reason():
        sys.exit(f"lost_rooms: {reason}")
    with tempfile.TemporaryDirectory() as folder, rooms_cluster(Path(folder)) as cluster:
        waits, moves, chat = (
            RoomsWorkload(cluster, Path(tempfile.mkdtemp(dir=folder)), name)
            for name in ("waits", "moves", "chat")
        )
        _start_plain(waits, moves_rooms=False)
        _start_plain(moves, moves_rooms=True)
        _start_with_sidecar(chat)
        with ThreadPoolExecutor() as pool:
            runs = [
                pool.submit(_scale_down, waits, "waiting hook", by_hand=True),
                pool.submit(_scale_down, moves, "move on SIGTERM", by_hand=True),
                pool.submit(_scale_down, chat, "Springtide", by_hand=False),
            ]
        for run in runs:
            yield from run.result()


def _start_with_sidecar(workload: RoomsWorkload) -> None:
    """Go straight to the guide's last step, since the workload has no rooms yet."""
    patch_service, activate, _, await_rollout = commands(guide(), "Step 2")
    (inject,) = commands(guide(), "Step 4")
    for command in (activate, "kubectl apply -f service.yaml", patch_service, inject):
        workload.run(command)
    workload.run(await_rollout)


def _start_plain(workload: RoomsWorkload, *, moves_rooms: bool) -> None:
    body = yaml.safe_load((workload.shell.folder / "statefulset.yaml").read_text())
    pod = body["spec"]["template"]["spec"]
    (server,) = pod["containers"]
    script = "sleep 5"
    if not moves_rooms:
        del server["env"]
        has_rooms = f"wget -qO- http://127.0.0.1:{PORT}/metrics | grep -q '^rooms [1-9]'"
        script += f"; while {has_rooms}; do sleep 1; done"
    busybox = f"{PROGRAMS}/busybox"
    mount_from_node(pod, server, busybox)
    server["lifecycle"] = {"preStop": {"exec": {"command": [busybox, "sh", "-c", script]}}}
    pod["terminationGracePeriodSeconds"] = GRACE_S
    workload.run("kubectl apply -f service.yaml")
    workload.apply(body)


def _set_minimum(workload: RoomsWorkload, pods: int) -> None:
    patch = json.dumps({"spec": {"minReplicas": pods}})
    workload.kubectl("patch", "hpa", workload.name, "--patch", patch)


def _scale_down(workload: RoomsWorkload, label: str, *, by_hand: bool) -> list[Figure]:
    workload.route_service()
    if by_hand:
        workload.kubectl("scale", "statefulset", workload.name, f"--replicas={PODS}")
    else:
        # The HPA would remove a pod that has no rooms yet.
        _set_minimum(workload, PODS)
    ends_s = {}
    for pod in workload.wait_for_pods(PODS):
        rooms = workload.open_rooms(pod, ROOMS_PER_POD)
        ends_s.update(zip(rooms, ENDS_S, strict=False))
    time.sleep(SETTLE_S)
    if not by_hand:
        _set_minimum(workload, PODS - 1)

    start_s = time.monotonic()
    must_scale = by_hand
    while len(workload.pods()) >= PODS:
        elapsed_s = time.monotonic() - start_s
        assert elapsed_s < STEP_S, f"{label}: the surplus pod stays"
        for room, end_s in ends_s.items():
            room.should_end = elapsed_s >= end_s
        if must_scale and elapsed_s >= WINDOW_S:
            workload.kubectl("scale", "statefulset", workload.name, f"--replicas={PODS - 1}")
            must_scale = False
        time.sleep(POLL_S)
    gone_s = time.monotonic() - start_s

    end_rooms(workload.rooms)
    moved = sum(room.moves > 0 for room in workload.rooms)
    note = f"of {ROOMS_PER_POD - ENDS_S.count(0)} on the departing pod; {moved} moved"
    return [
        Figure(f"lost, {label}", len(workload.losses()), "rooms", note),
        Figure(f"pod gone, {label}", gone_s, "s", "from the fall of the load"),
    ]
