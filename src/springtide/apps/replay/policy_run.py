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
from springtide.state.reporter import Reporter

Limits = tuple[LimitReport, ...]

NO_NODE: Final = LimitReport(reason="there is no node", nodes=0)

WAITS = "waits for a node"
PROGRESS_EVERY = 100


class RejectionReasonCache:
    """Rejection reasons per pod class, cached until the ledger changes."""

    def __init__(self, tables: ClassTables) -> None:
        self._tables = tables
        self._position = -1
        self._known: dict[PodClass, Limits] = {}

    def of(self, pod_class: PodClass) -> Limits:
        """Return the reasons, the most frequent first. The class must fit no node."""
        position = self._tables.ledger.changes.position
        if position != self._position:
            self._position, self._known = position, {}
        found = self._known.get(pod_class)
        if found is None:
            found = self._known[pod_class] = self._found(pod_class)
        return found

    def _found(self, pod_class: PodClass) -> Limits:
        one_pool = np.zeros(self._tables.ledger.count, np.intp)
        found, _ = limits_by_pool(current_rejections(pod_class, self._tables), one_pool, pools=1)
        return found or (NO_NODE,)


class PolicyRun(msgspec.Struct, frozen=True, kw_only=True):
    """Each pod's placement (`fates`), by index, and the final cluster usage.

    `limits` are the reasons for rejected pods, `names` the node names by row, and `used` the rows
    with replayed pods at the end.
    """

    name: str
    names: Sequence[str]
    fates: tuple[PodOutcome, ...]
    limits: dict[int, Limits]
    used: frozenset[int]
    devices: tuple[FamilyUtilization, ...]
    fragments: tuple[FamilyFragmentation, ...]


class PodSequence(msgspec.Struct, frozen=True, kw_only=True):
    """The pods to replay, and the order of their arrivals and departures."""

    pods: tuple[Pod, ...]
    order: tuple[TimelineEvent, ...]


def run_policy(name: str, cast: PodSequence, stage: ClusterState, onlooker: Reporter) -> PolicyRun:
    """Replay under one policy, modifying the cluster state."""
    onlooker.progress.begin(f"Replaying under {name}")
    reasons = RejectionReasonCache(stage.tables)
    fates = [PodOutcome()] * len(cast.pods)
    limits: dict[int, Limits] = {}
    placed = 0
    results = replay_pods(cast.pods, cast.order, stage.classifier, stage.tables)
    for number, result in enumerate(results):
        placement = result.placement
        if placement is None:
            limits[result.pod] = reasons.of(result.pod_class)
        else:
            fates[result.pod] = pod_outcome(placement.row, placement.shares)
            placed += 1
        if number % PROGRESS_EVERY == 0:
            onlooker.progress.placed(placed, len(cast.pods))
    _log_run(name, cast, fates, stage, onlooker)
    return _measure(name, cast.pods, tuple(fates), limits, stage)


def recorded_run(cast: PodSequence, stage: ClusterState) -> PolicyRun:
    """Read the recorded placement from a cluster state with the pods in place."""
    holdings = stage.picture.ledger.holdings
    fates = []
    limits: dict[int, Limits] = {}
    for number, pod in enumerate(cast.pods):
        holding = holdings.get(pod.uid)
        fates.append(PodOutcome() if holding is None else pod_outcome(holding.row, holding.shares))
        if holding is None:
            limits[number] = (LimitReport(reason=WAITS, nodes=0),)
    return _measure(RECORDED, cast.pods, tuple(fates), limits, stage)


def _measure(
    name: str,
    pods: Sequence[Pod],
    fates: tuple[PodOutcome, ...],
    limits: dict[int, Limits],
    stage: ClusterState,
) -> PolicyRun:
    ledger, classifier = stage.picture.ledger, stage.classifier
    return PolicyRun(
        name=name,
        names=tuple(ledger.names),
        fates=fates,
        limits=limits,
        used=rows_in_use(ledger, (pod.uid for pod in pods)),
        devices=measure_usage(ledger),
        fragments=measure_fragmentation(typical_shapes(pods, classifier), classifier, stage.tables),
    )


def _log_run(
    name: str,
    cast: PodSequence,
    fates: Sequence[PodOutcome],
    stage: ClusterState,
    onlooker: Reporter,
) -> None:
    log, names = onlooker.tell, stage.picture.ledger.names
    placed = sum(each.is_placed for each in fates)
    log(LogLevel.DECISION, "replayed", policy=name, placed=placed, refused=len(fates) - placed)
    if log.hears(LogLevel.DEBUG):
        for pod, each in zip(cast.pods, fates, strict=True):
            node = names[each.row] if each.is_placed else ""
            log(LogLevel.DEBUG, "pod_replayed", policy=name, pod=pod.key, node=node)
