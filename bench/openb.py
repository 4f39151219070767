"""Replay throughput of the published policies on the public GPU trace.

Uses the published simulator's recorded order on 1,213 nodes, and a cluster ten times as large.
Rates include curves and fragmentation labels. FGD is also compared with the naive reference on the
first few pods.
"""

import tracemalloc
from collections.abc import Iterator

from msgspec.structs import replace

from bench.figure import Figure, cpu_s
from springtide.engine.trace import (
    RandomStream,
    SplitMix64,
    TraceReplay,
    TraceRun,
    TraceWorkload,
    replay_trace,
    seeded_workload,
)
from springtide.policies.published import PUBLISHED
from tests.support.builders.traces import openb_nodes, openb_pods, openb_recorded
from tests.support.reference.trace import ReferenceReplay

PLAIN_PODS = 12
SCALE = 10
REPLAYS = {
    "FGD": ("default", "fgd"),
    "FGD, model constraints": ("gpuspec33", "fgd"),
    "BestFit": ("default", "bestfit"),
    "HAMi": ("default", "hami-default"),
}


def measure() -> Iterator[Figure]:
    for name, (pods, policy) in REPLAYS.items():
        yield _rate(name, openb_recorded(pods), policy, repeat=3)
    yield _speed_up(openb_recorded("default"))
    large = tenfold()
    yield _rate("FGD, ten-fold", large, "fgd", repeat=1)
    yield _rate("BestFit, ten-fold", large, "bestfit", repeat=1)
    yield _memory(openb_recorded("default"))


def tenfold() -> TraceWorkload:
    """Return ten copies of each node and pod, in seeded order, without clones."""
    copies = range(SCALE)
    nodes = [replace(node, name=f"{node.name}-{n}") for n in copies for node in openb_nodes()]
    pods = [replace(pod, name=f"{pod.name}-{n}") for n in copies for pod in openb_pods("default")]
    return seeded_workload(nodes, pods, seed=42, tune=0)


def _rate(name: str, workload: TraceWorkload, policy: str, *, repeat: int) -> Figure:
    count = len(workload.arrivals)
    took_s = cpu_s(lambda: _decide(workload, policy, count), repeat=repeat)
    whole_s = cpu_s(lambda: _run(workload, policy), repeat=repeat)
    note = f"{count:,} pods, {len(workload.nodes):,} nodes; decisions alone {count / took_s:,.0f}"
    return Figure(name, count / whole_s, "pods/s", note)


def _speed_up(workload: TraceWorkload) -> Figure:
    """Measure the speed-up over the naive reference."""
    reference = ReferenceReplay(
        workload.nodes, workload.typical, SplitMix64(42, RandomStream.POLICY)
    )
    first = [workload.pods[index] for index in workload.arrivals[:PLAIN_PODS].tolist()]
    plain_s = cpu_s(lambda: [reference.place(pod, "fgd") for pod in first]) / PLAIN_PODS
    count = len(workload.arrivals)
    fast_s = cpu_s(lambda: _decide(workload, "fgd", count), repeat=3) / count
    note = f"{fast_s * 1e6:.0f} µs per pod, reference {plain_s * 1e3:.0f} ms on {PLAIN_PODS} pods"
    return Figure("speed-up over reference", plain_s / fast_s, "times", note)


def _memory(workload: TraceWorkload) -> Figure:
    tracemalloc.start()
    run = _run(workload, "fgd")
    peak_mib = tracemalloc.get_traced_memory()[1] / 2**20
    tracemalloc.stop()
    return Figure("memory", peak_mib, "MiB", f"at the peak of {run.arrived:,} pods, FGD")


def _run(workload: TraceWorkload, policy: str) -> TraceRun:
    return replay_trace(workload, PUBLISHED[policy], rng=SplitMix64(42, RandomStream.POLICY))


def _decide(workload: TraceWorkload, policy: str, count: int) -> None:
    replay = TraceReplay(workload, PUBLISHED[policy], rng=SplitMix64(42, RandomStream.POLICY))
    for _ in range(count):
        replay.place()
