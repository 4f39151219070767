"""Queue accounting: what each queue uses, may use, and is entitled to.

Fair shares are computed per accelerator resource, and on CPU for jobs without accelerators. A queue
may borrow beyond its fair share up to its limit; reclaim takes only what was borrowed.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import CPU
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.gang_job import DEFAULT_QUEUE, Job, Task
from springtide.model.queue import ROOT_QUEUE, Queue

_ROUNDING: Final = 1e-6


class QueueAccount(msgspec.Struct, kw_only=True):
    """Amounts by resource. `used` and `demand` include those of child queues."""

    queue: Queue
    used: dict[str, int]
    demand: dict[str, int]
    limit: dict[str, int]
    fair_share: dict[str, float] = {}


def share_resource(job: Job) -> str:
    """Return the resource by which a job's fair share is measured."""
    return job.resource or CPU


def requested(tasks: Iterable[Task], resource: str) -> int:
    """Return the total request of tasks."""
    if resource == "pods":
        return sum(1 for _ in tasks)
    return sum([pod_requests(task.pod.spec).get(resource, 0) for task in tasks])


class QueueShares:
    """The accounts of one cycle. If the input has no Queue at all, every name has weight 1."""

    def __init__(
        self, session: Session, pending: Sequence[Job], jobs: Collection[Job] = ()
    ) -> None:
        jobs = jobs or session.jobs.values()
        queues = {queue.name: queue for queue in session.input.queues}
        for name in {DEFAULT_QUEUE} if queues else {job.queue for job in jobs}:
            queues.setdefault(name, Queue(name=name))
        self._resources = {share_resource(job) for job in jobs}.union(
            *({*queue.capability, *queue.guarantee} for queue in queues.values())
        )
        self._children: dict[str, list[QueueAccount]] = defaultdict(list)
        root = self._open_account(queues.pop(ROOT_QUEUE, Queue(name=ROOT_QUEUE)))
        for _, queue in sorted(queues.items()):
            self._children[queue.parent].append(self._open_account(queue))
        self._paths = {ROOT_QUEUE: [root]}
        self.accounts = [root]
        for parent in self.accounts:
            for child in self._children[parent.queue.name]:
                self._paths[child.queue.name] = [child, *self._paths[parent.queue.name]]
                self.accounts.append(child)
        self._count(jobs, pending)
        for resource in self._resources:
            self._divide(resource, _capacity(session, resource))

    def problem(self, job: Job) -> str:
        """Return why a job's queue takes no jobs, or ''."""
        path = self._paths.get(job.queue)
        if path is None:
            return f"queue {job.queue} or its parent was not found; create it"
        if self._children[job.queue]:
            return f"queue {job.queue} has child queues; submit the job to one of them"
        closed = [account.queue.name for account in path if not account.queue.is_open]
        return f"queue {closed[0]} is not open" if closed else ""

    def charge(self, job: Job, tasks: Sequence[Task], sign: int = 1) -> None:
        """Add tasks to the usage of a job's queue, or subtract them with a `sign` of -1."""
        for resource in self._resources:
            amount = sign * requested(tasks, resource)
            for account in self._paths.get(job.queue, ()):
                account.used[resource] += amount

    def admit(self, job: Job) -> tuple[Job, str]:
        """Return the job with the pending tasks that its queue allows, and the limit reached."""
        message = ""
        for account in self._paths[job.queue]:
            for resource, limit in account.limit.items():
                used, unit = account.used[resource], "m" if resource == CPU else ""
                if (capped := _cap(job, resource, limit - used)) is not job:
                    message = (
                        f"queue {account.queue.name} is limited to {limit}{unit} {resource} and "
                        f"uses {used}{unit}; the job needs {requested(job.pending, resource)}{unit}"
                    )
                    job = capped
        return job, message

    def entitled(self, job: Job) -> Job:
        """Return the job with the pending tasks that fit into its queue's fair share."""
        account, resource = self._paths[job.queue][0], share_resource(job)
        remaining = account.fair_share[resource] - account.used[resource]
        return _cap(job, resource, remaining + _ROUNDING)

    def borrowed(self, queue: str, resource: str) -> float:
        """Return how much can be reclaimed from a queue; zero or less if nothing."""
        path = self._paths.get(queue)
        if path is None or not path[0].queue.is_reclaimable:
            return 0
        return path[0].used[resource] - path[0].fair_share[resource] - _ROUNDING

    def order(self, job: Job) -> tuple[bool, int, float]:
        """Return the sort key of a queue whose next job this is. Borrowers go last."""
        account, resource = self._paths[job.queue][0], share_resource(job)
        used, share = account.used[resource], account.fair_share[resource] + _ROUNDING
        needed = job.pending[: max(job.minimum - len(job.running), 1)]
        return used + requested(needed, resource) > share, -account.queue.priority, used / share

    def _open_account(self, queue: Queue) -> QueueAccount:
        zero = dict.fromkeys(self._resources, 0)
        return QueueAccount(queue=queue, used=zero, demand=dict(zero), limit=dict(queue.capability))

    def _count(self, jobs: Iterable[Job], pending: Sequence[Job]) -> None:
        running: dict[str, list[Task]] = defaultdict(list)
        waiting: dict[str, list[Task]] = defaultdict(list)
        for job in jobs:
            running[job.queue] += job.running
        for job in pending:
            if not self.problem(job):
                waiting[job.queue] += job.pending
        for name, path in self._paths.items():
            for resource in self._resources:
                used, more = requested(running[name], resource), requested(waiting[name], resource)
                for account in path:
                    account.used[resource] += used
                    account.demand[resource] += used + more

    def _divide(self, resource: str, capacity: int) -> None:
        root = self.accounts[0]
        root.fair_share[resource] = min(capacity, root.limit.get(resource, capacity))
        for parent in self.accounts:
            children = self._children[parent.queue.name]
            guaranteed = sum(child.queue.guarantee.get(resource, 0) for child in children)
            for child in children:
                own = child.queue.guarantee.get(resource, 0)
                if guaranteed > own:
                    remaining = max(parent.limit.get(resource, capacity) - guaranteed, 0) + own
                    child.limit[resource] = min(remaining, child.limit.get(resource, remaining))
            _distribute(children, resource, parent.fair_share[resource])


def _distribute(accounts: Sequence[QueueAccount], resource: str, total: float) -> None:
    """Set fair shares: guarantees first, then deserved amounts, then demands by priority."""
    queues = {account.queue.name: account.queue for account in accounts}
    shares = dict.fromkeys(queues, 0.0)
    demands = {
        account.queue.name: min(account.demand[resource], account.limit.get(resource, total))
        for account in accounts
    }

    def fill(targets: Mapping[str, float]) -> None:
        gaps = {name: target - shares[name] for name, target in targets.items()}
        remaining, weight = total - sum(shares.values()), sum(queues[name].weight for name in gaps)
        for name in sorted(gaps, key=lambda name: gaps[name] / queues[name].weight):
            granted = max(min(gaps[name], remaining * queues[name].weight / weight), 0)
            shares[name] += granted
            remaining -= granted
            weight -= queues[name].weight

    fill({name: queue.guarantee.get(resource, 0) for name, queue in queues.items()})
    fill(
        {
            name: min(queue.deserved.get(resource, 0), demands[name])
            for name, queue in queues.items()
        }
    )
    for priority in sorted({queue.priority for queue in queues.values()}, reverse=True):
        fill({name: demands[name] for name, queue in queues.items() if queue.priority == priority})
    for account in accounts:
        account.fair_share[resource] = shares[account.queue.name]


def _capacity(session: Session, resource: str) -> int:
    """Return what the jobs hold plus what is free on usable nodes."""
    ledger = session.ledger
    index = ledger.resources.index(resource)
    jobs = session.jobs.values()
    bound = (
        task for job in jobs for task in (*job.running, *job.terminating) if task.pod.node_name
    )
    total = requested(bound, resource)
    is_accelerator = any(job.resource == resource for job in jobs)
    for row, node in enumerate(ledger.nodes):
        npu = session.npu[row]
        if not node.is_ready or ledger.unschedulable[row] or (npu and npu.is_unhealthy):
            continue
        size = ledger.resources.allocatable.item(index, row)
        # HAMi advertises every device several times.
        if is_accelerator and (inventories := ledger.inventories_at(row)):
            size = min(size, sum(len(item.devices) for item in inventories.values()))
        total += max(size - ledger.resources.used.item(index, row), 0)
    return total


def _cap(job: Job, resource: str, remaining: float) -> Job:
    for count, task in enumerate(job.pending):
        amount = requested((task,), resource)
        if amount and amount > remaining:
            return replace(job, pending=job.pending[:count])
        remaining -= amount
    return job
