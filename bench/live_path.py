"""Throughput of the production placement path under the recommended policies.

Replays the public trace on one thread with the `fragmentation` policy, then with four times the
nodes (4,852 with 24,848 GPUs). HAMi's load-based policies are the baseline.
"""

from collections.abc import Iterator
from itertools import count

from msgspec.structs import replace

from bench.figure import Figure, cpu_s
from springtide.apps.bench.live import LiveReplay
from springtide.engine.trace import TraceWorkload, seeded_workload
from springtide.state.registry import RECOMMENDED_POLICIES, PlacementPolicies
from tests.support.builders.traces import openb_nodes, openb_pods

TIMES = 4
PLACED_MAX = 20_000


def measure() -> Iterator[Figure]:
    found = seeded_workload(openb_nodes(), openb_pods("default"), seed=42, tune=1.3)
    yield _figure("prod", found, RECOMMENDED_POLICIES)
    yield _figure("binpack and spread", found, PlacementPolicies())
    yield _figure("prod, four times the nodes", _larger(found), RECOMMENDED_POLICIES)


def _figure(name: str, found: TraceWorkload, policies: PlacementPolicies) -> Figure:
    replay = LiveReplay(found, policies)
    pods = min(len(found.arrivals), PLACED_MAX)

    def place_all() -> None:
        for _ in range(pods):
            replay.place()

    took_s = cpu_s(place_all)
    placed = sum(row >= 0 for row, _ in replay.placed)
    how = (
        f"{placed:,} of {pods:,} pods placed on {len(found.nodes):,} nodes in {took_s:.2f} s of CPU"
    )
    return Figure(name, pods / took_s, "pods/s", how)


def _larger(found: TraceWorkload) -> TraceWorkload:
    """Return the workload with nodes and pods multiplied by `TIMES`."""
    number = count()
    nodes = [replace(node, name=f"{node.name}-{next(number)}") for node in found.nodes * TIMES]
    pods = [replace(pod, name=f"{pod.name}-{next(number)}") for pod in found.pods * TIMES]
    return seeded_workload(nodes, pods, seed=42, tune=0)
