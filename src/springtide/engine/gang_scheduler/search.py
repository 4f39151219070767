"""Adapts a session to `engine.gang_planning`, which tries other orders and domains for a gang."""

from collections import Counter
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from springtide.engine.gang_planning.allocation import try_gang
from springtide.engine.gang_planning.bounds import upper_bounds
from springtide.engine.gang_planning.domain_index import DomainIndex
from springtide.engine.gang_planning.domains import TopologyDomain, list_domains
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Rows
from springtide.model.gang import Gang, GangMember, GangTask
from springtide.model.gang_job import Job
from springtide.model.pod import Pod


def needs_search(session: Session, job: Job) -> bool:
    """Return whether another order or topology domain may let more of a gang's pods start."""
    pods = [task.pod for task in job.pending]
    if (
        len(pods) <= 1
        or not (job.minimum > 1 or pods[0].gang_links)
        or not session.policy(job).is_node_level
    ):
        return False
    first = session.classifier.classify(pods[0])
    return bool(pods[0].spec.neighbours.affinity) or any(
        session.classifier.classify(pod) != first for pod in pods
    )


def search(session: Session, job: Job, place: Callable[[Job], object]) -> None:
    """Assign at least the job's minimum, or nothing. `place` assigns the pending tasks that fit."""
    target = SessionTarget(session, job, place)
    if surplus := try_gang(to_gang(job), target):
        target.place(surplus)


def to_gang(job: Job) -> Gang:
    running = Counter(task.role for task in job.running)
    return Gang(
        api="",
        namespace="",
        name=job.key,
        minimum=job.minimum,
        tasks=tuple(
            GangTask(name=role, minimum=minimum, scheduled_count=running[role])
            for role, minimum in job.role_minimums
        ),
        scheduled_count=len(job.running) + job.succeeded,
        pending=tuple(GangMember(task.pod, task.role) for task in job.pending),
        topology=job.topology,
    )


class SessionTarget:
    """Lets the gang search place one job's pending pods in a session, as a `DomainTarget`."""

    has_cross_node_effects = True

    def __init__(self, session: Session, job: Job, place: Callable[[Job], object]) -> None:
        self.ledger = session.ledger
        self._session = session
        self._job = job
        self._place = place
        self._tasks = {task.pod.uid: task for task in job.pending}

    @property
    def tables(self) -> ClassTables:
        return self._session.tables

    def equivalence_key(self, pod: Pod) -> PodClass:
        return self._session.classifier.classify(pod)

    def candidates(self, pod: Pod) -> Rows:
        return self._session.candidates(self._job, self._tasks[pod.uid])

    def capacities(self, pods: Sequence[Pod], domains: Sequence[Rows]) -> list[int]:
        return upper_bounds(pods, domains, self._session.tables, self._session.classifier)

    def domains(self, key: str) -> list[TopologyDomain]:
        return list_domains(key, self.ledger, {})

    def domain_index(self) -> DomainIndex:
        return self._session.domain_index

    def place(self, pods: Sequence[Pod], domain: TopologyDomain | None = None) -> tuple[Pod, ...]:
        with self._session.within(None if domain is None else domain.rows):
            self._place(replace(self._job, pending=tuple(self._tasks[pod.uid] for pod in pods)))
        return tuple(pod for pod in pods if pod.uid not in self._session.assignments)

    def fork(self) -> None:
        self._session.fork()

    def revert(self) -> None:
        self._session.revert()

    def commit(self) -> None:
        self._session.commit()
