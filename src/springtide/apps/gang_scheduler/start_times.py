"""Measures the time from a pod's eviction or submission until it runs, as `gang simulate` does."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.services import is_service
from springtide.model.gang_job import Assignment, Eviction, Job, Task
from springtide.model.pod import Pod


class StartTimes:
    """Times each pod from its creation or its rank's eviction, until its whole gang runs.

    `ttl_s` is how long an eviction is remembered for a rank that gets no new pod.
    """

    def __init__(self, ttl_s: float) -> None:
        self._ttl_s = ttl_s
        self._evicted_s: dict[tuple[str, int], tuple[str, float]] = {}
        self._starting: dict[str, dict[str, tuple[Task, float]]] = defaultdict(dict)

    def note_evictions(
        self, evictions: Sequence[Eviction], jobs: Mapping[str, Job], now_s: float
    ) -> None:
        """Remember when each rank was evicted, except those of services, which come and go."""
        if not evictions:
            return
        self._evicted_s = {
            rank: entry for rank, entry in self._evicted_s.items() if now_s - entry[1] < self._ttl_s
        }
        for eviction in evictions:
            task, owner = eviction.task, jobs[eviction.job].owner
            uid, _ = self._evicted_s.get((owner, task.rank), ("", 0))
            if owner and task.count and not is_service(task.pod) and uid != task.pod.uid:
                self._evicted_s[owner, task.rank] = task.pod.uid, now_s

    def note_bound(self, assignment: Assignment, job: Job | None, now_s: float) -> None:
        """Start to watch a pod that was just bound, until it runs."""
        task = assignment.task
        created_s = parse_timestamp(task.pod.created) or now_s
        _, evicted_s = self._evicted_s.pop((job.owner if job else "", task.rank), ("", created_s))
        group = assignment.job if job and job.minimum > 1 else task.pod.uid
        self._starting[group][task.pod.uid] = task, min(created_s, evicted_s)

    def finished(self, pods: Mapping[str, Pod], now_s: float) -> Iterator[tuple[str, float]]:
        """Yield the kind of workload and the time of each pod that now runs, and forget it."""
        for group, members in list(self._starting.items()):
            live = [
                (task, since_s, pod.phase)
                for task, since_s in members.values()
                if (pod := pods.get(task.pod.key)) and pod.uid == task.pod.uid
            ]
            if not any(phase == "Pending" for _, _, phase in live):
                del self._starting[group]
                # A gang that lost a pod before it ran has not started.
                for task, since_s, phase in live if len(live) == len(members) else ():
                    if phase != "Failed":
                        yield _kind(task), max(now_s - since_s, 0)


def _kind(task: Task) -> str:
    if not task.count or not (task.pod.owner or task.pod.gang_links):
        return "other"
    return "inference" if is_service(task.pod) else "training"
