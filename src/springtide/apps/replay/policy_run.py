"""Places a scenario's pods under one policy, or reads their recorded placement."""

from collections.abc import Sequence
from typing import Final

import msgspec
import numpy as np

from springtide.apps.headroom.limits import limits_by_pool
from springtide.apps.headroom.report import LimitReport
from springtide.apps.replay.policies import RECORDED
from springtide.base.verbosity import LogLevel
from springtide.engine.headroom.rejections import current_rejections
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.replay import (
    FamilyFragmentation,
    FamilyUtilization,
    PodOutcome,
    TimelineEvent,
    measure_fragmentation,
    measure_usage,
    pod_outcome,
    replay_pods,
    rows_in_use,
    typical_shapes,
)
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.reporting.reporter import Reporter

Limits = tuple[LimitReport, ...]

NO_NODE: Final = LimitReport(reason="there is no node", nodes=0)

PENDING_REASON = "waits for a node"
PROGRESS_EVERY = 100


class RejectionReasonCache:
    """Rejection reasons per pod class, cached until the ledger changes."""

    def __init__(self, tables: ClassTables) -> None:
        self._tables = tables
        self._position = -1
        self._cache: dict[PodClass, Limits] = {}

    def get(self, pod_class: PodClass) -> Limits:
        """Return the reasons, the most frequent first. The class must fit no node."""
        position = self._tables.ledger.changes.position
        if position != self._position:
            self._position, self._cache = position, {}
        limits = self._cache.get(pod_class)
        if limits is None:
            limits = self._cache[pod_class] = self._compute(pod_class)
        return limits

    def _compute(self, pod_class: PodClass) -> Limits:
        one_pool = np.zeros(self._tables.ledger.count, np.intp)
        limits, _ = limits_by_pool(current_rejections(pod_class, self._tables), one_pool, pools=1)
        return limits or (NO_NODE,)


class PolicyRun(msgspec.Struct, frozen=True, kw_only=True):
    """Each pod's outcome, by index, and the final cluster usage.

    `limits` are the reasons for rejected pods. `node_names` are by row, and `used_rows` have
    replayed pods at the end.
    """

    name: str
    node_names: Sequence[str]
    outcomes: tuple[PodOutcome, ...]
    limits: dict[int, Limits]
    used_rows: frozenset[int]
    devices: tuple[FamilyUtilization, ...]
    fragmentation: tuple[FamilyFragmentation, ...]


class PodSequence(msgspec.Struct, frozen=True, kw_only=True):
    """The pods to replay, and the order of their arrivals and departures."""

    pods: tuple[Pod, ...]
    order: tuple[TimelineEvent, ...]


def run_policy(
    name: str, sequence: PodSequence, state: ClusterState, reporter: Reporter
) -> PolicyRun:
    """Replay under one policy, modifying the cluster state."""
    reporter.progress.begin(f"Replaying under {name}")
    reasons = RejectionReasonCache(state.tables)
    outcomes = [PodOutcome()] * len(sequence.pods)
    limits: dict[int, Limits] = {}
    placed = 0
    results = replay_pods(sequence.pods, sequence.order, state.classifier, state.tables)
    for number, result in enumerate(results):
        placement = result.placement
        if placement is None:
            limits[result.pod] = reasons.get(result.pod_class)
        else:
            outcomes[result.pod] = pod_outcome(placement.row, placement.shares)
            placed += 1
        if number % PROGRESS_EVERY == 0:
            reporter.progress.placed(placed, len(sequence.pods))
    _log_run(name, sequence, outcomes, state, reporter)
    return _measure(name, sequence.pods, tuple(outcomes), limits, state)


def recorded_run(sequence: PodSequence, state: ClusterState) -> PolicyRun:
    """Read the recorded placement from a cluster state with the pods in place."""
    holdings = state.snapshot.ledger.holdings
    outcomes = []
    limits: dict[int, Limits] = {}
    for number, pod in enumerate(sequence.pods):
        holding = holdings.get(pod.uid)
        outcomes.append(
            PodOutcome() if holding is None else pod_outcome(holding.row, holding.shares)
        )
        if holding is None:
            limits[number] = (LimitReport(reason=PENDING_REASON, nodes=0),)
    return _measure(RECORDED, sequence.pods, tuple(outcomes), limits, state)


def _measure(
    name: str,
    pods: Sequence[Pod],
    outcomes: tuple[PodOutcome, ...],
    limits: dict[int, Limits],
    state: ClusterState,
) -> PolicyRun:
    ledger, classifier = state.snapshot.ledger, state.classifier
    return PolicyRun(
        name=name,
        node_names=tuple(ledger.names),
        outcomes=outcomes,
        limits=limits,
        used_rows=rows_in_use(ledger, (pod.uid for pod in pods)),
        devices=measure_usage(ledger),
        fragmentation=measure_fragmentation(
            typical_shapes(pods, classifier), classifier, state.tables
        ),
    )


def _log_run(
    name: str,
    sequence: PodSequence,
    outcomes: Sequence[PodOutcome],
    state: ClusterState,
    reporter: Reporter,
) -> None:
    log, names = reporter.tell, state.snapshot.ledger.names
    placed = sum(outcome.is_placed for outcome in outcomes)
    log(LogLevel.DECISION, "replayed", policy=name, placed=placed, refused=len(outcomes) - placed)
    if log.hears(LogLevel.DEBUG):
        for pod, outcome in zip(sequence.pods, outcomes, strict=True):
            node = names[outcome.row] if outcome.is_placed else ""
            log(LogLevel.DEBUG, "pod_replayed", policy=name, pod=pod.key, node=node)
