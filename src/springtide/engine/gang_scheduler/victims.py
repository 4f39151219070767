"""Decides which pods are evicted together, and in which order such victims are considered.

A gang is evicted whole, except for the pods or blocks that it runs beyond its minimum.
A PodGroup's `disruptionMode` can rule that exception out.
What is kept for the `minResources` of a running job can also be taken without its pods.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from springtide.engine.gang_scheduler.lost_work import lost_work
from springtide.engine.gang_scheduler.min_resources import kept
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.queues import requested
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Job, Task
from springtide.model.team import AdmittedPod

_PREEMPTABLE: Final = "volcano.sh/preemptable"
_SYSTEM_CRITICAL_PRIORITY: Final = 2_000_000_000

Tier = tuple[bool, int, bool, bool]


class EvictionCost(NamedTuple):
    """What evicting a victim costs, compared field by field. An unbound placement is the cheapest.

    The `priority` of a job that Kueue has admitted is that of its Workload.
    A victim whose job may never run again `is_fatal`, and so is the last of its priority.
    """

    is_running: bool
    priority: int
    is_fatal: bool
    stops_job: bool
    work: int

    @property
    def tier(self) -> Tier:
        """Return the fields that no saving of work outweighs."""
        return self.is_running, self.priority, self.is_fatal, self.stops_job


class Victim(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """Pods that can only be evicted together. `rows` has the same pods by node.

    A victim without pods stands for the room kept for its job's `minResources` or lost ranks.
    """

    job: Job
    tasks: Sequence[Task]
    rows: Mapping[int, Sequence[Task]]
    cost: EvictionCost


def collect_victims(session: Session, excluded: Container[str]) -> list[Victim]:
    """Return the possible victims, cheapest and then youngest first, without `excluded` uids."""
    victims = []
    for job in reversed(session.jobs.values()):
        for tasks, stops_job in _eviction_sets(session, job):
            if any(task.pod.uid in excluded or is_protected(job, task) for task in tasks):
                continue
            rows = defaultdict(list)
            for task in tasks:
                rows[session.ledger.holdings[task.pod.uid].row].append(task)
            running = [task.pod for task in tasks if task.pod.node_name]
            cost = EvictionCost(
                is_running=bool(running),
                priority=_priority(session, job, tasks),
                is_fatal=any(map(session.input.ends_job, running)),
                stops_job=stops_job,
                work=lost_work(session, job, tasks),
            )
            victims.append(Victim(job=job, tasks=tasks, rows=rows, cost=cost))
        if job.key in session.history.lost_ranks.losses:
            victims += _room_of_lost_ranks(session, job)
        elif job.group and job.group.min_resources and job.running:
            victims += _placeholders(session, job, excluded)
    return sorted(victims, key=lambda victim: victim.cost)


def order_victims(
    session: Session, victims: Sequence[Victim], resource: str, amount: int
) -> list[Victim]:
    """Order victims so that those which together free `amount` on one node are adjacent."""
    _, free = session.account(resource).amounts()
    free %= max(amount, 1)
    partial: dict[int, list[Victim]] = defaultdict(list)
    bundles = []
    for victim in victims:
        for row, tasks in victim.rows.items():
            if freed := requested(tasks, resource):
                partial[row].append(victim)
                free[row] += freed
                if free[row] >= amount:
                    free[row] -= amount
                    bundles.append(partial.pop(row))
        # The room of lost ranks has no pods to count, and comes before any eviction.
        if not (victim.tasks or victim.cost.is_running):
            bundles.append([victim])
    bundles.sort(key=_bundle_cost)
    # The others may still be in the way through another resource, a port or anti-affinity.
    return list(dict.fromkeys([*(item for bundle in bundles for item in bundle), *victims]))


def tasks_of(victims: Iterable[Victim]) -> dict[str, tuple[Job, Task]]:
    """Return the victims' pods by uid, each once: a gang overlaps with its own spare pods."""
    return {task.pod.uid: (victim.job, task) for victim in victims for task in victim.tasks}


def admission_of(session: Session, tasks: Sequence[Task]) -> AdmittedPod | None:
    """Return Kueue's admission of these pods, read from the last, since helper pods come first."""
    return session.input.kueue.admitted.get(tasks[-1].pod.uid) if tasks else None


def _priority(session: Session, job: Job, tasks: Sequence[Task]) -> int:
    admitted = admission_of(session, tasks)
    return admitted.priority if admitted else job.priority


def _bundle_cost(bundle: Sequence[Victim]) -> tuple[int, ...]:
    costs = [victim.cost for victim in bundle]
    stopped = sum(cost.stops_job for cost in costs)
    return *costs[-1].tier, sum(cost.work for cost in costs), stopped


def _eviction_sets(session: Session, job: Job) -> Iterator[tuple[Sequence[Task], bool]]:
    """Yield each set of a job's pods that can be evicted, and whether that stops the job."""
    placed = [task for task in job.tasks if session.row_of(task) is not None]
    # A gang below its minimum can give up the places of its new pods, and keep the others.
    if 0 < len(job.running) < min(job.minimum, len(placed)):
        yield [task for task in placed if not task.pod.node_name], False
    if placed and job.group and job.group.is_evicted_whole:
        yield placed, True
        return
    size = _block_size(session, job) if len(placed) > 1 else 1
    if job.minimum == size == 1 and not job.role_minimums:
        yield from (((task,), len(placed) == 1) for task in reversed(placed))
        return
    surplus = len(placed) + job.succeeded - job.minimum
    spare = Counter(task.role for task in placed) - Counter(dict(job.role_minimums))
    # Helper pods come first, so blocks are aligned with the end.
    for end in range(len(job.tasks), size - 1, -size) if surplus > 0 else ():
        block = [task for task in job.tasks[end - size : end] if session.row_of(task) is not None]
        roles = Counter(task.role for task in block)
        if 0 < len(block) <= surplus and roles <= spare:
            surplus -= len(block)
            spare -= roles
            yield block, False
    if placed:
        yield placed, True


def _placeholders(session: Session, job: Job, excluded: Container[str]) -> Iterator[Victim]:
    """Yield the room kept for a job's `minResources`. Its pods alone may be within the quota."""
    if any(task.pod.uid in excluded or is_protected(job, task) for task in job.tasks):
        return
    if rows := dict.fromkeys([holding.row for holding in kept(session, job)], ()):
        # A job cannot work without the pods that it still lacks, so this costs as much as its end.
        work = lost_work(session, job, job.tasks)
        cost = EvictionCost(
            is_running=True,
            priority=_priority(session, job, job.tasks),
            is_fatal=False,
            stops_job=True,
            work=work,
        )
        yield Victim(job=job, tasks=(), rows=rows, cost=cost)


def _room_of_lost_ranks(session: Session, job: Job) -> Iterator[Victim]:
    """Yield the room kept for lost ranks as an unbound victim: taking that room loses no work."""
    if rows := dict.fromkeys([holding.row for holding in kept(session, job)], ()):
        cost = EvictionCost(
            is_running=False, priority=job.priority, is_fatal=False, stops_job=True, work=0
        )
        yield Victim(job=job, tasks=(), rows=rows, cost=cost)


def _block_size(session: Session, job: Job) -> int:
    try:
        return session.policy(job).block_size
    except InvalidJobError:
        return 1


def is_protected(job: Job, task: Task) -> bool:
    """Return whether a pod is never a victim: a system pod, or one marked as not preemptable."""
    pod = task.pod
    marks = (pod.annotations, pod.labels, job.annotations, job.labels)
    return (
        pod.namespace == "kube-system"
        or pod.spec.priority >= _SYSTEM_CRITICAL_PRIORITY
        or any(mark.get(_PREEMPTABLE, "").lower() in {"false", "f", "0"} for mark in marks)
    )
