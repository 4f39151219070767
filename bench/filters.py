"""Time to run all filter plugins for one pod, and to format the FitError.

Clusters have 1,000 and 5,000 nodes with 30 pods each, of 100 kinds. A pod without inter-pod
constraints is evaluated from scratch. One with spread, affinity and anti-affinity is re-evaluated
incrementally after each placement.
"""

from collections.abc import Iterator
from itertools import count

import numpy as np

from bench import records
from bench.figure import Figure, cpu_s
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm, label_selector
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.fit_error import fit_error
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod, PodSpec
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints, SpreadConstraint

KINDS = 100
PODS_A_NODE = 30
ROUNDS = 200
ZONES = ("zone-0", "zone-1", "zone-2")
KEYS = frozenset({"app"})
CLASSIFY = PodClassifier({}, keys=KEYS).classify


def measure() -> Iterator[Figure]:
    ledger = _ledger(5_000)
    yield from _measure_filters(_ledger(1_000))
    yield from _measure_filters(ledger)
    took_s, message = _fit_error_s(ledger)
    yield Figure("FitError, 5,000 nodes", took_s * 1e3, "ms", message)
    took_s = _revert_s(ledger)
    yield Figure("fork, hold, revert", took_s * 1e6, "us", "a pod with inter-pod constraints")


def _measure_filters(ledger: Ledger) -> Iterator[Figure]:
    nodes, pods = ledger.count, len(ledger.holdings)
    took_s = _unconstrained_s(ledger)
    yield Figure(f"simple pod, {nodes:,} nodes", took_s * 1e3, "ms", "uncached class")
    took_s = _constrained_s(ledger)
    note = f"after each placement, among {pods:,} pods"
    yield Figure(f"inter-pod constraints, {nodes:,} nodes", took_s * 1e3, "ms", note)


def _ledger(nodes: int) -> Ledger:
    """Return a cluster in which some pods have anti-affinity."""
    running = []
    for kind in range(KINDS):
        # Every tenth kind has anti-affinity; the first selects the measured pod.
        others = (_term(HOSTNAME_LABEL, f"app-{kind + 1}"),) if kind % 10 == 0 else ()
        constraints = InterPodConstraints(anti_affinity=others)
        spec = records.spec(requests={"cpu": "50m"}, constraints=constraints)
        running += records.pods(
            nodes * PODS_A_NODE // KINDS,
            spec,
            name=f"kind-{kind}",
            labels={"app": f"app-{kind}"},
        )
    cluster_nodes = records.nodes(nodes, zones=ZONES)
    return records.ledger(cluster_nodes, records.assign_round_robin(running, nodes), KEYS, {})


def _unconstrained_s(ledger: Ledger) -> float:
    """Return the mean filter time of distinct pods without inter-pod constraints."""
    framework, rows = Framework(), np.arange(ledger.count)
    infos = [build_pod_info(_unique_pod(number)) for number in range(ROUNDS)]

    def evaluate() -> None:
        for info in infos:
            framework.evaluate(framework.prepare(info, ledger), ledger, rows)

    return cpu_s(evaluate, repeat=5) / len(infos)


def _constrained_s(ledger: Ledger) -> float:
    """Return the time to refresh a pod with inter-pod constraints after a placement."""
    tables, pod_class = ClassTables(ledger, Framework(), {}), CLASSIFY(_constrained_pod())
    row = int(tables.candidates(pod_class)[0])
    numbers = count()

    def place_and_refresh() -> None:
        for _ in range(ROUNDS):
            ledger.hold(holding_of(f"new-{next(numbers)}", pod_class, Placement(row=row)))
            tables.table(pod_class)

    took_s = cpu_s(place_and_refresh, repeat=5) / ROUNDS
    for number in range(next(numbers)):
        ledger.release(f"new-{number}")
    return took_s


def _fit_error_s(ledger: Ledger) -> tuple[float, str]:
    """Return the time to format a FitError from cached results, and its text."""
    tables = ClassTables(ledger, Framework(), {})
    pod_class = CLASSIFY(records.pods(1, _oversized_spec())[0])
    assert not len(tables.candidates(pod_class))

    def format_error() -> str:
        return fit_error(ledger.count, tables.histogram(pod_class, below=ledger.count))

    return cpu_s(lambda: [format_error() for _ in range(ROUNDS)], repeat=5) / ROUNDS, format_error()


def _revert_s(ledger: Ledger) -> float:
    """Return the time to place one pod and roll it back."""
    pod_class: PodClass = CLASSIFY(_constrained_pod())
    holding, overlay = holding_of("new", pod_class, Placement(row=0)), Overlay(ledger)

    def rounds() -> None:
        for _ in range(ROUNDS):
            overlay.fork()
            overlay.hold(holding)
            overlay.revert()

    return cpu_s(rounds, repeat=20) / ROUNDS


def _unique_pod(number: int) -> Pod:
    """Return a pod with unique requests and node affinity."""
    expression = NodeSelectorRequirement(
        key=records.ZONE, operator="In", values=(ZONES[number % 3], f"other-{number}")
    )
    terms = (NodeSelectorTerm(expressions=(expression,)),)
    return records.pods(1, records.spec(requests={"cpu": f"{number + 1}m"}, terms=terms))[0]


def _constrained_pod() -> Pod:
    """Return a schedulable pod with spread, affinity and anti-affinity."""
    spread = SpreadConstraint(
        max_skew=10**6, topology_key=records.ZONE, selector=label_selector({"app": "app-1"})
    )
    constraints = InterPodConstraints(
        spread=(spread,),
        affinity=(_term(records.ZONE, "app-1"),),
        anti_affinity=(_term(HOSTNAME_LABEL, "app-none"),),
    )
    spec = records.spec(requests={"cpu": "0"}, constraints=constraints)
    return records.pods(1, spec, labels={"app": "app-1"})[0]


def _oversized_spec() -> PodSpec:
    field = NodeSelectorRequirement(key=records.ZONE, operator="In", values=ZONES[:2])
    terms = (NodeSelectorTerm(expressions=(field,)),)
    return records.spec(requests={"cpu": "5", "memory": "1Gi"}, terms=terms)


def _term(key: str, app: str) -> AffinityTerm:
    return AffinityTerm(topology_key=key, selector=label_selector({"app": app}))
