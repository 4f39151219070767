"""Chooses the images that nodes should have before the pods that need them arrive.

A gang takes whichever nodes are free first, and nothing tells when a pod ends or a service scales.
So it pulls on the nodes of several futures, the most likely first, while their disks have room.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import chain
from typing import Final

import msgspec

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.queues import unbound
from springtide.engine.gang_scheduler.services import is_service
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Assignment, Job, Task

_WORKLOADS_PER_NODE_MAX: Final = 3
"""The images of more would push each other off the node's disk. Running workloads count."""
_SPARE_NODES: Final = 2
"""A gang pulls on so many nodes more than it has pods, and a service than it has left."""
_JOBS_MAX: Final = 8
"""Only so many services, and so many running gangs, are considered."""
_GROWTH_S: Final = 5400
"""A service counts as growing for so long after a replica has started."""


class Pull(msgspec.Struct, frozen=True, kw_only=True):
    """A node on which a pod like that of the task may start, and which should have its images."""

    job: str
    task: Task
    node: str


def likely_nodes(
    session: Session,
    waiting: Sequence[Job],
    plans: Sequence[Sequence[Assignment]],
    deletion_costs: Mapping[str, int],
) -> list[Pull]:
    """Return the images that nodes should have, the most urgent first. They may have them already."""
    jobs = [job for job in session.jobs.values() if job.resource and job.running]
    services = [job for job in jobs if is_service(job.running[0].pod)]
    training = [job for job in jobs if not is_service(job.running[0].pod)]
    singles = [task for job in training if job.minimum == 1 for task in job.running]
    # In the order in which they would be evicted.
    victims = sorted(
        (job for job in training if job.minimum > 1),
        key=lambda job: (job.priority, sum(task.count for task in job.running)),
    )[:_JOBS_MAX]
    gangs = [job for job in waiting if job.minimum > 1]
    choice = _Choice(session, jobs)

    # 1. The expected placements, and the nodes that are free now.
    for item in chain(*plans):
        choice.add(session.jobs[item.job], item.task, [item.holding.row], 1)
    choice.add_spares(gangs)
    # 2. The next nodes of services that have scaled in. Pulls for gangs push their images out.
    shrunk = [job for job in services if len(session.preference(job).previous) > len(job.tasks)]
    futures = [(), singles, *(victim.running for victim in victims)]
    for service in shrunk[:_JOBS_MAX]:
        choice.add_next(service, futures, only_left=bool(gangs) and _can_wait(session, service))
    if not gangs:
        return list(choice.pulls.values())
    # 3. The other futures are less likely, and do not replace the image of another waiting gang.
    for gang in gangs:
        choice.keep(gang.pending[-1])
    with _without(session, singles):
        choice.add_spares(gangs)
    # 4. A service takes a few nodes of the gang that it evicts, and leaves the others.
    for victim in victims:
        with _without(session, victim.running):
            choice.add_spares(gang for gang in gangs if _has_slots(session, gang))
    # 5. Services scale in at different rates, so the replicas may leave in another order.
    replicas = [task for job in services for task in job.running if task.pod.uid in deletion_costs]
    replicas.sort(key=lambda task: deletion_costs[task.pod.uid])
    in_order = [row for task in replicas if (row := session.row_of(task)) is not None]
    with _without(session, replicas):
        choice.add_spares(gangs, in_order)
    # 6. The other nodes of the services that can wait.
    for service in shrunk[:_JOBS_MAX]:
        choice.add_next(service, futures, only_left=False)
    return list(choice.pulls.values())


class _Choice:
    """The pulls so far, and the images that each row is to hold."""

    def __init__(self, session: Session, running: Iterable[Job]) -> None:
        self.pulls: dict[tuple[int, tuple[str, ...]], Pull] = {}
        self._session = session
        self._images: dict[int | None, set[tuple[str, ...]]] = defaultdict(set)
        for job in running:
            for task in job.running:
                if task.count:
                    self._images[session.row_of(task)].add(task.pod.preferences.images)

    def add(self, job: Job, task: Task, rows: Iterable[int], count: int) -> None:
        """Choose the first `count` rows that have room for a task's images and are not chosen."""
        images, names = task.pod.preferences.images, self._session.ledger.names
        for row in rows:
            has_room = len(self._images[row] - {images}) < _WORKLOADS_PER_NODE_MAX
            if has_room and (row, images) not in self.pulls:
                self._images[row].add(images)
                self.pulls[row, images] = Pull(job=job.key, task=task, node=names[row])
                if not (count := count - 1):
                    return

    def add_spares(self, gangs: Iterable[Job], among: Sequence[int] | None = None) -> None:
        """Choose for each gang enough rows that fit it now, by default those with its image first."""
        for gang in gangs:
            rows = _fitting_rows(self._session, gang, gang.pending[-1])
            if among is not None:
                fitting = set(rows)
                rows = [row for row in among if row in fitting]
            self.add(gang, gang.pending[-1], rows, len(gang.pending) + _SPARE_NODES)

    def add_next(self, service: Job, futures: Iterable[Sequence[Task]], *, only_left: bool) -> None:
        """Choose the rows that a service would take next, or only those of them that it has left."""
        session, names = self._session, self._session.ledger.names
        left = set(session.preference(service).previous.values())
        left -= {task.pod.node_name for task in service.running}
        chosen = sum(item.job == service.key for item in self.pulls.values())
        rows = _next_rows(session, service, futures)
        if only_left:
            rows = (row for row in rows if names[row] in left)
        if (count := len(left) + _SPARE_NODES - chosen) > 0:
            with suppress(InvalidJobError):
                self.add(service, service.running[-1], rows, count)

    def keep(self, task: Task) -> None:
        """Count a task's images on the rows that have them."""
        for row in self._session.has_image(task).nonzero()[0].tolist():
            self._images[row].add(task.pod.preferences.images)


@contextmanager
def _without(session: Session, tasks: Iterable[Task]) -> Iterator[None]:
    with session.trial():
        for task in tasks:
            session.release(task.pod.uid)
        yield


def _can_wait(session: Session, service: Job) -> bool:
    """Return whether a service is not growing, and a pull would delay only one of its replicas."""
    nodes = session.preference(service).previous.values()
    starts_s = (parse_timestamp(task.pod.started) or session.now_s for task in service.tasks)
    return len(set(nodes)) == len(nodes) and session.now_s - max(starts_s) >= _GROWTH_S


def _has_slots(session: Session, gang: Job) -> bool:
    slots = session.evaluate(gang, gang.pending[-1]).slots(gang.minimum)
    return int(slots.sum()) >= gang.minimum


def _fitting_rows(session: Session, job: Job, task: Task) -> list[int]:
    """Return the rows that take a task, those with its image first."""
    rows = session.candidates(job, task)
    ordered: list[int] = rows[(~session.has_image(task)[rows]).argsort(kind="stable")].tolist()
    return ordered


def _next_rows(session: Session, service: Job, futures: Iterable[Sequence[Task]]) -> Iterator[int]:
    """Yield the rows on which a service would start another pod after each set of tasks has left."""
    task = service.pending[-1] if service.pending else unbound(service.running[-1])
    own = {session.row_of(replica) for replica in service.running}
    for leaving in futures:
        with _without(session, leaving):
            rows = _fitting_rows(session, service, task)
        yield from (row for row in rows if row not in own)
