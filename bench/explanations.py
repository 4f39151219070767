"""Time to explain a pending pod and find remedies.

The cluster has 5,000 nearly full nodes x 8 cards in 20 groups. Pods are blocked by device memory,
cores, card count or labels, and one could preempt. The slowest case is reported, without loading.
"""

from collections.abc import Iterator
from functools import partial

from msgspec.structs import replace

from bench import clusters, fixtures
from bench.figure import Figure, wall_s
from springtide.base.quantity import from_int
from springtide.engine.devices.reducible_requests import edit_containers, with_quantity
from springtide.engine.explain import ExplainInput, PodExplanation, explain
from springtide.model.overlay import Overlay
from springtide.model.pod import Container, Pod
from springtide.state.cluster_state import open_cluster_state
from springtide.state.registry import PlacementPolicies

NODES, GROUPS, PLACED = 5_000, 20, 40_000


def measure() -> Iterator[Figure]:
    dump = clusters.dump(
        nodes=NODES, placed=PLACED, pending=1, shape_count=40, groups=GROUPS, placed_share=0.8
    )
    decoded = fixtures.read(dump, groups=GROUPS)
    clock = fixtures.MonotonicClock()
    slowest: dict[str, float] = {}
    with open_cluster_state(
        decoded, policies=PlacementPolicies(), calls=None, clock=clock
    ) as state:
        inputs = ExplainInput(
            tables=state.tables,
            classifier=state.classifier,
            overlay=Overlay(state.snapshot.ledger),
            evictable=state.snapshot.evictable,
            groups=state.snapshot.groups,
            clock=clock,
        )
        for name, pod in _pods(state.snapshot.pending[0]):
            explained: list[PodExplanation] = []
            slowest[name] = wall_s(partial(_explain, pod, inputs, explained))
            assert not explained[0].fits, name
    name = max(slowest, key=lambda cause: slowest[cause])
    note = ", ".join(f"{cause} {seconds:.2f}" for cause, seconds in slowest.items())
    yield Figure(f"{NODES:,} nodes", slowest[name], "s", note)


def _explain(pod: Pod, inputs: ExplainInput, explained: list[PodExplanation]) -> None:
    explained.append(explain(pod, inputs))


def _pods(first: Pod) -> Iterator[tuple[str, Pod]]:
    """Yield unschedulable pods, each with a different cause."""
    yield "memory", _with_requests(first, gpumem=78_123)
    yield "more than any card", _with_requests(first, gpumem=90_000)
    yield "cores and memory", _with_requests(first, gpumem=70_000, gpucores=100)
    yield "cards", _with_requests(first, gpu=9, gpumem=1_000)
    labels = (*first.spec.node_selector, ("disk", "fast"), ("kubernetes.io/arch", "arm64"))
    spec = replace(first.spec, node_selector=labels)
    yield "labels", replace(first, spec=spec)
    large = _with_requests(first, gpumem=70_000)
    yield "priority", replace(large, spec=replace(large.spec, priority=1000))


def _with_requests(pod: Pod, **amounts: int) -> Pod:
    def edit(container: Container) -> Container:
        limits, requests = container.limits, container.requests
        for name, amount in amounts.items():
            limits = with_quantity(limits, f"nvidia.com/{name}", from_int(amount))
            requests = with_quantity(requests, f"nvidia.com/{name}", from_int(amount))
        return replace(container, limits=limits, requests=requests)

    return edit_containers(pod, edit)
