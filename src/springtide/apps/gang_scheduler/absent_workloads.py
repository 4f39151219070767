"""Finds out whether an evicted workload that has no pods still wants them.

Without an answer, as for a kind that may not be read, the workload is expected for `ABSENT_S_MAX`.
"""

from collections.abc import Awaitable, Callable, Collection, Iterator
from functools import partial
from math import inf
from typing import Final

import msgspec

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.owners import is_readable, read_owner
from springtide.base.annotations import SUSPENDED_LABEL
from springtide.edge.cluster import ForbiddenError
from springtide.engine.gang_scheduler.history import History
from springtide.model.pod import Owner
from springtide.state.timeline.workloads import stored_state
from springtide.wire.documents import decode
from springtide.wire.k8s.job_endings import ending_of
from springtide.wire.k8s.workloads import WorkloadEntry
from springtide.wire.source import InputSource

CHECK_S: Final = 5.0
_READS_MAX: Final = 16
"""In each `CHECK_S`, only the workloads that were read longest ago are read again."""


class AbsentWorkloads:
    """Reads such workloads, and forgets those that have ended. Do not call it during a cycle."""

    def __init__(
        self, context: GangContext, history: History, on_ended: Callable[[], None]
    ) -> None:
        self._on_ended = on_ended
        self._context = context
        self._history = history
        self._read_s: dict[str, float] = {}
        self._due_s = -inf
        self._ended: set[str] = set()

    def forget_ended(self) -> None:
        while self._ended:
            self._history.evicted.release(self._ended.pop())

    def reads(self, absent: Collection[str]) -> Iterator[tuple[str, Callable[[], Awaitable[None]]]]:
        """Yield each owner that is due, with a function that reads it. `absent` has job keys."""
        now_s, records = self._context.clock.monotonic_s(), self._history.cache.records
        if not absent or now_s < self._due_s:
            return
        self._due_s = now_s + CHECK_S
        self._read_s = {
            key: self._read_s.get(key, -inf)
            for key, record in records.items()
            if record.preemption and record.wanted.job in absent
        }
        for key in sorted(self._read_s, key=self._read_s.__getitem__)[:_READS_MAX]:
            self._read_s[key] = now_s
            kind, namespace, name, *_ = f"{records[key].wanted.workload}//".split("/")
            if is_readable(kind):
                owner = Owner(kind=kind, name=name, uid="")
                yield key, partial(self._read, key, namespace, owner)

    async def _read(self, key: str, namespace: str, owner: Owner) -> None:
        try:
            obj = await read_owner(self._context, namespace, owner)
        except ForbiddenError:
            return
        if obj is not None and not obj["metadata"].get("deletionTimestamp"):
            workloads = decode([InputSource(owner.name, msgspec.json.encode(obj))]).workloads
            if not any(map(_is_over, workloads.values())):
                return
        self._ended.add(key)
        self._on_ended()


def _is_over(entry: WorkloadEntry) -> bool:
    if ending_of(entry) is not None:
        return True
    is_ours_to_resume = SUSPENDED_LABEL in entry.workload.metadata.labels
    return stored_state(entry).is_suspended and not is_ours_to_resume
