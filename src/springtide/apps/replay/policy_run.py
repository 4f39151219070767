"""One run: the pods of a script under one policy, or as they are recorded, and what it comes to."""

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
    """Finds the reasons for pods as the ledger is; equal pods in a row are looked at once."""

    def __init__(self, tables: ClassTables) -> None:
        self._tables = tables
        self._position = -1
        self._known: dict[PodClass, Limits] = {}

    def of(self, pod_class: PodClass) -> Limits:
        """Return the reasons, the one of most nodes first; no node may take a pod of the class."""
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
    """What became of every pod that came, by its place, and what the cluster holds in the end.

    `limits` are the reasons for pods that no node took. `names` are those of the rows, and `used`
    are the rows on which any of the pods is in the end.
    """

    name: str
    names: Sequence[str]
    fates: tuple[PodOutcome, ...]
    limits: dict[int, Limits]
    used: frozenset[int]
    devices: tuple[FamilyUtilization, ...]
    fragments: tuple[FamilyFragmentation, ...]


class PodSequence(msgspec.Struct, frozen=True, kw_only=True):
    """Who comes, as a stage has them, and in which order they come and go."""

    pods: tuple[Pod, ...]
    order: tuple[TimelineEvent, ...]


def run_policy(name: str, cast: PodSequence, stage: ClusterState, onlooker: Reporter) -> PolicyRun:
    """Return the run of a policy on its stage, which holds the pods afterwards."""
    onlooker.progress.begin(f"Replaying under {name}")
    reasons = RejectionReasonCache(stage.tables)
    fates = [PodOutcome()] * len(cast.pods)
    limits: dict[int, Limits] = {}
    placed = 0
    answers = replay_pods(cast.pods, cast.order, stage.classifier, stage.tables)
    for number, answer in enumerate(answers):
        placement = answer.placement
        if placement is None:
            limits[answer.pod] = reasons.of(answer.pod_class)
        else:
            fates[answer.pod] = pod_outcome(placement.row, placement.shares)
            placed += 1
        if number % PROGRESS_EVERY == 0:
            onlooker.progress.placed(placed, len(cast.pods))
    _log_run(name, cast, fates, stage, onlooker)
    return _measure(name, cast.pods, tuple(fates), limits, stage)


def recorded_run(cast: PodSequence, stage: ClusterState) -> PolicyRun:
    """Return the run that the input records; the stage holds the pods where they are."""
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
    tell, names = onlooker.tell, stage.picture.ledger.names
    placed = sum(each.is_placed for each in fates)
    tell(LogLevel.DECISION, "replayed", policy=name, placed=placed, refused=len(fates) - placed)
    if tell.hears(LogLevel.DEBUG):
        for pod, each in zip(cast.pods, fates, strict=True):
            node = names[each.row] if each.is_placed else ""
            tell(LogLevel.DEBUG, "pod_replayed", policy=name, pod=pod.key, node=node)
