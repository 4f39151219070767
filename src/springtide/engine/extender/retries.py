"""Wakes rejected pods when devices or quota become free.

kube-scheduler retries a rejected pod on a cluster event, or after five minutes. It does not see device
quotas or reservations, and may see a deletion before the extender does. Changing an annotation of the
pod is an event that it always sees.
"""

from collections import OrderedDict
from collections.abc import Sequence
from itertools import islice
from math import inf
from typing import Final

import msgspec
import numpy as np

from springtide.base.annotations import RETRY_AT
from springtide.base.backoff import backoff_delay
from springtide.engine.extender.commands import Commands, PatchPod
from springtide.engine.extender.node_selection import NodePicker
from springtide.engine.extender.nominations import Nominations
from springtide.engine.placement.device_classes import DeviceClassifier
from springtide.model.columns import Rows
from springtide.model.pod import Pod

CHECKS_PER_TICK: Final = 200
WAKES_PER_TICK: Final = 10
FIRST_BACKOFF_S: Final = 5.0


class _Rejection(msgspec.Struct, kw_only=True):
    """A rejected pod. `candidates` has one bit per row, valid while the ledger has this `layout`."""

    pod: Pod
    candidates: bytes
    layout: int
    is_forced: bool = False
    not_before_s: float = -inf
    wake_count: int = 0


class PodRetries:
    """The pods whose last filter call found no node; they are checked round-robin."""

    def __init__(
        self, picker: NodePicker, classes: DeviceClassifier, nominations: Nominations
    ) -> None:
        self._picker = picker
        self._ledger = picker.ledger
        self._classes = classes
        self._nominations = nominations
        self._rejected: OrderedDict[str, _Rejection] = OrderedDict()

    def add(self, pod: Pod, names: Sequence[str]) -> None:
        """Record that all of these nodes rejected the pod."""
        mask = np.zeros(self._ledger.count, np.bool_)
        mask[self._picker.rows_of(names)] = True
        self._rejected[pod.uid] = _Rejection(
            pod=pod, candidates=np.packbits(mask).tobytes(), layout=self._ledger.names_version
        )

    def discard(self, uid: str) -> None:
        """Stop checking a pod."""
        self._rejected.pop(uid, None)

    def force(self, uid: str) -> None:
        """Wake a rejected pod even if it does not fit."""
        if uid in self._rejected:
            self._rejected[uid].is_forced = True

    def candidates(self, uid: str) -> Rows | None:
        """Return the rows that rejected a pod, or None if nodes have been added or removed since."""
        rejection = self._rejected[uid]
        if rejection.layout != self._ledger.names_version:
            return None
        return np.flatnonzero(np.unpackbits(np.frombuffer(rejection.candidates, np.uint8)))

    def fits(self, pod: Pod) -> bool:
        """Return whether a rejected pod would get a node now."""
        rows, pod_class = self.candidates(pod.uid), self._classes.classify(pod)
        if rows is None:
            rows = np.arange(self._ledger.count)
        if not self._picker.fits(pod_class, rows):
            return False
        with self._nominations.applied_to(pod):
            return self._picker.fits(pod_class, rows)

    def wake(self, *, now_s: float) -> Commands:
        """Return patches for pods that fit now, highest priority first.

        The patch is repeated with exponential backoff until the pod is filtered again.
        """
        batch = list(islice(self._rejected.values(), CHECKS_PER_TICK))
        for entry in batch:
            self._rejected.move_to_end(entry.pod.uid)
        due = (
            entry
            for entry in sorted(batch, key=lambda entry: -entry.pod.spec.priority)
            if entry.not_before_s <= now_s and (entry.is_forced or self.fits(entry.pod))
        )
        return tuple(_wake(entry, now_s) for entry in islice(due, WAKES_PER_TICK))


def _wake(rejection: _Rejection, now_s: float) -> PatchPod:
    rejection.not_before_s = now_s + backoff_delay(rejection.wake_count, FIRST_BACKOFF_S)
    rejection.wake_count += 1
    pod, annotations = rejection.pod, {RETRY_AT: str(int(now_s))}
    return PatchPod(uid=pod.uid, namespace=pod.namespace, name=pod.name, annotations=annotations)
