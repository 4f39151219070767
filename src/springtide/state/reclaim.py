"""Finds the waiting jobs that would start on the existing nodes if some holders were stopped."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.engine.gang_planning.tally import is_met
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.engine.gang_planning.topology import TopologySearch
from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass
from springtide.model.gang import Gang
from springtide.model.kueue import KueueObjects, Workload
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.assemble import queue_order
from springtide.state.evaluation import Demand, Evaluation, evaluate
from springtide.state.gang_policies.gang_fit import find_policy_jobs
from springtide.state.pod_owners import workload_name
from springtide.state.queues.admission import updated_pod
from springtide.state.usage.holders import holds_devices
from springtide.state.workload_demand import without_pods
from springtide.wire.documents import DecodedInput

WORKLOADS_MAX: Final = 30
"""`unblocked_jobs` tries this many workloads."""
REBUILT_PODS_MAX: Final = 5_000
"""It evaluates the input again only until that has covered this many pods in all."""


def unblocked_jobs(
    evaluation: Evaluation, wasted: Mapping[str, Sequence[Pod]]
) -> dict[str, tuple[str, ...]]:
    """Return, by workload, the waiting jobs that would start if only its `wasted` pods stopped.

    Jobs are named `Kind/namespace/name`, the highest in priority and then the oldest first. Only
    the first workloads are tried, and those that let no job start are left out.
    """
    reclaimer = Reclaimer(evaluation, rebuilt_pods_max=REBUILT_PODS_MAX)
    if not (wasted and reclaimer.jobs):
        return {}
    with reclaimer.trials():
        started = {
            name: reclaimer.starting(pods) for name, pods in islice(wasted.items(), WORKLOADS_MAX)
        }
    names = {job for jobs in started.values() for job in jobs}
    if not names:
        return {}
    # Gang policies have rules that the trials do not know, and a preemptor starts anyway.
    policies = find_policy_jobs(evaluation.decoded, evaluation.state)
    by_preemption = evaluation.victims
    sure = set()
    for name in names:
        pods = reclaimer.jobs[name]
        has_policy = policies is not None and policies.places(pods[0]) is not None
        preempts = all(pod.uid in by_preemption for pod in pods)
        if not (has_policy or preempts or any(map(evaluation.blocker, pods))):
            sure.add(name)
    kept = {name: tuple(job for job in jobs if job in sure) for name, jobs in started.items()}
    return {name: jobs for name, jobs in kept.items() if jobs}


class _Batch(NamedTuple):
    """Pending pods of one `job` that are placed in one step: a `gang`, or independent pods."""

    job: str
    pods: Sequence[Pod]
    classes: frozenset[PodClass]
    gang: Gang | None = None
    has_waited: bool = False


class Reclaimer:
    """Tries which jobs start without some bound pods, beside the pods that start anyway.

    A trial changes only the nodes and the Kueue quota of those pods. Claims, the quota of a
    namespace and Volcano's queues need a new evaluation, which is limited by `rebuilt_pods_max`.
    Beyond that limit, they count as not freed.
    """

    def __init__(self, evaluation: Evaluation, *, rebuilt_pods_max: int) -> None:
        self._evaluation = evaluation
        self._state = state = evaluation.state
        self._overlay = Overlay(state.snapshot.ledger)
        self._nodes = ExistingNodes(state.tables, self._overlay, state.classifier)
        self._rebuilt_pods_left = rebuilt_pods_max
        self._placed: set[str] = set()
        self._waiting: list[_Batch] = []
        self._usable_rows: dict[PodClass, set[int]] = {}

    @cached_property
    def jobs(self) -> dict[str, list[Pod]]:
        """Return the unscheduled pods of each job, in the order in which the jobs are served."""
        snapshot, admissions = self._state.snapshot, self._state.admissions
        others = (pod for pod, _ in (*snapshot.blocked, *snapshot.denied))
        jobs = defaultdict(list)
        for pod in queue_order((*snapshot.pending, *others), ()):
            is_surplus = pod.uid in admissions and admissions[pod.uid].is_surplus
            if not (is_surplus or pod.is_terminating):
                jobs[workload_name(pod)].append(pod)
        return dict(jobs)

    @contextmanager
    def trials(self) -> Iterator[None]:
        """Hold the room of the pods that start anyway, for the calls of `starting` within."""
        snapshot = self._evaluation.plannable.snapshot
        with self._overlay.trial():
            batches = self._batches(snapshot.pending, snapshot.gangs)
            self._placed = self._place(batches, set())
            self._waiting = [rest for batch in batches if (rest := self._unplaced(batch))]
            for pod_class in {item for batch in self._waiting for item in batch.classes}:
                account = Account(self._state.tables, pod_class)
                self._usable_rows[pod_class] = set(account.usable_rows())
            yield

    def starting(self, stopped: Sequence[Pod]) -> list[str]:
        """Return the other jobs that get nodes for all their pods only once these have stopped."""
        own = set(map(workload_name, stopped))
        size = len(self._evaluation.decoded.pods)
        if size <= self._rebuilt_pods_left and self._needs_evaluation(stopped):
            self._rebuilt_pods_left -= size
            after = Reclaimer(self.evaluate_without(stopped), rebuilt_pods_max=0)
            with after.trials():
                placed = after._placed
        else:
            holdings = self._overlay.ledger.holdings
            with self._overlay.trial():
                freed = self._overlay.release_all([p.uid for p in stopped if p.uid in holdings])
                batches = [*self._waiting, *self._admitted_without(stopped)]
                batches = [batch for batch in batches if batch.job not in own]
                batches.sort(key=lambda batch: self._ranks[batch.job])
                placed = self._placed | self._place(batches, {item.row for item in freed})
        gained = {self._job_of[key] for key in placed - self._placed if key in self._job_of}
        whole = (job for job in gained - own if all(pod.key in placed for pod in self.jobs[job]))
        return sorted(whole, key=self._ranks.__getitem__)

    def evaluate_without(self, stopped: Sequence[Pod]) -> Evaluation:
        """Return the evaluation once these pods are gone, with the pending ones of their jobs."""
        evaluation, own = self._evaluation, set(map(workload_name, stopped))
        given = evaluation.given
        pending = (pod for pod in given.pods if not pod.node_name and workload_name(pod) in own)
        decoded = without_pods(given, [*stopped, *pending])
        decoded = replace(
            _without_empty_groups(decoded, stopped),
            manifests=tuple(pod for pod in given.manifests if workload_name(pod) not in own),
            kueue=given.kueue and _without_workloads(given.kueue, self._ended_workloads(stopped)),
        )
        demand = Demand.RELEVANT if evaluation.scope else Demand.ALL
        return evaluate(decoded, evaluation.policies, scope=evaluation.scope, demand=demand)

    def _needs_evaluation(self, stopped: Sequence[Pod]) -> bool:
        denied = {pod.namespace for pod, _ in self._state.snapshot.denied}
        return self._has_volcano_holds or any(pod.namespace in denied for pod in stopped)

    @cached_property
    def _has_volcano_holds(self) -> bool:
        admissions = self._state.admissions.values()
        return any(item.holds_pods and item.system == "Volcano" for item in admissions)

    @cached_property
    def _ranks(self) -> dict[str, int]:
        return {job: rank for rank, job in enumerate(self.jobs)}

    @cached_property
    def _job_of(self) -> dict[str, str]:
        return {pod.key: job for job, pods in self.jobs.items() for pod in pods}

    def _batches(self, pods: Iterable[Pod], gangs: Sequence[Gang]) -> list[_Batch]:
        gang_of = {pod.uid: index for index, gang in enumerate(gangs) for pod in gang.pods}
        members: dict[tuple[str, int | None], list[Pod]] = defaultdict(list)
        for pod in pods:
            if job := self._job_of.get(pod.key):
                index = gang_of.get(pod.uid)
                # The pods of one gang may belong to several workloads.
                job = job if index is None else self._job_of.get(gangs[index].pods[0].key, job)
                members[job, index].append(pod)
        classify = self._state.classifier.classify
        return [
            _Batch(job, own, frozenset(map(classify, own)), None if index is None else gangs[index])
            for (job, index), own in members.items()
        ]

    def _unplaced(self, batch: _Batch) -> _Batch | None:
        pods = [pod for pod in batch.pods if pod.key not in self._placed]
        return batch._replace(pods=pods, has_waited=True) if pods else None

    def _place(self, batches: Iterable[_Batch], freed: set[int]) -> set[str]:
        """Place the batches in turn, and return the keys of the pods that get a node."""
        placed: set[str] = set()
        # Placements only use up room, so a class that has found none is not tried again.
        full: set[PodClass] = set()
        for batch in batches:
            if batch.classes <= full:
                continue
            if batch.has_waited and not any(self._may_use(item, freed) for item in batch.classes):
                continue
            if batch.gang:
                unplaced = self._place_gang(batch.gang, batch.pods)
            else:
                unplaced = self._nodes.place(batch.pods)
                if unplaced and len(batch.classes) == 1:
                    full.update(c for c in batch.classes if not c.info.has_pod_constraints)
            left_out = {pod.key for pod in unplaced}
            placed.update(pod.key for pod in batch.pods if pod.key not in left_out)
        return placed

    def _may_use(self, pod_class: PodClass, rows: set[int]) -> bool:
        """Return whether one of these nodes may take a pod. It is far cheaper than the filters."""
        resources = self._overlay.ledger.resources
        needs = [(resources.find(name), amount) for name, amount in pod_class.amounts]
        for row in rows & self._usable_rows[pod_class]:
            sizes, used = resources.allocatable[:, row], resources.used[:, row]
            # A resource that the node lacks is one that an extender counts.
            counted = ((i, amount) for i, amount in needs if i is not None and sizes[i])
            if all(sizes[i] - used[i] >= amount for i, amount in counted):
                return True
        return False

    def _place_gang(self, gang: Gang, pods: Sequence[Pod]) -> Sequence[Pod]:
        """Place a gang if it reaches its minimum, and return the pods that are left out."""
        self._overlay.fork()
        if gang.topology is None:
            unplaced: Sequence[Pod] = self._nodes.place(pods)
            starts = is_met(gang, {pod.uid for pod in unplaced})
        else:
            search = TopologySearch(gang, self._nodes)
            # One that has started within a domain is not searched again.
            starts = len(pods) == len(gang.pods) and is_met(gang, ()) and search.place()
            unplaced = search.left_out() if starts else pods
        if starts:
            self._overlay.commit()
            return unplaced
        self._overlay.revert()
        return pods

    def _admitted_without(self, stopped: Sequence[Pod]) -> list[_Batch]:
        """Return the pods that Kueue releases for the quota of these pods, as it leaves them."""
        kueue = self._state.kueue
        ended = self._ended_workloads(stopped) if kueue and self._held else []
        if not (kueue and ended):
            return []
        pods: list[Pod] = []
        for admission in kueue.admitted_without(ended):
            for update in admission.updates:
                pods += (updated_pod(self._held[u], update) for u in update.pods if u in self._held)
        # A Volcano queue would have to agree too.
        pods = [pod for pod in pods if not (pod.spec.scheduling_gates or self._is_in_volcano(pod))]
        by_uid = {pod.uid: pod for pod in pods}
        gangs = [
            replace(
                gang,
                pending=tuple(replace(m, pod=by_uid.get(m.pod.uid, m.pod)) for m in gang.pending),
            )
            for gang in self._state.snapshot.gangs
            if any(pod.uid in by_uid for pod in gang.pods)
        ]
        return self._batches(pods, gangs)

    def _is_in_volcano(self, pod: Pod) -> bool:
        return bool(self._evaluation.decoded.queues) and pod.spec.scheduler_name == "volcano"

    @cached_property
    def _held(self) -> dict[str, Pod]:
        return {pod.uid: pod for pod in self._state.held_pods()}

    def _ended_workloads(self, stopped: Sequence[Pod]) -> list[Workload]:
        """Return the Workloads of Kueue in which no other pod holds devices."""
        find, uids = self._evaluation.steps.timelines.workload, {pod.uid for pod in stopped}
        ended = {id(item): item for item in map(find, stopped) if item}
        size = sum(entry.count for item in ended.values() for entry in item.assignments)
        if size <= sum(1 for pod in stopped if find(pod)):
            return list(ended.values())
        dra = self._evaluation.decoded.device_objects
        for name in set(map(workload_name, stopped)):
            for pod in self._bound_by_job.get(name, ()):
                if pod.uid not in uids and holds_devices(pod, self._overlay.ledger, dra):
                    ended.pop(id(find(pod)), None)
        return list(ended.values())

    @cached_property
    def _bound_by_job(self) -> dict[str, list[Pod]]:
        jobs = defaultdict(list)
        for pod in self._evaluation.decoded.pods:
            if pod.node_name and not (pod.is_finished or pod.is_daemon):
                jobs[workload_name(pod)].append(pod)
        return jobs


def _without_empty_groups(decoded: DecodedInput, stopped: Sequence[Pod]) -> DecodedInput:
    """Drop the pod groups that have lost their last pod, for which Volcano would keep quota."""
    emptied = {(pod.namespace, link.name) for pod in stopped for link in pod.gang_links}
    if not emptied:
        return decoded
    emptied -= {(pod.namespace, link.name) for pod in decoded.pods for link in pod.gang_links}
    groups = (item for item in decoded.pod_groups if (item.namespace, item.name) not in emptied)
    return replace(decoded, pod_groups=tuple(groups))


def _without_workloads(objects: KueueObjects, ended: Sequence[Workload]) -> KueueObjects:
    """Return Kueue's objects as it would write them once these Workloads have ended."""
    if not ended:
        return objects
    queues = dict(objects.cluster_queues)
    for workload in ended:
        queue = queues.get(workload.cluster_queue)
        if queue and queue.reserved:
            reserved = dict(queue.reserved)
            for key, amount in (item for entry in workload.assignments for item in entry.usage):
                reserved[key] = max(reserved.get(key, 0) - amount, 0)
            queues[queue.name] = replace(queue, reserved=reserved)
    gone = set(map(id, ended))
    # Its reasons for holding the others back no longer apply.
    workloads = (replace(item, message="") for item in objects.workloads if id(item) not in gone)
    return replace(objects, workloads=tuple(workloads), cluster_queues=queues)
