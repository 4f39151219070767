"""The limits of Volcano's scheduler that derive from the size of the cluster.

Volcano enqueues a group only if the running and the enqueued groups leave room for its
`minResources`, in its queue and in the cluster. It then places pods up to their queue's share.
New nodes raise these limits, so a job is held back only if it would fit the existing nodes.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import chain
from math import floor, inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.base.resource_names import PODS
from springtide.engine.gang_scheduler.allocate import allocate_job, missing_pods, required_first
from springtide.engine.gang_scheduler.queue_tree import QueueTree
from springtide.engine.gang_scheduler.queues import ROUNDING, cap, min_resources
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.admission import Admission, AdmissionState, QuotaShortfall
from springtide.model.device_requests import device_rank
from springtide.model.gang import GangApi, PodGroup
from springtide.model.gang_job import DEFAULT_QUEUE, Job, Task, Waiting, WaitReason
from springtide.model.queue import ROOT_QUEUE
from springtide.model.resources import amounts
from springtide.state.gangs.definition import is_enqueued
from springtide.state.pod_owners import PodOwners
from springtide.state.reporting.text import format_resource
from springtide.wire.documents import DecodedInput
from springtide.wire.volcano_rules import volcano_rules

SYSTEM: Final = "Volcano"
SCHEDULER: Final = "volcano"
_SHARE_ROUNDS_MAX: Final = 1000


class _Group(msgspec.Struct, kw_only=True):
    """A PodGroup as Volcano counts it. It has no `job` while it has no pods.

    `demand` is what its existing pods request, and `gated` the part of that which is gated.
    """

    name: str
    queue: str
    order: tuple[int, bool, str, str]
    minimum: Counter[str]
    is_enqueued: bool
    job: Job | None = None
    allocated: Counter[str] = msgspec.field(default_factory=Counter)
    demand: Counter[str] = msgspec.field(default_factory=Counter)
    gated: Counter[str] = msgspec.field(default_factory=Counter)


class _Excess(msgspec.Struct, frozen=True, kw_only=True):
    """A request exceeds the `room` that a limit of `size` leaves. Without `queue`, the cluster's."""

    resource: str
    requested: int
    room: int
    size: float
    queue: str = ""
    is_share: bool = False


def uses_volcano(job: Job) -> bool:
    return any(task.pod.spec.scheduler_name == SCHEDULER for task in job.tasks)


def job_name(job: Job) -> str:
    """Return `namespace/name` of the workload that owns a job's group, or else of the job."""
    return _owner_name(job.group) if job.group and job.group.owner else job.key


def ancestor_quota(ancestor: str, queue: str) -> str:
    return f"quota in Volcano's queue {ancestor}, which contains its queue {queue}"


class VolcanoLimits:
    """Volcano's accounts at the start of a scheduling cycle. `holds` runs that cycle, once."""

    def __init__(self, decoded: DecodedInput, session: Session) -> None:
        self.rules = volcano_rules(decoded.config_maps)
        self._session = session
        self._tree = QueueTree(decoded.queues)
        self._groups = [
            group for group in _groups(decoded, session) if group.queue in self._tree.paths
        ]
        # Volcano also counts the nodes that are cordoned or not ready.
        self._total: Counter[str] = Counter()
        for node in decoded.nodes:
            self._total.update(amounts(node.allocatable))
        self._total = +self._total
        self._total.pop(PODS, None)
        columns, rows = session.ledger.resources, session.ledger.count
        self._used = {
            name: 0
            if (index := columns.find(name)) is None
            else int(columns.used[index, :rows].sum())
            for name in self._total
        }
        self._allocated: dict[str, Counter[str]] = defaultdict(Counter)
        self._demand: dict[str, Counter[str]] = defaultdict(Counter)
        # By queue, and under '' for the cluster: what counts against the enqueuing of a group.
        self._taken: dict[str, Counter[str]] = defaultdict(Counter, {"": Counter(self._used)})
        for group in self._groups:
            self._demand[group.queue].update(group.demand)
            for name in self._path(group.queue):
                self._allocated[name].update(group.allocated)
                # What a group has beyond its minimum does not keep others out of the queue.
                self._taken[name].update(group.allocated & group.minimum)
            if group.is_enqueued:
                self._reserve(group)
        self._limits: dict[tuple[str, str], float] = {}
        self._ranked: dict[tuple[str, str, bool], tuple[tuple[str, int], ...]] = {}
        self._rejected: dict[tuple[int, bool, str, str], _Excess] = {}
        self.order: list[str] = []
        """After `holds`, the UIDs of the pending pods as they are served, if queues compete."""

    def available(self, queue: str, resource: str) -> int | None:
        """Return the most that a new job can get, if that is less than what the nodes have free."""
        if not (self._groups and resource in self._total):
            return None
        rooms = [room for _, room, _ in self._enqueue_limits(queue, resource)]
        demand = {name: item[resource] for name, item in self._demand.items()} | {queue: inf}
        shares = self._shares(resource, demand)
        rooms += (room for _, room, _ in self._pod_limits(queue, resource, shares))
        least = min(rooms, default=inf)
        is_binding = least < self._total[resource] - self._used[resource]
        return max(int(least), 0) if is_binding else None

    def holds(
        self, skipped: Container[str], *, may_evict: bool = False
    ) -> tuple[list[Admission], set[str]]:
        """Return the holds, and the UIDs of all pods that exceed a limit, even if they fit no node.

        The pods with `skipped` UIDs are held back already. With `may_evict`, an enqueued job is
        left to the caller if Volcano may evict for it.
        """
        self._rejected = rejected = self._enqueue()
        waiting = [(g, g.job) for g in self._groups if g.job and g.job.pending]
        waiting = self._in_turn(waiting)
        if not rejected and not any(self._may_exceed(queue) for queue in self._demand):
            return [], set()
        holds: list[Admission] = []
        limited: set[str] = set()
        free = Counter({name: size - self._used[name] for name, size in self._total.items()})
        with self._session.trial():
            for group, whole in waiting:
                job = replace(
                    whole, pending=tuple(t for t in whole.pending if t.pod.uid not in skipped)
                )
                excess = rejected.get(group.order)
                if excess is None:
                    job, excess = self._place(group, job, free)
                is_left = may_evict and self._may_evict(group)
                if excess and job.pending and not is_left:
                    limited.update(task.pod.uid for task in job.pending)
                    if self._fits(group, job, free):
                        holds.append(self._hold(group, job, excess))
        return holds, limited

    def _in_turn(self, waiting: Iterable[tuple[_Group, Job]]) -> list[tuple[_Group, Job]]:
        """Serve the queue with the highest priority, and then the one that has least of its share."""
        by_queue: dict[str, list[tuple[_Group, Job]]] = defaultdict(list)
        for item in sorted(waiting, key=lambda item: item[0].order):
            by_queue[item[0].queue].append(item)
        if len(by_queue) <= 1 or not (self.rules.limits_enqueue or self.rules.limits_pods):
            return sorted(chain(*by_queue.values()), key=lambda item: item[0].order)
        ranked = []
        for name, items in by_queue.items():
            used = Counter(self._allocated[name])
            for group, job in items:
                ranked.append(
                    ((*self._rank(name, used, self._deserved), group.order), (group, job))
                )
                used.update(_requests(job.pending))
        served = [item for _, item in sorted(ranked, key=lambda entry: entry[0])]
        self.order = [task.pod.uid for _, job in served for task in job.pending]
        return served

    def _rank(
        self, name: str, used: Counter[str], deserved: Mapping[str, Mapping[str, float]]
    ) -> tuple[int, float]:
        """Return the sort key of a queue. In `capacity`, one that deserves nothing has had it all."""
        queue = self._tree.paths[name][0]
        sizes = {key: deserved[key].get(name, queue.deserved.get(key)) for key in self._total}
        shares = (used[key] / size for key, size in sizes.items() if size)
        return -queue.priority, max(shares, default=0 if self.rules.has_shares else 1)

    def with_outlook(self, admission: Admission) -> Admission:
        """Add what Volcano does for a job that has no room. This follows `holds`."""
        group = self._by_pod.get(admission.pods[0])
        if group is None or group.job is None:
            return admission
        if self._may_evict(group):
            return replace(admission, eviction=self._eviction(group, group.job))
        # The controller of a job with a PodGroup of its own creates pods once that is enqueued.
        lacks_pods = group.job.group and not group.demand
        if (excess := self._rejected.get(group.order)) and lacks_pods:
            return replace(admission, enqueue_limit=_describe_limit(excess))
        return admission

    @cached_property
    def _by_pod(self) -> dict[str, _Group]:
        return {task.pod.uid: g for g in self._groups if g.job for task in g.job.pending}

    def _may_evict(self, group: _Group) -> bool:
        return group.is_enqueued and (self.rules.preempts or self.rules.reclaims)

    def _eviction(self, group: _Group, job: Job) -> str:
        """Return the action that has candidates for a job, as a clause; it may still find none."""
        needed = _requests(_required(job) or job.pending[:1])
        if not (resources := self._counted(needed)) or not job.pending[0].pod.spec.may_preempt:
            return ""
        resource, queue = resources[0], group.queue
        if self.rules.preempts and self._lowest_priorities[queue, resource] < job.priority:
            return f"Volcano preempts jobs of lower priority in queue {queue}"
        if self.rules.reclaims and needed[resource] <= self._unclaimed(queue, resource):
            borrowers = (
                name
                for name, path in self._tree.paths.items()
                if path[0].is_reclaimable and not self._tree.children[name]
                if self._unclaimed(name, resource) < 0
            )
            if borrower := next(borrowers, ""):
                return f"Volcano reclaims what queue {borrower} has borrowed"
        return ""

    def _unclaimed(self, queue: str, resource: str) -> float:
        """Return what a queue deserves beyond its pods; less than 0 if it has borrowed."""
        spec = self._tree.paths[queue][0]
        stated = max(spec.deserved.get(resource, 0), spec.guarantee.get(resource, 0))
        deserved = self._deserved[resource].get(queue, stated)
        return deserved + ROUNDING - self._allocated[queue][resource]

    @cached_property
    def _lowest_priorities(self) -> dict[tuple[str, str], float]:
        """Return the lowest priority among the running jobs, by queue and resource."""
        lowest: dict[tuple[str, str], float] = defaultdict(lambda: inf)
        for group in self._groups:
            if job := group.job:
                for key in ((group.queue, name) for name in +_requests(job.running)):
                    lowest[key] = min(lowest[key], job.priority)
        return lowest

    def _enqueue(self) -> dict[tuple[int, bool, str, str], _Excess]:
        """Enqueue the groups that have room, and return the others by their order."""
        rejected = {}
        deserved = self._divided()
        ranks = {name: self._rank(name, self._allocated[name], deserved) for name in self._demand}
        for group in sorted(self._groups, key=lambda g: (ranks[g.queue], g.order)):
            job = group.job
            if self._tree.problem(group.queue) or (job and not job.pending):
                continue
            if not group.is_enqueued:
                if excess := self._enqueue_excess(group):
                    rejected[group.order] = excess
                    continue
                group.is_enqueued = True
                self._reserve(group)
            # Its controller now creates the missing pods.
            created = _requests((*job.running, *job.pending)) if job else group.minimum
            self._demand[group.queue].update(created - group.demand)
            group.demand |= created
        return rejected

    def _reserve(self, group: _Group) -> None:
        unused = _unused(group)
        for name in ("", *self._path(group.queue)):
            self._taken[name].update(unused)

    def _enqueue_excess(self, group: _Group) -> _Excess | None:
        for resource in self._counted(group.minimum):
            for queue, room, size in self._enqueue_limits(group.queue, resource):
                if (amount := group.minimum[resource]) > room:
                    return _Excess(
                        resource=resource, requested=amount, room=room, size=size, queue=queue
                    )
        return None

    def _enqueue_limits(self, queue: str, resource: str) -> Iterator[tuple[str, int, float]]:
        """Yield each limit's queue, the room that it leaves, and its size."""
        sizes = {}
        if self.rules.limits_enqueue:
            sizes = {name: self._limit(name, resource) for name in self._path(queue)}
        if factor := self.rules.overcommit_factor:
            sizes[""] = self._total[resource] * factor
        for name, size in sizes.items():
            if size < inf:
                yield name, floor(size + ROUNDING) - self._taken[name][resource], size

    def _pod_limits(
        self, queue: str, resource: str, shares: Mapping[str, float]
    ) -> Iterator[tuple[str, int, float]]:
        for name in self._path(queue) if self.rules.limits_pods else ():
            if (size := shares.get(name, self._limit(name, resource))) < inf:
                yield name, floor(size + ROUNDING) - self._allocated[name][resource], size

    def _may_exceed(self, queue: str) -> bool:
        demand = self._demand[queue]
        return self.rules.is_hierarchical or any(
            demand[resource] > size + ROUNDING
            for resource in self._counted(demand)
            for _, _, size in self._pod_limits(queue, resource, self._deserved[resource])
        )

    def _place(self, group: _Group, job: Job, free: Counter[str]) -> tuple[Job, _Excess | None]:
        """Place the pods that the queue allows. Return the job with the others, and their limit."""
        allowed, exceeded = job, None
        for resource in self._counted(_requests(job.pending)):
            for queue, room, size in self._pod_limits(
                job.queue, resource, self._deserved[resource]
            ):
                if (capped := cap(allowed, resource, room)) is not allowed:
                    allowed, exceeded = capped, (resource, queue, room, size)
        started: list[Task] = []
        if allowed.pending and self._has_room(allowed, free):
            result = allocate_job(self._session, allowed, explain=False)
            started = [] if isinstance(result, Waiting) else [item.task for item in result]
        taken = _requests(started)
        free.subtract(taken)
        group.allocated.update(taken)
        for name in self._path(job.queue):
            self._allocated[name].update(taken)
        if exceeded is None or (
            allowed.pending and not started and not missing_pods(job, allowed.pending)
        ):
            return job, None
        resource, queue, room, size = exceeded
        uids = {task.pod.uid for task in (allowed.pending if started else ())}
        rest = tuple(task for task in job.pending if task.pod.uid not in uids)
        job = replace(job, pending=rest, running=(*job.running, *started))
        return job, _Excess(
            resource=resource,
            requested=_requests(_required(job) if missing_pods(job, ()) else rest)[resource],
            room=room - taken[resource],
            size=size,
            queue=queue,
            is_share=size < self._limit(queue, resource) - ROUNDING,
        )

    def _has_room(self, job: Job, free: Counter[str]) -> bool:
        """Return False for many of the jobs that cannot start, without trying any node."""
        needed = _requests(_required(job)) if missing_pods(job, ()) else Counter()
        return all(needed[name] <= free[name] for name in self._counted(needed))

    def _fits(self, group: _Group, job: Job, free: Counter[str]) -> bool:
        lacks_minimum = not group.is_enqueued and self._counted(group.minimum - +free)
        if lacks_minimum or not self._has_room(job, free):
            return False
        with self._session.trial():
            result = allocate_job(self._session, job, explain=False)
        # A job that only the gang scheduler finds invalid may fit.
        return not isinstance(result, Waiting) or result.reason is WaitReason.INVALID

    def _hold(self, group: _Group, job: Job, excess: _Excess) -> Admission:
        resource, queue = excess.resource, excess.queue
        size = format_resource(resource, floor(excess.size + ROUNDING))
        shortfall = QuotaShortfall(
            resource=resource,
            requested=excess.requested,
            missing=max(excess.requested - excess.room, 1),
            holders=self._holders(queue, resource, with_enqueued=not group.is_enqueued),
        )
        hold = Admission(
            state=AdmissionState.WAITING,
            system=SYSTEM,
            queue=job.queue,
            pods=tuple(task.pod.uid for task in job.pending),
            reason=f"waits for Volcano's queue {job.queue}",
            shortfalls=(shortfall,),
            limit=ancestor_quota(queue, job.queue) if queue not in {"", job.queue} else "",
        )
        if excess.is_share:
            rivals = (other for other in self._groups if other.queue != queue)
            ahead = _largest({g.name: g.demand[resource] - g.allocated[resource] for g in rivals})
            remedy = (
                f"Queue {queue} has a share of {size} while other queues ask for the rest. "
                "Raise its weight, or add nodes."
            )
            return replace(hold, behind=ahead, remedy=remedy, limit=_describe_limit(excess))
        if queue and excess.requested > excess.size and missing_pods(job, ()):
            needs = format_resource(resource, excess.requested)
            return replace(
                hold,
                state=AdmissionState.NEVER,
                reason=f"can never start in Volcano: it needs {needs} at once, and queue {queue} is limited to {size}{self._guarantees(queue, resource)}",
                remedy="Lower the guarantees of other queues, or add nodes.",
            )
        limit = f"queue {queue} to {size}" if queue else f"the cluster to {size}, with overcommit"
        members = () if group.is_enqueued else self._members(queue)
        if not queue:
            hold = replace(hold, limit=_describe_limit(excess))
        unused = +Counter({g.name: _unused(g)[resource] for g in members if g.is_enqueued})
        if not unused:
            return replace(hold, remedy=f"Volcano limits {limit}.")
        remedy = f"Volcano limits {limit}, and counts enqueued jobs even if they cannot start."
        if enough := _enough(unused, shortfall.missing):
            names = [self._empty_groups.get(name, name) for name in enough]
            remedy += f" Remove {join_truncated(names)}, or add nodes."
        return replace(hold, behind=_largest(unused), remedy=remedy)

    @cached_property
    def _empty_groups(self) -> dict[str, str]:
        """Return, by their owner's name, the groups that may be left over from an ended job."""
        empty = (group for group in self._groups if group.job is None)
        return {group.name: f"the PodGroup {group.order[-1]} (no pods)" for group in empty}

    def _guarantees(self, queue: str, resource: str) -> str:
        """Return the end of a sentence on the guarantees that lower a queue's limit, or ''."""
        own = self._path(queue)
        names = [
            name
            for name, path in self._tree.paths.items()
            if name not in own and path[0].guarantee.get(resource)
        ]
        return f" by what is guaranteed to {join_truncated(names)}" if names else ""

    def _holders(
        self, queue: str, resource: str, *, with_enqueued: bool
    ) -> tuple[tuple[str, int], ...]:
        if (key := (queue, resource, with_enqueued)) not in self._ranked:
            held: Counter[str] = Counter()
            for group in self._members(queue):
                held[group.name] += group.allocated[resource]
                if with_enqueued and group.is_enqueued:
                    held[group.name] += _unused(group)[resource]
            self._ranked[key] = tuple((+held).most_common())
        return self._ranked[key]

    def _members(self, queue: str) -> Iterator[_Group]:
        return (group for group in self._groups if not queue or queue in self._path(group.queue))

    @cached_property
    def _deserved(self) -> dict[str, dict[str, float]]:
        """Return the shares by resource and queue, once all enqueued groups have their pods."""
        return self._divided()

    def _divided(self) -> dict[str, dict[str, float]]:
        return {
            name: self._shares(name, {queue: item[name] for queue, item in self._demand.items()})
            for name in self._total
        }

    def _shares(self, resource: str, demand: Mapping[str, float]) -> dict[str, float]:
        """Divide the cluster by weight, in rounds, as the plugin `proportion` does."""
        if not self.rules.has_shares:
            return {}
        shares = dict.fromkeys(demand, 0.0)
        unmet = [self._tree.paths[name][0] for name in demand]
        remaining = float(self._total[resource])
        for _ in range(_SHARE_ROUNDS_MAX):
            if not unmet or remaining < ROUNDING:
                break
            before, per_weight = dict(shares), remaining / sum(queue.weight for queue in unmet)
            for queue in unmet:
                name = queue.name
                offer = before[name] + per_weight * queue.weight
                wanted = min(offer, self._limit(name, resource), demand[name])
                # A guarantee is granted on top of the offers, even if the cluster lacks it.
                shares[name] = max(wanted, queue.guarantee.get(resource, 0))
                remaining -= shares[name] - before[name]
            unmet = [q for q in unmet if before[q.name] < shares[q.name] < demand[q.name]]
        return shares

    def _limit(self, name: str, resource: str) -> float:
        """Return what the guarantees of other queues leave to a queue, up to its capability."""
        if (key := (name, resource)) not in self._limits:
            queue, tree = self._tree.paths[name][0], self._tree
            if not self.rules.is_hierarchical:
                whole, rivals = float(self._total[resource]), [p[0] for p in tree.paths.values()]
            elif name == ROOT_QUEUE:
                whole, rivals = inf, []
            else:
                whole, rivals = self._limit(queue.parent, resource), tree.children[queue.parent]
            rest = max(whole - sum(other.guarantee.get(resource, 0) for other in rivals), 0)
            own = queue.guarantee.get(resource, 0)
            self._limits[key] = min(rest + own, queue.capability.get(resource, inf))
        return self._limits[key]

    def _path(self, queue: str) -> list[str]:
        return [q.name for q in self._tree.paths[queue]] if self.rules.is_hierarchical else [queue]

    def _counted(self, requests: Counter[str]) -> list[str]:
        """Return the requested resources that some node has, devices first."""
        names = (name for name, amount in requests.items() if amount and name in self._total)
        return sorted(names, key=lambda name: (device_rank(name), name))


def _groups(decoded: DecodedInput, session: Session) -> Iterator[_Group]:
    keys = {job.group.key for job in session.jobs.values() if job.group}
    without_pods = {
        _owner_name(group): group
        for group in decoded.pod_groups
        if group.api == GangApi.VOLCANO and group.key not in keys
        if group.phase in {"Pending", "Inqueue"}
    }
    owners = PodOwners(decoded)
    for job in filter(uses_volcano, session.jobs.values()):
        # Unless the input has a PodGroup, a controller makes one for the job's minimum of pods.
        group = without_pods.pop(job.key, job.group)
        if group and group.kind == "PodGroup" and group.api == GangApi.VOLCANO:
            minimum, has_started = Counter(min_resources(group)), is_enqueued(group)
        else:
            first = (*job.running, *required_first(job, job.pending))[: job.minimum]
            minimum, has_started = _requests(first), False
        allocated = _requests(job.running)
        is_partial = group and group.phase == "Running" and len(job.running) < job.minimum
        existing = [task for task in job.tasks if not owners.is_manifest(task.pod)]
        yield _Group(
            name=job_name(job),
            queue=job.queue,
            order=job.sort_key,
            # Volcano keeps nothing for a running group whose pods have begun to finish.
            minimum=minimum & allocated if is_partial else minimum,
            is_enqueued=has_started or not missing_pods(job, ()),
            job=job,
            allocated=allocated,
            demand=_requests(existing),
            gated=_requests(task for task in existing if task.pod.spec.scheduling_gates),
        )
    priorities = dict(decoded.priority_classes)
    for name, group in without_pods.items():
        yield _Group(
            name=name,
            queue=group.queue or DEFAULT_QUEUE,
            order=(-priorities.get(group.priority_class, 0), False, group.created, group.key),
            minimum=Counter(min_resources(group)),
            is_enqueued=is_enqueued(group),
        )


def _owner_name(group: PodGroup) -> str:
    return f"{group.namespace}/{group.owner.name}" if group.owner else group.key


def _unused(group: _Group) -> Counter[str]:
    return group.minimum - group.allocated - group.gated


def _required(job: Job) -> Sequence[Task]:
    return required_first(job, job.pending)[: missing_pods(job, ())]


def _requests(tasks: Iterable[Task]) -> Counter[str]:
    total: Counter[str] = Counter()
    for task in tasks:
        total.update(pod_requests(task.pod.spec))
    return total


def _describe_limit(excess: _Excess) -> str:
    size = format_resource(excess.resource, floor(excess.size + ROUNDING))
    if not excess.queue:
        return f"Volcano's overcommit limit for the cluster ({size})"
    noun = "share" if excess.is_share else "limit"
    return f"the {noun} of Volcano's queue {excess.queue} ({size})"


def _enough(sizes: Counter[str], needed: int) -> list[str]:
    """Return the fewest names whose amounts reach `needed`; none if all together do not."""
    names = []
    for name, size in sizes.most_common():
        names.append(name)
        if (needed := needed - size) <= 0:
            return names
    return []


def _largest(sizes: Mapping[str, int]) -> str:
    """Return the name with the largest positive amount, or ''."""
    return max((name for name in sizes if sizes[name] > 0), key=sizes.__getitem__, default="")
