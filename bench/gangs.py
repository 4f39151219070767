"""Planning time for 1,000 gangs of 8 pods in 40 shapes, on 1,000 nodes x 8 cards.

Three cases: all gangs fit; cards are nearly full and groups are at their maximum; groups can scale
up for part of the demand.
"""

from collections.abc import Iterator, Sequence

from bench import clusters, fixtures
from bench.figure import Figure, cpu_s
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
from springtide.engine.scaleup.planner import plan
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.gang import Gang, GangMember
from springtide.policies.expanders import LeastWasteExpander
from springtide.state.assemble import assemble
from springtide.state.registry import PlacementPolicies, build_families
from springtide.state.snapshot import ClusterSnapshot

NODES, GANGS, SIZE, SHAPES, GROUPS = 1_000, 1_000, 8, 40, 20


def measure() -> Iterator[Figure]:
    for name, share, max_size in (
        ("all fit", 0.0, 50),
        ("few fit", 0.49, 50),
        ("some fit", 0.49, 52),
    ):
        yield _figure(name, _snapshot(share, max_size))


def _figure(name: str, snapshot: ClusterSnapshot) -> Figure:
    gangs = _gangs(snapshot)
    plans: list[ScaleUpPlan] = []
    without_s = cpu_s(lambda: plans.append(_plan(snapshot, ())))
    took_s = cpu_s(lambda: plans.append(_plan(snapshot, gangs)))
    met = sum(gang.is_met for gang in plans[-1].gangs)
    note = f"{met} of {GANGS} gangs; {without_s:.2f} s without gangs"
    return Figure(f"{GANGS:,} gangs, {name}", took_s, "s", note)


def _snapshot(share: float, max_size: int) -> ClusterSnapshot:
    dump = clusters.dump(
        nodes=NODES,
        placed=16_000 if share else 0,
        pending=GANGS * SIZE,
        shape_count=SHAPES,
        groups=GROUPS,
        placed_share=share or 0.05,
    )
    return assemble(
        fixtures.read(dump, groups=GROUPS, max_size=max_size),
        build_families(None, PlacementPolicies()),
    )


def _gangs(snapshot: ClusterSnapshot) -> list[Gang]:
    pods = sorted(snapshot.pending, key=lambda pod: repr(pod.spec))
    return [
        Gang(
            api="bench",
            namespace="default",
            name=f"gang-{index}",
            minimum=SIZE - index % 4,
            pending=tuple(GangMember(pod) for pod in pods[index * SIZE : (index + 1) * SIZE]),
        )
        for index in range(GANGS)
    ]


def _plan(snapshot: ClusterSnapshot, gangs: Sequence[Gang]) -> ScaleUpPlan:
    families = build_families(None, PlacementPolicies())
    names = frozenset(name for family in families.values() for name in family.resource_names())
    framework = Framework(FrameworkConfig(ignored_resources=names))
    inputs = PlanInput(
        tables=ClassTables(snapshot.ledger, framework, families),
        classifier=PodClassifier(families),
        pending=snapshot.pending,
        gangs=gangs,
        groups=snapshot.groups,
        clock=fixtures.MonotonicClock(),
    )
    return plan(inputs, (LeastWasteExpander(),))
