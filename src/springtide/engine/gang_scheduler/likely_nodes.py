"""Chooses the nodes that should have a pod's images before the pod arrives.

These are the nodes where a waiting job is expected to start, and some that are free now. Nodes that
only an eviction or an unexpected end would free are left out, since few pulls there are ever used.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

import msgspec

from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.queues import unbound
from springtide.engine.gang_scheduler.services import is_service
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Assignment, Job, Task

_SPARE_NODES: Final = 2
"""The free nodes that are prepared beyond a gang's pods, or beyond the nodes a service has left."""
_SERVICES_MAX: Final = 8


class Pull(msgspec.Struct, frozen=True, kw_only=True):
    """An image pull: a pod like the `task` may start on the `node`, and needs its images there."""

    job: str
    task: Task
    node: str


def likely_nodes(
    session: Session, waiting: Sequence[Job], plans: Sequence[Sequence[Assignment]]
) -> list[Pull]:
    """Return the wanted pulls, the most urgent first. A node may have the images already."""
    pulls = []
    # 1. The expected placements.
    for plan in plans:
        pulls += [Pull(job=item.job, task=item.task, node=item.node) for item in plan]
    # 2. A gang starts as soon as enough nodes are free, so it will probably use those that are.
    for gang in waiting:
        if gang.minimum > 1:
            pulls += _on_free_nodes(session, gang, gang.pending[-1], len(gang.pending))
    # 3. A service that has scaled in will probably scale out again.
    for service in islice(_scaled_in_services(session), _SERVICES_MAX):
        left = set(session.preference(service).previous.values())
        left -= {task.pod.node_name for task in service.running}
        task = service.pending[-1] if service.pending else unbound(service.running[-1])
        with suppress(InvalidJobError):  # `validate_job` reports it.
            pulls += _on_free_nodes(session, service, task, len(left))
    unique: dict[tuple[str, tuple[str, ...]], Pull] = {}
    for item in pulls:
        unique.setdefault((item.node, item.task.pod.preferences.images), item)
    return list(unique.values())


def _scaled_in_services(session: Session) -> Iterator[Job]:
    for job in session.jobs.values():
        is_running = job.resource and job.running and is_service(job.running[0].pod)
        if is_running and len(session.preference(job).previous) > len(job.tasks):
            yield job


def _on_free_nodes(session: Session, job: Job, task: Task, count: int) -> list[Pull]:
    """Return pulls on a few more than `count` new nodes that fit, those with the image first."""
    own = {session.row_of(other) for other in job.running}
    has_image = session.has_image(task)
    rows = [row for row in session.candidates(job, task).tolist() if row not in own]
    rows.sort(key=lambda row: not has_image[row])
    names = session.ledger.names
    return [Pull(job=job.key, task=task, node=names[row]) for row in rows[: count + _SPARE_NODES]]
