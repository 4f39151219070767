"""Warns when a job takes an evicted pod that exited with 0 for one that has done its work."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Final

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.owners import read_owner
from springtide.base.annotations import UNTRACKED_LABEL
from springtide.base.formatting import pluralize
from springtide.engine.gang_scheduler.services import is_service
from springtide.model.event import RecordEvent
from springtide.model.gang_job import Eviction
from springtide.model.pod import Owner, Pod
from springtide.state.gangs.definition import SUCCEEDED
from springtide.wire.k8s.job_completions import counted_as_complete

_READ_DELAYS_S: Final = (5.0, 25.0)
"""The waits before each look at the owner, whose controller needs time to count the pods."""


class SucceededVictims:
    """Follows each victim until it has ended, is gone or is spared."""

    def __init__(self, context: GangContext, record: Callable[[str, RecordEvent], None]) -> None:
        self._context = context
        self._record = record
        self._victims: dict[str, Pod] = {}
        self._succeeded: dict[Owner, list[Pod]] = {}

    def follow(self, evictions: Iterable[Eviction]) -> None:
        """Start to follow a cycle's planned victims, including those that Volcano evicts itself."""
        pods = self._context.informers.cache.pods
        for uid, victim in list(self._victims.items()):
            pod = pods.get(victim.key)
            if pod is None or pod.uid != uid or not pod.is_terminating:
                del self._victims[uid]
        for eviction in evictions:
            victim = eviction.task.pod
            if not (is_service(victim) or victim.is_finished):
                self._victims[victim.uid] = victim

    def on_pod(self, pod: Pod) -> None:
        """Note a victim's final phase. The pod is often gone before a cycle could see it."""
        if not pod.is_finished or self._victims.pop(pod.uid, None) is None:
            return
        is_counted = pod.is_terminating and UNTRACKED_LABEL not in pod.labels
        if pod.phase == SUCCEEDED and is_counted and pod.owner:
            self._succeeded.setdefault(pod.owner, []).append(pod)

    def checks(self) -> Iterator[tuple[Owner, Callable[[], Awaitable[None]]]]:
        """Yield the work to do for each owner of victims that have succeeded."""
        for owner in self._succeeded:
            yield owner, partial(self._check, owner)

    async def _check(self, owner: Owner) -> None:
        pods = self._succeeded.pop(owner)
        namespace = pods[0].namespace
        key = f"{namespace}/{owner.name}"
        self._context.log("victims_succeeded", job=key)
        for delay_s in _READ_DELAYS_S:
            await asyncio.sleep(delay_s)
            pods += self._succeeded.pop(owner, ())
            obj = await read_owner(self._context, namespace, owner)
            if obj is None:
                return
            if counted := counted_as_complete(obj, pods):
                self._record(key, _warning(owner, obj, counted))
                return


def _warning(owner: Owner, obj: dict[str, Any], pods: Sequence[Pod]) -> RecordEvent:
    """Return an event on the owner, which outlasts the pods and their PodGroup."""
    namespace = pods[0].namespace
    return RecordEvent(
        kind=owner.kind,
        api_version=obj["apiVersion"],
        uid=owner.uid,
        namespace=namespace,
        name=owner.name,
        reason="VictimSucceeded",
        message=(
            f"{pluralize(len(pods), 'evicted pod')} of {owner.kind}/{namespace}/{owner.name} "
            "exited with 0, and will not run again. If the work is not finished, submit the job "
            "again, and make its pods exit with a code other than 0 on SIGTERM."
        ),
        is_warning=True,
    )
