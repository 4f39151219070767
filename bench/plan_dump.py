"""Load and planning speed for a large cluster dump, with free and with full cards.

1,000 nodes x 8 cards in 20 groups; 18,000 scheduled pods, 16,000 of them with device memory; 2,000
pending pods in 40 shapes.
"""

from collections.abc import Iterator

from bench import clusters, fixtures
from bench.figure import Figure, cpu_s
from springtide.apps.plan import PlanReport, PlanRequest, run
from springtide.state.assemble import assemble
from springtide.state.registry import PlacementPolicies, build_families
from springtide.wire.documents import decode

NODES, PLACED, PENDING, SHAPES, GROUPS = 1_000, 18_000, 2_000, 40, 20


def measure() -> Iterator[Figure]:
    for name, share in (("free nodes", 0.05), ("full nodes", 0.49)):
        dump = clusters.dump(
            nodes=NODES,
            placed=PLACED,
            pending=PENDING,
            shape_count=SHAPES,
            groups=GROUPS,
            placed_share=share,
        )
        yield from _measure(name, dump)


def _measure(name: str, dump: bytes) -> Iterator[Figure]:
    sources = fixtures.sources(dump, groups=GROUPS)
    families = build_families(None, PlacementPolicies())
    load_s = cpu_s(lambda: assemble(decode(sources), families), repeat=3)
    decoded = decode(sources)
    reports: list[PlanReport] = []
    whole_s = cpu_s(
        lambda: reports.append(
            run(decoded, PlanRequest(), clock=fixtures.MonotonicClock(), rng=fixtures.SeededRng())
        ),
        repeat=2,
    )
    plan_s = whole_s - cpu_s(lambda: assemble(decoded, families), repeat=2)
    report = reports[-1]
    added = sum(group.size_after - group.size_before for group in report.groups)
    outcome = f"{len(report.fitting)} fit, {added} nodes added"
    megabytes = len(dump) / 1e6
    note = f"{megabytes:.0f} MB to a ledger in {load_s:.2f} s of CPU"
    yield Figure(f"load, {name}", megabytes / load_s, "MB/s", note)
    note = f"{plan_s:.2f} s of CPU; {outcome}"
    yield Figure(f"plan, {name}", PENDING / plan_s, "pods/s", note)
