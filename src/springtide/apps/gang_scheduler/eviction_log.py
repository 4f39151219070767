"""Reports the pods that were really evicted: one log entry, one Event and one count per job."""

from collections.abc import Callable
from typing import Final

import msgspec

from springtide.apps.gang_scheduler.context import GangContext
from springtide.base.formatting import join_truncated, pluralize
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import CONFIG_MAP, NotFoundError
from springtide.engine.gang_scheduler.lost_work import unsaved_work
from springtide.engine.gang_scheduler.services import is_service
from springtide.model.gang_job import Eviction, EvictionReason, Job, Task
from springtide.model.pod import Pod
from springtide.wire.errors import MalformedObjectError
from springtide.wire.gang_evictions import (
    ENTRIES_MAX,
    RECENT_KEY,
    RecentEviction,
    decode_recent,
    encode_recent,
    within_bounds,
)
from springtide.wire.gang_state import STATUS_KEY, config_map_name

OPEN_S_MAX: Final = 30.0
"""How long an entry waits for the rest of its pods, whose evictions are being retried."""
_NOTED_S: Final = 3600.0
"""How long a pod is remembered, so that no retry counts it again."""

TellOwner = Callable[[Job, Pod, str, str], None]
"""Takes a job, one of its evicted pods, and the reason and the message of an event."""


class _OpenEntry(msgspec.Struct, frozen=True, kw_only=True):
    job: Job
    first: Eviction
    at_s: float
    tasks: list[Task]


class EvictionLog:
    """The recent evictions for the status ConfigMap. `restore` adds those of earlier leaders."""

    def __init__(self, context: GangContext, tell_owner: TellOwner) -> None:
        self.is_restored = False
        self.is_changed = False
        self._context = context
        self._tell_owner = tell_owner
        self._entries: list[RecentEviction] = []
        self._open: dict[str, dict[tuple[EvictionReason, str], _OpenEntry]] = {}
        self._noted_s: dict[str, float] = {}

    async def restore(self) -> None:
        """Add the list of the previous leader, unless it is damaged. Raises `ClusterError`."""
        context = self._context
        name = config_map_name(context.scheduler_name, STATUS_KEY)
        try:
            status = await context.cluster.read(CONFIG_MAP, name, namespace=context.namespace)
            self._entries += decode_recent(status.data.get(RECENT_KEY, ""))
        except NotFoundError:
            pass
        except MalformedObjectError as error:
            context.report_error("restore_evictions", error)
        self.is_restored = self.is_changed = True

    def note(self, job: Job, eviction: Eviction, preemptor: str) -> None:
        """Note that a pod is evicted, for the workload `preemptor` if there is one."""
        pod, now_s = eviction.task.pod, self._context.wall_clock.unix_s()
        # A restart after a fault also deletes pods that never ran, and those that are slow to end.
        if not pod.node_name or pod.is_terminating or pod.uid in self._noted_s:
            return
        self._noted_s[pod.uid] = now_s
        new = _OpenEntry(job=job, first=eviction, at_s=now_s, tasks=[])
        entry = self._open.setdefault(job.key, {}).setdefault((eviction.reason, preemptor), new)
        entry.tasks.append(eviction.task)

    def close(self, job_key: str) -> None:
        """Finish a job's entries: list them, count them in the metrics, and record their Events."""
        for (_, preemptor), item in self._open.pop(job_key, {}).items():
            entry, pod = _entry(item, preemptor), item.first.task.pod
            self._entries = [entry, *self._entries[: ENTRIES_MAX - 1]]
            self._context.metrics.namespaces.count_eviction(pod.namespace, entry.lost_device_hours)
            self._tell_owner(item.job, pod, entry.reason, _message(entry, item))
            self.is_changed = True

    def close_older(self, age_s: float) -> None:
        """Finish the entries of this age, without the pods whose evictions keep failing."""
        now_s = self._context.wall_clock.unix_s()
        for key, items in list(self._open.items()):
            if any(now_s - item.at_s >= age_s for item in items.values()):
                self.close(key)

    def encode(self) -> str:
        """Drop old and surplus entries, and return the text to store in the ConfigMap."""
        now_s = self._context.wall_clock.unix_s()
        self._noted_s = {
            uid: at_s for uid, at_s in self._noted_s.items() if now_s - at_s < _NOTED_S
        }
        self._entries = within_bounds(self._entries, now_s)
        self.is_changed = False
        return encode_recent(self._entries)


def _entry(item: _OpenEntry, preemptor: str) -> RecentEviction:
    job, tasks = item.job, item.tasks
    is_training = any(task.count and not is_service(task.pod) for task in tasks)
    return RecentEviction(
        time=format_timestamp(item.at_s),
        workload=job.workload,
        evicted_for=preemptor,
        reason=item.first.reason.value,
        pods=len(tasks),
        devices=sum(task.count for task in tasks),
        resource=job.resource,
        lost_device_hours=round(unsaved_work(job, tasks, item.at_s) / 3600, 4),
        is_assumed=is_training and not job.checkpoints_s,
    )


def _message(entry: RecentEviction, item: _OpenEntry) -> str:
    names = join_truncated(sorted(task.pod.name for task in item.tasks))
    text = f"Evicted {pluralize(entry.pods, 'pod')} ({names})"
    if entry.devices:
        text += f" with {entry.devices} {entry.resource}"
    text += f" for {entry.evicted_for}." if entry.evicted_for else f": {item.first.message}."
    text += f" Lost work: {entry.lost_device_hours:.1f} device hours"
    if entry.is_assumed:
        text += ", assumed because the job states no checkpoint"
    return f"{text}. {item.first.advice}".rstrip()
