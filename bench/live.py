"""Filter latency and pod throughput of the extender's scheduler, without I/O.

Nodes have 8 cards and four pods each, as in the HAMi measurement. A filter call covers
classification, node and device selection, the reservation, annotations and the event. Each call
gets a different candidate list of newly allocated strings, as if decoded from JSON.
"""

import gc
import random
from collections.abc import Iterator, Sequence
from itertools import count
from time import process_time_ns

from msgspec.structs import replace

from bench.clusters import CARDS, registration
from bench.figure import Figure
from bench.placing import spec_of
from springtide.base.annotations import NODE_LOCK
from springtide.base.quantity import parse
from springtide.engine.extender import (
    CommandSucceeded,
    CreateBinding,
    DeviceScheduler,
    DeviceSchedulerSettings,
    PatchNode,
)
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.state.registry import PlacementPolicies, build_families

FAMILIES = build_families(None, PlacementPolicies())
NOW_S = 1_767_225_900.0
MEASURED = 2_000
CLASSES = 20
PEER_MS = {(1_000, 1_000): 65, (5_000, 500): 161, (5_000, 5_000): 338}
"""HAMi's filter latency by (nodes, candidates), including its patch to a fake client."""


def measure() -> Iterator[Figure]:
    for nodes, candidates in PEER_MS:
        yield from _decisions(nodes, candidates)
        gc.collect()
    fixture = SchedulerFixture(5_000)
    yield _rejection(fixture)
    yield _lifecycle(fixture)
    yield _rebuild(fixture)


class SchedulerFixture:
    """A scheduler with four pods per node, and a stream of new pods."""

    def __init__(self, nodes: int) -> None:
        self.live = DeviceScheduler(FAMILIES, DeviceSchedulerSettings(scheduler_name="ours"))
        self.nodes = [_node(index) for index in range(nodes)]
        self.names = [node.name for node in self.nodes]
        for node in self.nodes:
            self.live.update_node(node, now_s=NOW_S, version="1")
        self.specs = [spec_of(index) for index in range(CLASSES)]
        self.rng = random.Random(1)
        self._number = count()
        self.placed = [self._start_pod() for _ in range(4 * nodes)]

    def next(self) -> Pod:
        number = next(self._number)
        spec = self.rng.choice(self.specs)
        return Pod(namespace="default", name=f"pod-{number}", uid=f"uid-{number}", spec=spec)

    def candidate_names(self, candidates: int) -> list[str]:
        """Return candidate node names as newly allocated strings."""
        first = self.rng.randrange(len(self.names))
        names = (self.names[first:] + self.names[:first])[:candidates]
        return [("x" + name)[1:] for name in names]

    def _start_pod(self) -> Pod:
        pod = self.next()
        decision = self.live.filter(pod, self.candidate_names(50), now_s=NOW_S)
        assert decision.patch is not None
        annotations = {
            name: text for name, text in decision.patch.annotations.items() if text is not None
        }
        bound = replace(
            pod, node_name=decision.node or "", annotations=annotations, phase="Running"
        )
        self.live.update_pod(bound, now_s=NOW_S)
        return bound


def _decisions(nodes: int, candidates: int) -> Iterator[Figure]:
    fixture = SchedulerFixture(nodes)
    gc.freeze()  # As the extender does once its caches have synced.
    took = [_time_filter(fixture, candidates) for _ in range(MEASURED)][CLASSES * 10 :]
    gc.unfreeze()
    took.sort()
    median_ms, p99_ms = took[len(took) // 2] / 1e6, took[len(took) * 99 // 100] / 1e6
    peer = PEER_MS[nodes, candidates]
    label = f"{nodes:,} nodes, {candidates:,} candidates"
    note = f"p50; {peer / median_ms:,.0f} times faster than HAMi's stored figure, {peer} ms"
    yield Figure(label, median_ms, "ms", note)
    yield Figure(f"{label}, p99", p99_ms, "ms", "CPU time")


def _time_filter(fixture: SchedulerFixture, candidates: int) -> int:
    pod, names = fixture.next(), fixture.candidate_names(candidates)
    started = process_time_ns()
    decision = fixture.live.filter(pod, names, now_s=NOW_S)
    took = process_time_ns() - started
    assert decision.node is not None
    fixture.live.delete_pod(pod.uid, now_s=NOW_S)
    return took


def _rejection(fixture: SchedulerFixture) -> Figure:
    """Measure a filter call in which every node is rejected with a reason."""
    spec = replace(fixture.specs[0], containers=(_large(fixture.specs[0]),))
    took = []
    for _ in range(20):
        pod = replace(fixture.next(), spec=spec)
        names = fixture.candidate_names(5_000)
        started = process_time_ns()
        decision = fixture.live.filter(pod, names, now_s=NOW_S)
        took.append(process_time_ns() - started)
        assert len(decision.refusals) == len(names)
    return Figure("5,000 nodes rejected", min(took) / 1e6, "ms", "with per-node reasons")


def _lifecycle(fixture: SchedulerFixture) -> Figure:
    """Measure filter, bind, lock, allocation, unlock and informer updates together."""
    pods = [(fixture.next(), fixture.candidate_names(500)) for _ in range(MEASURED)]
    started = process_time_ns()
    for pod, names in pods:
        _run_lifecycle(fixture.live, pod, names)
    rate = MEASURED / (process_time_ns() - started) * 1e9
    return Figure("filter to bind, without I/O", rate, "pods/s", "5,000 nodes, 500 candidates")


def _run_lifecycle(live: DeviceScheduler, pod: Pod, names: Sequence[str]) -> None:
    decision = live.filter(pod, names, now_s=NOW_S)
    assert decision.patch is not None
    node = decision.node or ""
    annotations = {
        name: text for name, text in decision.patch.annotations.items() if text is not None
    }
    live.update_pod(replace(pod, annotations=annotations), now_s=NOW_S)
    commands = live.bind(
        uid=pod.uid, namespace=pod.namespace, name=pod.name, node=node, now_s=NOW_S
    )
    while commands:
        (command, *_) = commands
        if not isinstance(command, PatchNode | CreateBinding) and not getattr(command, "bind", ""):
            break
        commands = live.outcome(pod.uid, CommandSucceeded(), now_s=NOW_S)
    live.update_pod(
        replace(pod, annotations=annotations, node_name=node, phase="Running"), now_s=NOW_S
    )
    entry = live.nodes.get(node)
    assert entry is not None
    annotations = {name: text for name, text in entry.node.annotations.items() if name != NODE_LOCK}
    live.update_node(replace(entry.node, annotations=annotations), now_s=NOW_S, version="1")


def _rebuild(fixture: SchedulerFixture) -> Figure:
    """Measure the state rebuild at start-up."""
    live = DeviceScheduler(FAMILIES, DeviceSchedulerSettings(scheduler_name="ours"))
    started = process_time_ns()
    for node in fixture.nodes:
        live.update_node(node, now_s=NOW_S, version="1")
    for pod in fixture.placed:
        live.update_pod(pod, now_s=NOW_S)
    took_s = (process_time_ns() - started) / 1e9
    return Figure("rebuild", took_s, "s", "5,000 nodes x 8, 20,000 pods, from records")


def _node(index: int) -> Node:
    _, model, memory_mib = CARDS[index % len(CARDS)]
    annotations = {
        "hami.io/node-nvidia-register": registration(index, memory_mib, model, 8),
        "hami.io/node-handshake": "Requesting_2026-01-01 00:00:00",
    }
    return Node(
        name=f"node-{index:05d}",
        annotations=annotations,
        allocatable=(("nvidia.com/gpu", parse("80")),),
    )


def _large(spec: PodSpec) -> object:
    (container,) = spec.containers
    pairs = tuple(
        (name, parse("900000") if name == "nvidia.com/gpumem" else amount)
        for name, amount in container.limits
    )
    return replace(container, limits=pairs, requests=pairs)
