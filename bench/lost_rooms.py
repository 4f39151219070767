"""How soon pods come and go on a real kubelet, and the rooms that a scale-down loses.

The workloads run side by side, because each spends its minutes waiting.
"""

import enum
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import yaml

from bench.figure import Figure
from tests.e2e.support.kubelet.sandbox import PROGRAMS
from tests.e2e.support.serving.room_clients import Room
from tests.e2e.support.serving.rooms import (
    PORT,
    STEP_S,
    RoomsWorkload,
    end_rooms,
    mount_from_node,
    rooms_cluster,
    rooms_skip_reason,
)
from tests.support.harness.polling import eventually
from tests.support.harness.rollout_guide import STATE_GUIDE, commands

PODS_AT_START, PODS_AT_END = 3, 2
ROOMS_PER_POD = 9
WINDOW_S = 60
"""The guide's scale-down window. The plain workloads are scaled by hand after the same time."""
SETTLE_S = 45
"""Lets the leader see the Service and the full load, so that its window starts with the fall."""
DEFAULT_GRACE_S = 30
POLL_S = 0.5


class Contender(enum.Enum):
    WAITS = "waiting hook"
    MOVES = "move on SIGTERM"
    OURS = "Springtide"


class Case(NamedTuple):
    """`ends_s` is when a pod's rooms end, from the fall of the load. Its others outlast the run."""

    name: str
    pods: int
    ends_s: tuple[int, ...]
    grace_s: int = 300
    move_s: int = 0
    contenders: tuple[Contender, ...] = tuple(Contender)


CASES = (
    Case("3 to 2", pods=3, ends_s=(0, 0, 0, 0, 0, 150, 240)),
    Case("6 to 2", pods=6, ends_s=(0, 0, 0, 0, 0, 0, 150)),
    # The server moves one room at a time, so four rooms take 120 s.
    Case(
        "slow move",
        pods=3,
        ends_s=(0, 0, 0, 0, 0),
        grace_s=90,
        move_s=30,
        contenders=(Contender.MOVES, Contender.OURS),
    ),
)


def measure() -> Iterator[Figure]:
    if reason := rooms_skip_reason(has_prometheus=False):
        sys.exit(f"lost_rooms: {reason}")
    with (
        tempfile.TemporaryDirectory() as folder,
        rooms_cluster(Path(folder), has_prometheus=False) as cluster,
    ):
        trials = []
        for index, case in enumerate(CASES):
            for contender in case.contenders:
                name = f"{contender.name.lower()}{index}"
                workload = RoomsWorkload(cluster, Path(tempfile.mkdtemp(dir=folder)), name)
                _start(workload, case, contender)
                trials.append((workload, case, contender))
        with ThreadPoolExecutor(len(trials)) as pool:
            runs = [pool.submit(_run, *trial) for trial in trials]
        for run in runs:
            yield from run.result()


def _start(workload: RoomsWorkload, case: Case, contender: Contender) -> None:
    workload.run("kubectl apply -f service.yaml")
    workload.route_service()
    file = workload.shell.folder / "statefulset.yaml"
    body = yaml.safe_load(file.read_text())
    pod = body["spec"]["template"]["spec"]
    (server,) = pod["containers"]
    server["env"].append({"name": "MOVE_DELAY", "value": f"{case.move_s}s"})
    if contender is Contender.OURS:
        file.write_text(yaml.safe_dump(body))
        inject, _ = commands(STATE_GUIDE.read_text("utf-8"), "1. Add the sidecar")
        # The default grace period of 15 minutes would save a slow move by itself.
        drain_s = case.grace_s - DEFAULT_GRACE_S
        workload.run(inject.replace(" | ", f" --drain-timeout {drain_s}s | "))
        _scale(workload, PODS_AT_START)
        return

    body["spec"]["replicas"] = PODS_AT_START
    script = "sleep 5"
    if contender is Contender.WAITS:
        del server["env"]
        has_rooms = f"wget -qO- http://127.0.0.1:{PORT}/metrics | grep -q '^rooms [1-9]'"
        script += f"; while {has_rooms}; do sleep 1; done"
    busybox = f"{PROGRAMS}/busybox"
    mount_from_node(pod, server, busybox)
    server["lifecycle"] = {"preStop": {"exec": {"command": [busybox, "sh", "-c", script]}}}
    pod["terminationGracePeriodSeconds"] = case.grace_s
    workload.apply(body)


def _run(workload: RoomsWorkload, case: Case, contender: Contender) -> list[Figure]:
    figures = []
    by_hand = contender is not Contender.OURS
    rooms = {
        pod: workload.open_rooms(pod, ROOMS_PER_POD)
        for pod in workload.wait_for_pods(PODS_AT_START)
    }
    graces_s = {pod["spec"]["terminationGracePeriodSeconds"] for pod in workload.pods().values()}
    assert graces_s == {case.grace_s}, graces_s
    if by_hand:
        _scale(workload, case.pods)
    else:
        workload.follow(STATE_GUIDE, "2. Change the Service")
        if case.pods > PODS_AT_START:
            time.sleep(SETTLE_S)
            figures.append(_scale_up(workload, case.pods))
    for pod in workload.wait_for_pods(case.pods) - rooms.keys():
        rooms[pod] = workload.open_rooms(pod, ROOMS_PER_POD)
    time.sleep(SETTLE_S)
    assert len(workload.pods()) == case.pods

    ends_s = {}
    for of_pod in rooms.values():
        ends_s.update(zip(of_pod, case.ends_s, strict=False))
    gone_s = _scale_down(workload, ends_s, by_hand=by_hand)

    end_rooms(workload.rooms)
    at_risk = (case.pods - PODS_AT_END) * (ROOMS_PER_POD - case.ends_s.count(0))
    moved = sum(room.moves > 0 for room in workload.rooms)
    label = f"{case.name}, {contender.value}"
    note = f"of {at_risk} on departing pods; {moved} moved"
    figures.append(Figure(f"lost, {label}", len(workload.losses()), "rooms", note))
    figures.append(Figure(f"pods gone, {label}", gone_s, "s", "from the fall of the load"))
    return figures


def _scale_up(workload: RoomsWorkload, pods: int) -> Figure:
    """Raise the load until this many pods serve."""
    start_s = time.monotonic()
    peak = workload.open_rooms(f"{workload.name}-0", (pods - PODS_AT_START) * ROOMS_PER_POD)
    eventually(lambda: len(workload.pods()), lambda count: count == pods, timeout_s=STEP_S)
    created_s = time.monotonic() - start_s
    workload.wait_for_pods(pods)
    note = f"from the rise of the load; they serve after {time.monotonic() - start_s:.0f} s"
    end_rooms(peak)
    return Figure(f"pods created, {PODS_AT_START} to {pods}, Springtide", created_s, "s", note)


def _scale_down(workload: RoomsWorkload, ends_s: dict[Room, int], *, by_hand: bool) -> float:
    """End each room at its time, and return the seconds until the last surplus pod is gone."""
    start_s = time.monotonic()
    must_scale = by_hand
    while len(workload.pods()) > PODS_AT_END:
        elapsed_s = time.monotonic() - start_s
        assert elapsed_s < STEP_S, f"{workload.name}: a surplus pod stays"
        for room, end_s in ends_s.items():
            room.should_end = elapsed_s >= end_s
        if must_scale and elapsed_s >= WINDOW_S:
            _scale(workload, PODS_AT_END)
            must_scale = False
        time.sleep(POLL_S)
    return time.monotonic() - start_s


def _scale(workload: RoomsWorkload, pods: int) -> None:
    workload.kubectl("scale", "statefulset", workload.name, f"--replicas={pods}")
