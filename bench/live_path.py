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

SCALE = 4
PLACED_MAX = 20_000


def measure() -> Iterator[Figure]:
    workload = seeded_workload(openb_nodes(), openb_pods("default"), seed=42, tune=1.3)
    yield _figure("prod", workload, RECOMMENDED_POLICIES)
    yield _figure("binpack and spread", workload, PlacementPolicies())
    yield _figure("prod, four times the nodes", _larger(workload), RECOMMENDED_POLICIES)


def _figure(name: str, workload: TraceWorkload, policies: PlacementPolicies) -> Figure:
    replay = LiveReplay(workload, policies)
    pods = min(len(workload.arrivals), PLACED_MAX)

    def place_all() -> None:
        for _ in range(pods):
            replay.place()

    took_s = cpu_s(place_all)
    placed = sum(row >= 0 for row, _ in replay.placed)
    note = f"{placed:,} of {pods:,} pods placed on {len(workload.nodes):,} nodes in {took_s:.2f} s of CPU"
    return Figure(name, pods / took_s, "pods/s", note)


def _larger(workload: TraceWorkload) -> TraceWorkload:
    """Return the workload with nodes and pods multiplied by `SCALE`."""
    number = count()
    nodes = [replace(node, name=f"{node.name}-{next(number)}") for node in workload.nodes * SCALE]
    pods = [replace(pod, name=f"{pod.name}-{next(number)}") for pod in workload.pods * SCALE]
    return seeded_workload(nodes, pods, seed=42, tune=0)
