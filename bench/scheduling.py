"""Scheduling throughput on the workloads of kube-scheduler's performance suite.

Pods are scheduled one by one on 5,000 nodes of 4 cores, without an API server. The first variant
takes the first feasible node; the second scores all feasible nodes, without sampling. Unschedulable
pods get a FitError. Each rate is compared with kube-scheduler's CI threshold.
"""

import gc
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from bench import records
from bench.figure import Figure, cpu_s
from springtide.base.quantity import parse
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm, label_selector
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.fit_error import fit_error
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo, build_scoring_info
from springtide.engine.scheduler.scoring.runner import ScoreRunner
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints, SpreadConstraint

GPU = "example.com/gpu"
PREFERRED = "PreferredTopologySpreading"
COLOR = frozenset({"color"})
SCORED = 1_000
"""Pods per workload in the slower, scored variant."""
TEAMS: Mapping[str, Mapping[str, str]] = {f"team-{n}": {"team": "devops"} for n in range(100)}


class PerfWorkload(NamedTuple):
    """One workload. `threshold` is kube-scheduler's, in pods/s."""

    name: str
    threshold: int
    nodes: list[Node]
    initial: list[Pod]
    measured: list[Pod]


Choose = Callable[["PerfCluster", Pod, PodClass], int | None]


class PerfCluster:
    """Cluster state while a workload is scheduled."""

    def __init__(self, workload: PerfWorkload, keys: frozenset[str] | None) -> None:
        self.ledger = records.ledger(workload.nodes, workload.initial, keys, TEAMS)
        self.tables = ClassTables(self.ledger, Framework(), {})
        self.classify = PodClassifier({}, keys=keys).classify
        self.scoring = ScoreRunner()

    def place(self, pod: Pod, pod_class: PodClass) -> int | None:
        """Return the first feasible row."""
        placement = self.tables.first_fit(pod_class, self.tables.candidates(pod_class))
        return None if placement is None else placement.row

    def place_best(self, pod: Pod, pod_class: PodClass) -> int | None:
        """Return the feasible row with the highest total score."""
        rows = self.tables.candidates(pod_class)
        if not len(rows):
            return None
        return self.scoring.score(_scoring_info(pod), self.ledger, rows).best()


def measure() -> Iterator[Figure]:
    for make in WORKLOADS:
        workload = make()
        if workload.name != PREFERRED:
            keys = referenced_label_keys(
                pod.spec for pod in (*workload.initial, *workload.measured)
            )
            yield _figure(PerfCluster(workload, keys), workload, choose=PerfCluster.place)
        scored = workload._replace(
            name=f"{workload.name}, scored", measured=workload.measured[:SCORED]
        )
        # Score plugins read pod labels even when no filter does.
        yield _figure(PerfCluster(scored, COLOR), scored, choose=PerfCluster.place_best)
        gc.collect()


def _figure(cluster: PerfCluster, workload: PerfWorkload, *, choose: Choose) -> Figure:
    ledger, tables, pods, placed = cluster.ledger, cluster.tables, workload.measured, 0

    def place_all() -> None:
        nonlocal placed
        for pod in pods:
            pod_class = cluster.classify(pod)
            row = choose(cluster, pod, pod_class)
            if row is None:
                fit_error(ledger.count, tables.histogram(pod_class, below=ledger.count))
            else:
                ledger.hold(holding_of(pod.uid, pod_class, Placement(row=row)))
                placed += 1

    took_s = cpu_s(place_all)
    rate = len(pods) / took_s
    note = (
        f"{rate / workload.threshold:.0f} times the {workload.threshold} that kube-scheduler must reach; "
        f"{placed:,} of {len(pods):,} placed in {took_s:.2f} s of CPU"
    )
    return Figure(workload.name, rate, "pods/s", note)


_SCORING_INFOS: dict[PodSpec, ScoringPodInfo] = {}


def _scoring_info(pod: Pod) -> ScoringPodInfo:
    """Return the scoring input, cached by pod spec."""
    cached = _SCORING_INFOS.get(pod.spec)
    return cached or _SCORING_INFOS.setdefault(pod.spec, build_scoring_info(pod))


# Workloads


def _basic() -> PerfWorkload:
    return PerfWorkload(
        "SchedulingBasic",
        680,
        records.nodes(),
        records.assign_round_robin(records.pods(1_000)),
        records.pods(10_000, name="m"),
    )


def _node_affinity() -> PerfWorkload:
    expression = NodeSelectorRequirement(key=records.ZONE, operator="In", values=("zone1", "zone2"))
    spec = records.spec(terms=(NodeSelectorTerm(expressions=(expression,)),))
    existing, measured = records.pods(5_000, spec), records.pods(10_000, spec, name="m")
    return PerfWorkload(
        "NodeAffinity",
        220,
        records.nodes(zones=["zone1"]),
        records.assign_round_robin(existing),
        measured,
    )


def _topology_spreading() -> PerfWorkload:
    constraint = SpreadConstraint(
        max_skew=5, topology_key=records.ZONE, selector=label_selector({"color": "blue"})
    )
    spec = records.spec(constraints=InterPodConstraints(spread=(constraint,)))
    measured = records.pods(5_000, spec, name="m", labels={"color": "blue"})
    nodes = records.nodes(zones=["moon-1", "moon-2", "moon-3"])
    return PerfWorkload(
        "TopologySpreading", 460, nodes, records.assign_round_robin(records.pods(5_000)), measured
    )


def _preferred_spreading() -> PerfWorkload:
    constraint = SpreadConstraint(
        max_skew=5,
        topology_key=records.ZONE,
        is_hard=False,
        selector=label_selector({"color": "blue"}),
    )
    spec = records.spec(constraints=InterPodConstraints(spread=(constraint,)))
    measured = records.pods(5_000, spec, name="m", labels={"color": "blue"})
    nodes = records.nodes(zones=["moon-1", "moon-2", "moon-3"])
    return PerfWorkload(
        PREFERRED, 340, nodes, records.assign_round_robin(records.pods(5_000)), measured
    )


def _affinity(color: str) -> InterPodConstraints:
    return InterPodConstraints(affinity=(_term(records.ZONE, color),))


def _anti_affinity(color: str) -> InterPodConstraints:
    return InterPodConstraints(anti_affinity=(_term(HOSTNAME_LABEL, color),))


def _term(key: str, color: str) -> AffinityTerm:
    return AffinityTerm(
        topology_key=key,
        selector=label_selector({"color": color}),
        namespaces=("sched-0", "sched-1"),
    )


def _pod_affinity() -> PerfWorkload:
    spec, blue = records.spec(constraints=_affinity("blue")), {"color": "blue"}
    existing = records.pods(5_000, spec, labels=blue, namespace="sched-0")
    measured = records.pods(5_000, spec, name="m", labels=blue, namespace="sched-1")
    return PerfWorkload(
        "PodAffinity",
        35,
        records.nodes(zones=["zone1"]),
        records.assign_round_robin(existing),
        measured,
    )


def _pod_anti_affinity() -> PerfWorkload:
    spec, green = records.spec(constraints=_anti_affinity("green")), {"color": "green"}
    existing = records.pods(1_000, spec, labels=green, namespace="sched-0")
    measured = records.pods(2_000, spec, name="m", labels=green, namespace="sched-1")
    return PerfWorkload(
        "PodAntiAffinity", 60, records.nodes(), records.assign_round_robin(existing), measured
    )


def _namespace_selector() -> PerfWorkload:
    term = AffinityTerm(
        topology_key=HOSTNAME_LABEL,
        selector=label_selector({"color": "green"}),
        namespace_selector=label_selector({"team": "devops"}),
    )
    spec = records.spec(constraints=InterPodConstraints(anti_affinity=(term,)))
    existing = [
        pod
        for team in TEAMS
        for pod in records.pods(40, spec, name=team, labels={"color": "green"}, namespace=team)
    ]
    measured = records.pods(1_000, spec, name="m", labels={"color": "green"}, namespace="team-0")
    name = "RequiredPodAntiAffinityWithNSSelector"
    return PerfWorkload(name, 24, records.nodes(), records.assign_round_robin(existing), measured)


def _daemon_set() -> PerfWorkload:
    field = NodeSelectorRequirement(key="metadata.name", operator="In", values=("large",))
    spec = records.spec(terms=(NodeSelectorTerm(fields=(field,)),), requests={})
    large = Node(name="large", allocatable=(("pods", parse("90000")),))
    nodes = [*records.nodes(15_000), large]
    return PerfWorkload(
        "SchedulingDaemonset", 1_100, nodes, [], records.pods(30_000, spec, name="m")
    )


def _unschedulable() -> PerfWorkload:
    """Every 51st of 10,200 pods requests more than any node has."""
    large, measured = (
        records.spec(requests={"cpu": "9", "memory": "500Mi"}),
        records.pods(10_200, name="m"),
    )
    for index in range(0, len(measured), 51):
        measured[index] = replace(measured[index], spec=large)
    return PerfWorkload("Unschedulable", 590, records.nodes(), [], measured)


def _mixed() -> PerfWorkload:
    existing = [
        *records.pods(2_000, name="base"),
        *records.pods(
            2_000,
            records.spec(constraints=_affinity("blue")),
            name="near",
            labels={"color": "blue"},
            namespace="sched-0",
        ),
        *records.pods(
            2_000,
            records.spec(constraints=_anti_affinity("green")),
            name="away",
            labels={"color": "green"},
            namespace="sched-0",
        ),
    ]
    nodes = records.nodes(zones=["zone1"])
    return PerfWorkload(
        "MixedSchedulingBasePod",
        140,
        nodes,
        records.assign_round_robin(existing),
        records.pods(5_000, name="m"),
    )


def _extended_resource() -> PerfWorkload:
    spec = records.spec(requests={GPU: "1"})
    nodes = records.nodes(extended={GPU: "4"})
    return PerfWorkload("ExtendedResource", 180, nodes, [], records.pods(10_000, spec, name="m"))


WORKLOADS: Sequence[Callable[[], PerfWorkload]] = (
    _basic,
    _node_affinity,
    _topology_spreading,
    _preferred_spreading,
    _pod_affinity,
    _pod_anti_affinity,
    _namespace_selector,
    _daemon_set,
    _unschedulable,
    _mixed,
    _extended_resource,
)
