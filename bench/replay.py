"""Time to replay 20,000 pods in 100 shapes under two policies.

Covers everything after decoding: set-up, placement, rejection reasons, the comparison and
fragmentation.
"""

from collections.abc import Iterator

from bench import clusters, fixtures
from bench.figure import Figure, cpu_s
from springtide.apps.replay import ReplayReport, ReplayRequest, run

PODS = 20_000
SHAPES = 100
REQUEST = ReplayRequest(policy="binpack/spread", against="spread/binpack")


def measure() -> Iterator[Figure]:
    yield _measure("all fit", nodes=5_000, placed=PODS)
    yield _measure("few fit", nodes=500, placed=0)


def _measure(name: str, *, nodes: int, placed: int) -> Figure:
    dump = clusters.dump(
        nodes=nodes, placed=placed, pending=PODS - placed, shape_count=SHAPES, groups=20
    )
    decoded = fixtures.read(dump, groups=20)
    reports: list[ReplayReport] = []
    took_s = cpu_s(lambda: reports.append(run(decoded, REQUEST, clock=fixtures.MonotonicClock())))
    rejected = reports[-1].runs[0].refused
    return Figure(name, took_s, "s", f"{nodes} nodes x 8, {PODS} pods, {rejected} rejected")
