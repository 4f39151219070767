"""Placing pods in turn on the nodes of a ledger: the live decision, taken once a pod.

A pod that no node takes when it comes is refused for good; nobody is evicted for it, and it does not
come again. Whoever asks for the answers gets each while the ledger is as it was decided on, or, for a
pod that is placed, with the pod on it.
"""

from collections.abc import Iterator, Sequence

import msgspec

from springtide.engine.placement.best_fit import best_fit
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.replay.timeline import TimelineEvent
from springtide.model.pod import Pod


class ReplayedPod(msgspec.Struct, frozen=True, kw_only=True):
    """What became of one pod, by its place among all; no placement means that no node takes it."""

    pod: int
    pod_class: PodClass
    placement: Placement | None


def replay_pods(
    pods: Sequence[Pod],
    order: Sequence[TimelineEvent],
    classifier: PodClassifier,
    tables: ClassTables,
) -> Iterator[ReplayedPod]:
    """Yield the answer for each pod that comes; the ledger of the tables holds who stays."""
    ledger = tables.ledger
    for turn in order:
        pod = pods[turn.pod]
        if turn.is_departure:
            if pod.uid in ledger.holdings:
                ledger.release(pod.uid)
            continue
        pod_class = classifier.classify(pod)
        placement = best_fit(pod_class, tables)
        if placement is not None:
            ledger.hold(holding_of(pod.uid, pod_class, placement))
        yield ReplayedPod(pod=turn.pod, pod_class=pod_class, placement=placement)
