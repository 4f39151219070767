"""Places pods in timeline order, with one attempt each and no preemption."""

from collections.abc import Iterator, Sequence

import msgspec

from springtide.engine.placement.best_fit import best_fit
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.replay.timeline import TimelineEvent
from springtide.model.pod import Pod


class ReplayedPod(msgspec.Struct, frozen=True, kw_only=True):
    """A pod's index, class and placement, which is None if it fits no node."""

    pod: int
    pod_class: PodClass
    placement: Placement | None


def replay_pods(
    pods: Sequence[Pod],
    order: Sequence[TimelineEvent],
    classifier: PodClassifier,
    tables: ClassTables,
) -> Iterator[ReplayedPod]:
    """Yield each arrival's result while the ledger reflects the state right after it."""
    ledger = tables.ledger
    for event in order:
        pod = pods[event.pod]
        if event.is_departure:
            if pod.uid in ledger.holdings:
                ledger.release(pod.uid)
            continue
        pod_class = classifier.classify(pod)
        placement = best_fit(pod_class, tables)
        if placement is not None:
            ledger.hold(holding_of(pod.uid, pod_class, placement))
        yield ReplayedPod(pod=event.pod, pod_class=pod_class, placement=placement)
