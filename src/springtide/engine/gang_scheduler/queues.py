"""Queue accounting: what each queue uses, may use, and is entitled to in the whole cluster.

Fair shares are computed per accelerator resource, and on CPU for jobs without accelerators. A queue
may borrow beyond its fair share up to its limit. Services count against their queue's share too.
"""

import heapq
from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import CPU
from springtide.engine.gang_scheduler.allocate import missing_pods, required_first
from springtide.engine.gang_scheduler.queue_tree import Demand, QueueTree
from springtide.engine.gang_scheduler.services import runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.scheduler.framework.requests import is_counted
from springtide.model.columns import Int64
from springtide.model.gang import PodGroup
from springtide.model.gang_job import Job, Task
from springtide.model.queue import ROOT_QUEUE, Queue
from springtide.model.resources import Amounts, format_amount

ROUNDING: Final = 1e-6
_QUOTA_PREFIXES: Final = ("count/", "requests.", "limits.")


class QueueAccount(msgspec.Struct, kw_only=True):
    """One queue's usage and shares, by resource. `used` and `demand` include its child queues.

    `quota` is the part of `fair_share` that comes from `guarantee` and `deserved`.
    """

    queue: Queue
    used: dict[str, int]
    demand: dict[str, int]
    limit: dict[str, int]
    fair_share: dict[str, float] = {}
    quota: dict[str, float] = {}


def share_resource(job: Job) -> str:
    """Return the resource by which a job's fair share is measured."""
    return job.resource or CPU


def requested(tasks: Iterable[Task], resource: str) -> int:
    if resource == "pods":
        return sum(1 for _ in tasks)
    return sum([task.amounts.get(resource, 0) for task in tasks])


def next_tasks(job: Job) -> Sequence[Task]:
    """Return the fewest pending pods that can start: those that reach the minimum, or else one."""
    return job.pending[: max(job.minimum - len(job.running), 1)]


def unbound(task: Task) -> Task:
    """Return a pod as its replacement would be, since a bound pod fits only its own node."""
    if not task.pod.node_name:
        return task
    return replace(task, pod=replace(task.pod, node_name="", made_claims=()))


def min_resources(group: PodGroup | None) -> dict[str, int]:
    """Return a group's `minResources`, without the entries that only a ResourceQuota reads."""
    return {
        name: amount
        for name, amount in (group.min_resources if group else ())
        if is_counted(name) and not name.startswith(_QUOTA_PREFIXES)
    }


def uncreated(job: Job, resource: str) -> int:
    """Return the part of a job's `minResources` that is meant for pods which do not exist yet."""
    if not (job.group and job.group.min_resources) or job.succeeded:
        return 0
    return max(min_resources(job.group).get(resource, 0) - requested(job.tasks, resource), 0)


def unused_minimum(job: Job) -> int:
    """Return how much of a job's `minResources` its running pods leave unused, in its resource."""
    if not (job.group and job.group.min_resources) or job.succeeded:
        return 0
    resource = share_resource(job)
    return max(min_resources(job.group).get(resource, 0) - requested(job.running, resource), 0)


class QueueShares:
    """The usage, limits and fair shares of all queues in one cycle. `accounts[0]` is the root."""

    def __init__(
        self,
        session: Session,
        pending: Sequence[Job],
        jobs: Collection[Job] | None = None,
        *,
        queues: Sequence[Queue] | None = None,
    ) -> None:
        jobs = session.jobs.values() if jobs is None else jobs
        queues = session.input.queues if queues is None else queues
        self.tree = QueueTree(queues, {job.queue for job in jobs})
        self._resources = {share_resource(job) for job in jobs}.union(
            *({*queue.capability, *queue.guarantee} for queue in queues)
        )
        self.by_name = {name: self._open_account(path[0]) for name, path in self.tree.paths.items()}
        self.accounts = list(self.by_name.values())
        self._paths = {
            name: [self.by_name[queue.name] for queue in path]
            for name, path in self.tree.paths.items()
        }
        self._promised: Counter[tuple[str, str]] = Counter()
        self._guarantees: dict[tuple[str, str], tuple[int, list[QueueAccount]]] = {}
        self.capacity = {resource: _capacity(session, resource) for resource in self._resources}
        self._count(jobs, pending)
        services = self._foremost_services(jobs)
        for resource in self._resources:
            self._divide(resource, services)

    def problem(self, job: Job) -> str:
        return self.tree.problem(job.queue)

    def charge(self, job: Job, tasks: Sequence[Task], sign: int = 1) -> None:
        """Add tasks to the usage of a job's queue, or subtract them with a `sign` of -1."""
        for resource in self._resources:
            amount = sign * requested(tasks, resource)
            for account in self._paths.get(job.queue, ()):
                account.used[resource] += amount

    def charge_amounts(self, job: Job, amounts: Amounts, sign: int = 1) -> None:
        """Like `charge`, for capacity that has no pods."""
        for resource in self._resources.intersection(amounts):
            for account in self._paths.get(job.queue, ()):
                account.used[resource] += sign * amounts[resource]

    def usage(self) -> list[dict[str, int]]:
        """Return a copy of what the queues use, for `restore`."""
        return [dict(account.used) for account in self.accounts]

    def restore(self, usage: Sequence[dict[str, int]]) -> None:
        for account, used in zip(self.accounts, usage, strict=True):
            account.used = dict(used)

    def in_order(self, jobs: Iterable[Job], *, partial_first: bool = True) -> Iterator[Job]:
        """Yield jobs, each from the neediest queue, given what was charged for the earlier jobs.

        A service that could evict the next job goes before that job.
        """
        queues: dict[str, deque[Job]] = defaultdict(deque)
        for job in jobs:
            if partial_first and job.running and missing_pods(job, ()):
                yield job  # A partial gang holds devices that it cannot use yet.
            else:
                queues[job.queue].append(job)
        heap = sorted((self.order(queue[0]), name) for name, queue in queues.items())
        services = {name for name, queue in queues.items() if runs_service(queue[0])}
        while heap:
            entry = heapq.heappop(heap)
            if services and not self.fits_quota(neediest := queues[entry[1]][0]):
                first = {name for name in services if self.outranks(queues[name][0], neediest)}
                if first:
                    heap = sorted([entry, *heap])
                    entry = next(item for item in heap if item[1] in first)
                    heap.remove(entry)
            name, queue = entry[1], queues[entry[1]]
            yield queue.popleft()
            services.discard(name)
            if queue:
                heapq.heappush(heap, (self.order(queue[0]), name))
                if runs_service(queue[0]):
                    services.add(name)

    def outranks(self, job: Job, other: Job) -> bool:
        """Return whether `job` is a service that goes before `other`, whatever the fair shares.

        The service needs a higher priority, and a queue of no lower priority. The caller checks
        quotas.
        """
        if job.priority <= other.priority or not runs_service(job):
            return False
        own, others = self.by_name.get(job.queue), self.by_name.get(other.queue)
        return (
            own is not None and others is not None and own.queue.priority >= others.queue.priority
        )

    def fits_quota(self, job: Job) -> bool:
        """Return whether a job can start within its queue's quota."""
        resource = share_resource(job)
        return requested(next_tasks(job), resource) <= self.unused_quota(job.queue, resource)

    def promise(self, job: Job, sign: int = 1) -> None:
        """Count what a waiting job needs to start against the limits, but not as usage."""
        for resource in self._resources:
            amount = requested(next_tasks(job), resource) + uncreated(job, resource)
            for queue in self.tree.paths[job.queue]:
                self._promised[queue.name, resource] += sign * amount

    def admit(self, job: Job) -> tuple[Job, str]:
        """Return the job with only the pods that its queue allows, and the limit that it met."""
        message = ""
        for account, resource, limit in self._limits(job.queue):
            if (capped := cap(job, resource, limit - self._taken(account, resource))) is not job:
                needed = format_amount(resource, requested(job.pending, resource))
                message = f"{_describe(account, resource, limit)}; the job needs {needed}"
                job = capped
        return job, message

    def exceeded(self, job: Job, amounts: Amounts) -> str:
        """Describe the queue limit that these further amounts would exceed, or return ''."""
        for account, resource, limit in self._limits(job.queue):
            if amounts.get(resource, 0) > max(limit - self._taken(account, resource), 0):
                return _describe(account, resource, limit)
        return ""

    def available(self, queue: str) -> dict[str, int]:
        """Return what a queue can still take of the resources that are limited."""
        free: dict[str, int] = {}
        for account, resource, limit in self._limits(queue):
            room = max(limit - self._taken(account, resource), 0)
            free[resource] = min(room, free.get(resource, room))
        return free

    def unused_quota(self, queue: str, resource: str) -> float:
        """Return how far a queue is below its quota; negative if it is above."""
        account = self.by_name[queue]
        return account.quota[resource] - account.used[resource] + ROUNDING

    def order(self, job: Job) -> tuple[bool, int, float]:
        """Return the sort key of a queue whose next job is `job`. Queues that borrow go last."""
        account, resource = self.by_name[job.queue], share_resource(job)
        used, share = account.used[resource], account.fair_share[resource] + ROUNDING
        needed = requested(next_tasks(job), resource)
        return used + needed > share, -account.queue.priority, used / share

    def _limits(self, name: str) -> Iterator[tuple[QueueAccount, str, int]]:
        """Yield the limits up to the root. Siblings together must leave unused guarantees free."""
        for account in self._paths[name]:
            queue = account.queue
            for resource, limit in account.limit.items():
                total, guaranteed = self._guarantees.get((queue.name, resource), (0, ()))
                unused = sum(
                    max(other.queue.guarantee[resource] - self._taken(other, resource), 0)
                    for other in guaranteed
                )
                free = (
                    total - self._taken(self.by_name[queue.parent], resource) - unused
                    if unused
                    else limit
                )
                room = max(self._taken(account, resource) + free, queue.guarantee.get(resource, 0))
                yield account, resource, min(limit, room)

    def _taken(self, account: QueueAccount, resource: str) -> int:
        return account.used[resource] + self._promised.get((account.queue.name, resource), 0)

    def _open_account(self, queue: Queue) -> QueueAccount:
        zero = dict.fromkeys(self._resources, 0)
        return QueueAccount(queue=queue, used=zero, demand=dict(zero), limit=dict(queue.capability))

    def _count(self, jobs: Iterable[Job], pending: Sequence[Job]) -> None:
        running: dict[str, list[Task]] = defaultdict(list)
        waiting: dict[str, list[Task]] = defaultdict(list)
        growing: dict[str, list[Job]] = defaultdict(list)
        for job in jobs:
            running[job.queue] += job.running
            if job.group and job.group.min_resources and job.tasks:
                growing[job.queue].append(job)
        for job in pending:
            waiting[job.queue] += job.pending
        for name, path in self._paths.items():
            for resource in self._resources:
                used, more = requested(running[name], resource), 0
                if not self.tree.problem(name):
                    more = requested(waiting[name], resource)
                    more += sum(uncreated(job, resource) for job in growing[name])
                for account in path:
                    account.used[resource] += used
                    account.demand[resource] += used + more

    def _foremost_services(self, jobs: Collection[Job]) -> list[Job]:
        """Return the services that outrank every job that is not a service."""
        highest: dict[str, Job] = {}
        services = []
        for job in jobs if len(self.accounts) > 2 else ():  # noqa: PLR2004 - the root and one queue
            if runs_service(job):
                services.append(job)
            elif job.tasks and job.priority >= highest.get(job.queue, job).priority:
                highest[job.queue] = job
        if not highest:
            return []
        return [job for job in services if all(self.outranks(job, o) for o in highest.values())]

    def _divide(self, resource: str, services: Sequence[Job]) -> None:
        capacity, demands = self.capacity[resource], {}
        for parent in self.accounts:
            children = [self.by_name[queue.name] for queue in self.tree.children[parent.queue.name]]
            guaranteed = [child for child in children if child.queue.guarantee.get(resource)]
            total = min(parent.limit.get(resource, capacity), capacity)
            rest = parent.limit.get(resource, capacity) - sum(
                child.queue.guarantee[resource] for child in guaranteed
            )
            for child in children:
                queue, own = child.queue, child.queue.guarantee.get(resource, 0)
                if others := [other for other in guaranteed if other is not child]:
                    self._guarantees[queue.name, resource] = total, others
                    remaining = max(rest, 0) + own
                    child.limit[resource] = min(remaining, child.limit.get(resource, remaining))
                demand = min(child.demand[resource], child.limit.get(resource, capacity))
                demands[queue.name] = Demand(own, queue.deserved.get(resource, 0), demand)
        total = min(capacity, self.by_name[ROOT_QUEUE].limit.get(resource, capacity))
        shares = self.tree.fair_shares(total, demands)
        quotas, floors = self.tree.quotas(shares, demands), Counter[str]()
        for job in services:
            for queue in self.tree.paths[job.queue][:-1]:
                floors[queue.name] += requested(job.running, resource)
        if floors:
            shares = self.tree.fair_shares_above(total, demands, floors)
        for name, quota in quotas.items():
            self.by_name[name].fair_share[resource] = max(shares[name], quota)
            self.by_name[name].quota[resource] = quota


def free_by_row(session: Session, resource: str, *, is_accelerator: bool) -> Int64:
    """Return how much of a resource is free on each node, and 0 for nodes that take no pods."""
    ledger = session.ledger
    sizes, unused = (amounts.tolist() for amounts in session.account(resource).amounts())
    free = np.zeros(ledger.count, np.int64)
    for row, node in enumerate(ledger.nodes):
        npu = session.npu[row]
        if not node.is_ready or ledger.unschedulable[row] or (npu and npu.is_unhealthy):
            continue
        size, used = sizes[row], sizes[row] - unused[row]
        # HAMi advertises every device several times.
        if is_accelerator and (inventories := ledger.inventories_at(row)):
            size = min(size, sum(len(item.devices) for item in inventories.values()))
        free[row] = max(size - used, 0)
    return free


def cap(job: Job, resource: str, remaining: float) -> Job:
    """Return the job with pending tasks that together request at most `remaining`."""
    excess: set[str] = set()
    for task in required_first(job, job.pending):
        amount = requested((task,), resource)
        # A pod that shares a ResourceClaim must not start without the pod that is charged for it.
        is_sharer = excess and task.count and not amount and resource == job.resource
        if is_sharer or (amount and amount > remaining):
            excess.add(task.pod.uid)
        else:
            remaining -= amount
    if not excess:
        return job
    return replace(job, pending=tuple(task for task in job.pending if task.pod.uid not in excess))


def _capacity(session: Session, resource: str) -> int:
    """Return what the jobs hold plus what is free on usable nodes."""
    jobs = (*session.jobs.values(), *session.successors)
    bound = (
        task for job in jobs for task in (*job.running, *job.terminating) if task.pod.node_name
    )
    with session.trial():
        for pod in session.input.gone_pods:
            session.release(pod.uid)
        free = free_by_row(
            session, resource, is_accelerator=any(job.resource == resource for job in jobs)
        )
    return requested(bound, resource) + int(free.sum())


def _describe(account: QueueAccount, resource: str, limit: int) -> str:
    cause = (
        "" if limit == account.queue.capability.get(resource) else " by other queues' guarantees"
    )
    return (
        f"queue {account.queue.name} is limited to {format_amount(resource, limit)} {resource}"
        f"{cause} and uses {format_amount(resource, account.used[resource])}"
    )
