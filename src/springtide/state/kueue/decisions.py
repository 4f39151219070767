"""Runs Kueue's admission on an input, and words the decision on each job."""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import cache, cached_property
from typing import Final

from msgspec.structs import replace

from springtide.base import kueue_keys
from springtide.base.formatting import join_truncated, pluralize
from springtide.base.kueue_keys import TOPOLOGY_GATE
from springtide.base.selectors import NodeSelectorRequirement
from springtide.base.taints import Toleration
from springtide.engine.kueue.domains import Domains, Placement
from springtide.engine.kueue.doubts import depends_on_order, fair_sharing_entries, find_doubts
from springtide.engine.kueue.flavors import Attempt
from springtide.engine.kueue.new_nodes import has_nodes, needing_nodes
from springtide.engine.kueue.remedies import Explainer
from springtide.engine.kueue.scheduler import (
    Entry,
    QueueState,
    admit,
    queue_order,
    reserved_for_heads,
)
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.model.admission import (
    Admission,
    AdmissionState,
    PodSetUpdate,
    QueueQuota,
    QuotaShortfall,
    Race,
    Wait,
)
from springtide.model.capacity_request import ProvisioningRequest, RequestState
from springtide.model.kueue import MULTIKUEUE, PROVISIONING, Flavor, PodSetAssignment, Workload
from springtide.state.kueue.jobs import Job, workload_finder
from springtide.state.kueue.queues import KueueQueues
from springtide.state.kueue.refusals import Refusal, never, unknown, waiting
from springtide.state.kueue.room import growing_flavors
from springtide.state.kueue.waiting import WaitingLine
from springtide.wire.documents import DecodedInput

SYSTEM: Final = "Kueue"
_NO_QUOTA: Final = waiting("")
_JOINTS: Final = {
    AdmissionState.NEVER: ", which can never admit it: ",
    AdmissionState.WAITING: ": ",
    AdmissionState.UNKNOWN: ", whose decision is not known: ",
}


class KueueDecisions:
    """Admits the stored Workloads that wait, and the new ones of `jobs`, as Kueue would now.

    The node `groups` may add the room that a job lacks.
    """

    def __init__(
        self, decoded: DecodedInput, jobs: Sequence[Job], groups: Sequence[SizedGroup] = ()
    ) -> None:
        self._decoded = decoded
        self._jobs = jobs
        self._groups = groups
        self.has_new_jobs = any(job.is_new for job in jobs)
        self.queues = queues = KueueQueues(decoded)
        self._objects = objects = queues.objects
        self._explainer = Explainer()
        # Of a Workload's attempts, the last one counts.
        self._requests = {
            (item.namespace, item.owner.name): item
            for item in sorted(decoded.provisioning_requests, key=lambda r: (r.created, r.name))
            if item.owner and item.owner.kind == "Workload"
        }
        self._flavor_of = cache(self._merged_flavor)
        # Workloads are told apart by identity: those of new jobs may share a name.
        self._outcomes: dict[int, Entry | Refusal] = {}
        replaced = {id(job.replaces) for job in jobs}
        stored = (w for w in objects.workloads if not w.has_quota and id(w) not in replaced)
        for workload in (
            *stored,
            *(job.workload for job in jobs if job.is_new and not job.refusal),
        ):
            self._outcomes[id(workload)] = self._enqueue(workload)
        self._entries = entries = [e for e in self._outcomes.values() if isinstance(e, Entry)]
        fair = fair_sharing_entries(entries)
        self._waiting = admit(entries, queues.states.values())
        self._doubts = find_doubts(entries, fair)
        self._growing = growing_flavors(objects, groups)
        self._needing_nodes = needing_nodes(entries, self._growing)
        self._unready = next(
            (w for w in objects.workloads if w.is_admitted and not w.are_pods_ready), None
        )

    def admissions(self, *, after_preemption: bool = False) -> Iterator[Admission]:
        """Yield the decisions on the jobs: now, or once all `victims` have been evicted."""
        for job in self._jobs:
            workload = job.workload
            if job.refusal:
                yield self._held(job, job.refusal)
            elif workload.has_quota and workload.uid in self._stopping and not after_preemption:
                yield self._preempting(job, self._stopping[workload.uid].values())
            elif workload.has_quota:
                yield from self._admitted(job, workload.cluster_queue, workload.assignments)
            elif isinstance(outcome := self._outcomes[id(workload)], Refusal):
                yield self._held(job, outcome)
            else:
                yield from self._decide(job, outcome, after_preemption=after_preemption)

    def victims(self) -> dict[str, Workload]:
        """Return the Workloads that Kueue is about to evict, by the names in the decisions."""
        victims = [holder.workload for entry in self._entries for holder in entry.victims]
        victims += (item for group in self._stopping.values() for item in group.values())
        return {workload.full_label: workload for workload in victims}

    @cached_property
    def _stopping(self) -> dict[str, dict[str, Workload]]:
        """Return, by the UID of their preemptor, the victims whose pods have not gone yet.

        Kueue admits the preemptor as soon as they are terminating. On a dead node they stay so.
        """
        victims: dict[str, dict[str, Workload]] = {}
        if any(item.preempted_for for item in self._objects.workloads):
            find = workload_finder(self._decoded)
            ready = {node.name for node in self._decoded.nodes if node.is_ready}
            for pod in self._decoded.pods:
                is_stopping = pod.is_terminating and not pod.is_finished and pod.node_name in ready
                if is_stopping and (item := find(pod)) and item.preempted_for:
                    victims.setdefault(item.preempted_for, {})[item.name] = item
        return victims

    def wait_of(self, admission: Admission, now_s: float) -> Wait | None:
        """Return when a job that waits for quota or room starts. This runs the admission again."""
        entry = self._by_pod.get(admission.pods[0])
        if entry is None or entry.admitted:
            return None
        wait = self._line.wait_of(entry, now_s)
        if wait is None or self._by_creation is None:
            return wait
        # Say only what holds whichever `requeuingStrategy.timestamp` Kueue has.
        other = self._by_creation.wait_of(admission, now_s)
        if other is None or set(other.ahead) != set(wait.ahead):
            return None
        if replace(other, ahead=wait.ahead) != wait:
            return Wait(ahead=wait.ahead)
        return wait

    @cached_property
    def _by_creation(self) -> KueueDecisions | None:
        """Return the decisions if requeued Workloads keep their place, where the input leaves that open."""
        moved = {
            id(item): replace(item, queued=item.may_be_queued, may_be_queued="")
            for item in self._objects.workloads
            if item.may_be_queued
        }
        if not moved:
            return None

        def reordered(workload: Workload) -> Workload:
            return moved.get(id(workload), workload)

        objects = replace(self._objects, workloads=tuple(map(reordered, self._objects.workloads)))
        jobs = []
        for job in self._jobs:
            replaces = reordered(job.replaces) if job.replaces else None
            jobs.append(replace(job, workload=reordered(job.workload), replaces=replaces))
        return KueueDecisions(replace(self._decoded, kueue=objects), jobs, self._groups)

    def race_of(self, admission: Admission) -> Race | None:
        """Return what timing can change for a job with victims. This runs the admission again."""
        entry = self._by_pod.get(admission.pods[0])
        return self._line.race_of(entry) if entry else None

    def admitted_without(self, ended: Sequence[Workload]) -> Iterator[Admission]:
        """Yield the decisions on the waiting jobs that are sure to get these Workloads' quota."""
        if self.queues.config.blocks_until_ready and self._unready:
            return
        for entry in self._line.admitted_without(ended):
            workload, queue = entry.workload, entry.queue
            job, before = self._by_workload.get(id(workload), (None, None))
            if job is None or job.refusal or before in self._doubts or not entry.is_whole:
                continue
            if self.queues.request_doubt(workload, queue) or self.queues.blind_spot(queue):
                continue
            assert entry.admitted is not None
            assignments = queue.assigner.assignments(entry.admitted)
            admissions = self._admitted(job, queue.spec.name, assignments, entry)
            yield from (item for item in admissions if not (item.holds_pods or item.caveat))

    @cached_property
    def _by_workload(self) -> dict[int, tuple[Job, Entry]]:
        """Return the jobs in the queues, by the identity of the Workload in their entry."""
        outcomes = ((job, self._outcomes.get(id(job.workload))) for job in self._jobs)
        return {id(e.workload): (job, e) for job, e in outcomes if isinstance(e, Entry)}

    @cached_property
    def _by_pod(self) -> dict[str, Entry]:
        return {uid: entry for job, entry in self._by_workload.values() for uid in _uids(job)}

    @cached_property
    def _line(self) -> WaitingLine:
        return WaitingLine(self._decoded, self.queues, self._waiting)

    def held_jobs(self) -> Iterator[Admission]:
        """Yield the decisions on the jobs whose pods were only named, in the order of the queues."""
        named = (job for job in self._decoded.held_jobs if not job.is_expanded)
        for held in sorted(named, key=lambda job: queue_order(job.workload)):
            job = Job(workload=held.workload, pods={}, keys=held.pods)
            outcome = self._outcomes[id(held.workload)]
            if isinstance(outcome, Refusal):
                yield self._held(job, outcome)
            else:
                (admission,) = self._decide(job, outcome)
                assert admission.holds_pods
                yield admission

    def quotas(self) -> Iterator[QueueQuota]:
        """Yield the quota that is left."""
        states = self.queues.states
        used = {name: dict(queue.node.usage) for name, queue in states.items()}
        with reserved_for_heads(states.values()):
            left = {
                name: {key: queue.node.available(key) for key in queue.spec.quotas}
                for name, queue in states.items()
            }
        for name, spec in sorted(self._objects.cluster_queues.items()):
            queue = states.get(name)
            refusal = self.queues.stopped(name) or (queue and self.queues.blind_spot(queue))
            if queue and queue.pending and not refusal:
                refusal = waiting(f"{queue.pending[0].workload.label} blocks the queue")
            for key in spec.quotas:
                flavor = self._flavor_of(key[:1])
                yield QueueQuota(
                    system=SYSTEM,
                    queue=name,
                    flavor=key[0],
                    resource=key[1],
                    used=used.get(name, {}).get(key, 0),
                    available=left[name][key] if queue and not refusal else 0,
                    node_selector=flavor.node_labels,
                    tolerations=flavor.tolerations,
                    problem=refusal.cause if refusal else "",
                )

    def _enqueue(self, workload: Workload) -> Entry | Refusal:
        queue = self.queues.resolve(workload.namespace, workload.queue)
        if isinstance(queue, Refusal):
            return queue
        if not workload.is_active:
            remedy = f"Set spec.active of Workload {workload.name} to true."
            return never("its Workload is deactivated", remedy)
        if workload.refusal:
            return waiting(workload.refusal)
        if workload.is_elastic:
            return unknown("it resizes a running job, which is not evaluated")
        # What Kueue has said may no longer hold once a queue is changed.
        if self._objects.has_changes:
            workload = replace(workload, message="")
        charged = self.queues.with_devices(workload)
        if isinstance(charged, Refusal):
            return charged
        return Entry(charged, queue, may_preempt=queue.preempts and self._may_preempt(workload))

    def _may_preempt(self, workload: Workload) -> bool:
        """Kueue has looked for victims before it wrote a message, and skips later Workloads like that one."""
        if workload.message:
            return workload.is_preempting
        if self._objects.has_changes or not workload.queued:
            return True
        rejected = self._first_rejected.get(self._shape(workload))
        return rejected is None or workload.queued < rejected

    @cached_property
    def _first_rejected(self) -> dict[Hashable, str]:
        """Return by shape when the first Workload was queued for which Kueue has found no victims."""
        workloads = sorted(self._objects.workloads, key=lambda item: item.queued, reverse=True)
        return {
            self._shape(item): item.queued
            for item in workloads
            if item.message and not item.is_preempting
            if item.is_active and not (item.has_quota or item.refusal)
        }

    def _shape(self, workload: Workload) -> Hashable:
        """Kueue records `requests` only for a Workload that it has tried."""
        local = self._objects.local_queues.get((workload.namespace, workload.queue))
        pod_sets = tuple(replace(item, requests=None) for item in workload.pod_sets)
        return local and local.cluster_queue, workload.priority, pod_sets

    def _decide(
        self, job: Job, entry: Entry, *, after_preemption: bool = False
    ) -> Iterator[Admission]:
        queue, workload = entry.queue, entry.workload
        attempt = entry.admitted or self._needing_nodes.get(entry)
        if refusal := self.queues.request_doubt(workload, queue) or _uneven_slices(entry, attempt):
            yield self._held(job, refusal)
        elif not job.is_ordered and depends_on_order(entry):
            cause = "which of its pods get which flavor depends on a hash"
            yield self._held(job, unknown(cause, "Select one flavor's nodes in each pod."))
        elif attempt is None:
            yield self._rejected(job, entry)
        elif refusal := self._admission_doubt(job, entry, attempt):
            yield self._held(job, refusal)
        elif entry.admitted and entry.victims and not after_preemption:
            yield self._preempting(job, (item.workload for item in entry.victims))
        else:
            assignments = queue.assigner.assignments(attempt)
            yield from self._admitted(job, queue.spec.name, assignments, entry)

    def _preempting(self, job: Job, victims: Iterable[Workload]) -> Admission:
        names = {item.full_label: item.label for item in victims}
        refusal = waiting(f"Kueue preempts {join_truncated(list(names.values()))} first")
        return replace(self._held(job, refusal), victims=tuple(names))

    def _rejected(self, job: Job, entry: Entry) -> Admission:
        queue, pod_sets = entry.queue, entry.workload.pod_sets
        if obstacle := self._explainer.obstacle(queue, pod_sets):
            refusal = never(obstacle.cause, obstacle.remedy + self._unseen(queue))
            return self._held(
                job, self.queues.transformation_doubt(entry.workload, queue) or refusal
            )
        behind = entry.behind.label if entry.behind else ""
        shortfalls = self._explainer.shortfalls(queue, pod_sets)
        room = "" if shortfalls or behind else self._explainer.missing_room(queue, pod_sets)
        if doubt := self._doubts.get(entry):
            refusal = unknown(f"{room or 'it lacks quota'}, but {doubt}", _watch(job.workload))
        elif entry.behind and (blocked := self._blocked(queue, entry.behind, shortfalls)):
            return self._held(job, blocked, behind=behind)
        elif behind:
            refusal = waiting(f"{behind} is ahead of it", _watch(job.workload))
        elif room:
            return replace(self._held(job, waiting(room)), lacks_room=True)
        else:
            refusal = _NO_QUOTA
        return self._held(job, refusal, shortfalls, behind)

    def _blocked(
        self, queue: QueueState, head: Workload, shortfalls: Sequence[QuotaShortfall]
    ) -> Refusal | None:
        """Return why a job is behind `head`, unless it is simply not its turn."""
        other = self.queues.resolve(head.namespace, head.queue)
        if other is queue and (obstacle := self._explainer.obstacle(queue, head.pod_sets)):
            if self.queues.transformation_doubt(head, queue):
                return None
            return waiting(
                f"{head.label} is ahead of it under StrictFIFO, and can never be admitted: {obstacle.cause}",
                f"Delete or correct {head.label}.{self._unseen(queue)}",
            )
        if other is not queue and isinstance(other, QueueState) and not shortfalls:
            return waiting(
                f"Kueue keeps what is free for {head.label}, which waits at the head of ClusterQueue {other.spec.name}",
                _watch(head),
            )
        return None

    def _unseen(self, queue: QueueState) -> str:
        """Return a sentence on the objects that could give a queue more quota, if any are missing."""
        cohort = queue.spec.cohort
        if not cohort or self._objects.cohorts or "Cohort" in self._decoded.listed_kinds:
            return ""
        return f" The input has no Cohort {cohort}; if the cluster has one, add it."

    def _admission_doubt(self, job: Job, entry: Entry, attempt: Attempt) -> Refusal | None:
        """Return why a job for which there is quota may not be admitted all the same."""
        workload = entry.workload
        if refusal := self.queues.blind_spot(entry.queue):
            return refusal
        if doubt := self._doubts.get(entry):
            return unknown(f"there is quota for it, but {doubt}", _watch(workload))
        if self.queues.config.blocks_until_ready and self._unready:
            return waiting(f"the pods of {self._unready.label} must be ready first")
        # Kueue has a reason to hold a job back while it lacks nodes, or while its victims leave.
        is_unplaced = self._flavor_of(attempt.flavors).topology and not attempt.placements
        return None if is_unplaced or entry.victims else self._contradiction(job, workload)

    def _contradiction(self, job: Job, workload: Workload) -> Refusal | None:
        """Return a refusal if the job is in the cluster, where Kueue should have admitted it already."""
        if workload.message:
            return unknown(
                "the input shows quota for it, but Kueue has found none", _watch(workload)
            )
        if job.is_new and job.is_submitted and not self._objects.has_changes:
            return unknown("its Workload is not in the input", kinds=kueue_keys.RESOURCES)
        if job.is_gated and self._decoded.has_all_kinds:
            # A controller acts on what Kueue has done, not on what it is about to do.
            return waiting("there is quota for it, but Kueue has not admitted it yet")
        return None

    def _admitted(
        self,
        job: Job,
        cluster_queue: str,
        assignments: Sequence[PodSetAssignment],
        entry: Entry | None = None,
    ) -> Iterator[Admission]:
        flavors = {flavor for item in assignments for flavor in item.flavors}
        check = (
            None if job.is_released else self._check_refusal(job.workload, cluster_queue, flavors)
        )
        if check and (check.state is not AdmissionState.ADMITTED or job.is_gated):
            is_known = check.state is AdmissionState.ADMITTED
            yield self._held(job, waiting(check.cause) if is_known else check)
            return
        by_name = {item.name: item for item in assignments}
        is_uniform = len({item.flavors for item in assignments}) == 1
        # A job that Kueue has resumed has its flavors' constraints in its templates.
        is_applied = job.workload.is_admitted and not job.is_gated
        if not is_applied and (absent := flavors.difference(self._objects.flavors)):
            cause = f"ResourceFlavor {min(absent)} is not in the input"
            yield self._held(job, unknown(cause, kinds=kueue_keys.RESOURCES))
            return
        if not (is_applied or is_uniform or job.pods.keys() <= by_name.keys()):
            yield self._held(job, unknown("it is not known which of its pods get which flavor"))
            return
        pod_sets = job.workload.pod_sets
        requests = {item.name if pod_sets[1:] else "": item.topology_request for item in pod_sets}
        lacks_room = entry in self._needing_nodes
        placements = entry.admitted.placements if entry and entry.admitted else ()
        updates = []
        for role, pods in job.pods.items():
            item = by_name.get(role) or (assignments[0] if is_uniform else None)
            names = item.flavors if item else ()
            flavor = self._flavor_of(names)
            # An admitted Workload has its nodes already.
            topology = "" if job.workload.is_admitted else flavor.topology
            # Kueue lowers the parallelism of a job that it admits in part.
            is_partial = item is not None and any(p.min_count for p in job.workload.pod_sets)
            updates.append(
                PodSetUpdate(
                    pods=tuple(
                        pod.uid for pod in pods[: item.count if item and is_partial else None]
                    ),
                    node_selector=() if job.is_released else flavor.node_labels,
                    tolerations=() if job.is_released else flavor.tolerations,
                    removed_gates=(
                        kueue_keys.ADMISSION_GATE,
                        *([TOPOLOGY_GATE] if topology else ()),
                    ),
                    flavors=names,
                    topology=topology,
                    topology_request=requests.get(role, requests.get("", b"")),
                    has_other_flavors=self._may_grow_elsewhere(entry),
                    own_tolerations=self._seen_tolerations(job.workload, role, flavor),
                    has_request=check is not None,
                )
            )
            for placement in placements:
                if placement.pod_set.name == role or not pod_sets[1:]:
                    updates[-1] = self._on_chosen_nodes(updates[-1], placement)
        admitted = dict.fromkeys(uid for update in updates for uid in update.pods)
        yield Admission(
            state=AdmissionState.ADMITTED,
            system=SYSTEM,
            queue=f"{job.workload.namespace}/{job.workload.queue}",
            pods=tuple(admitted),
            updates=tuple(updates),
            caveat=f"{check.cause} first, which is not predicted." if check else "",
            quota_queue=cluster_queue,
            lacks_room=lacks_room,
        )
        if rest := tuple(uid for uid in _uids(job) if uid not in admitted):
            reason = (
                f"is not created, because Kueue lowers its job's parallelism to {len(admitted)}"
            )
            yield replace(self._held(job, waiting("")), pods=rest, reason=reason, is_surplus=True)

    def _on_chosen_nodes(self, update: PodSetUpdate, placement: Placement) -> PodSetUpdate:
        """Confine the pods to Kueue's choice. Pods stay alike unless other sets share their nodes."""
        domains, counts = placement.domains, placement.counts
        update = replace(update, node_requirements=_selecting(domains, counts))
        shared = {leaf for leaf in counts if self._newcomers[domains, leaf] > 1}
        if not shared:
            return update
        others = _selecting(domains, counts.keys() - shared)
        by_rank = [
            _selecting(domains, [leaf]) if leaf in shared else others
            for leaf in sorted(counts)
            for _ in range(counts[leaf])
        ]
        return replace(update, pod_requirements=dict(zip(update.pods, by_rank, strict=False)))

    @cached_property
    def _newcomers(self) -> Counter[tuple[Domains, int]]:
        """Return how many of the pod sets that are about to be admitted use each leaf."""
        admitted = (entry.admitted for entry in self._entries if entry.admitted)
        placements = (item for attempt in admitted for item in attempt.placements)
        return Counter((item.domains, leaf) for item in placements for leaf in item.counts)

    def _may_grow_elsewhere(self, entry: Entry | None) -> bool:
        """Return whether it needs new nodes in any case, and other flavors accept it too."""
        if not (entry and (attempt := self._needing_nodes.get(entry))):
            return False
        if self._growing.isdisjoint(attempt.flavors):
            return False
        has_choice = any(len(choice.candidates) > 1 for choice in attempt.demand.choices)
        return has_choice and not has_nodes(entry.queue.assigner, attempt)

    def _seen_tolerations(
        self, workload: Workload, role: str, flavor: Flavor
    ) -> tuple[Toleration, ...] | None:
        """Return the tolerations by which Kueue chooses nodes: not those that pods get later."""
        if workload.is_admitted or flavor.topology not in self._objects.topologies:
            return None
        pod_sets = workload.pod_sets
        return next(
            (p.spec.tolerations for p in pod_sets if p.name == role or not pod_sets[1:]), None
        )

    def _check_refusal(
        self, workload: Workload, cluster_queue: str, flavors: set[str]
    ) -> Refusal | None:
        """Return what admission checks do to a job that has quota; `ADMITTED` if it needs only nodes."""
        queue = self._objects.cluster_queues.get(cluster_queue)
        required = [
            name
            for name, scope in (queue.checks.items() if queue else ())
            if not scope or scope & flavors
        ]
        pending = (
            dict(workload.pending_checks) if workload.has_quota else dict.fromkeys(required, "")
        )
        refusal = None
        for name in dict.fromkeys((*required, *pending)):
            check = self._objects.checks.get(name)
            controller = check.controller if check else ""
            quote = f' ("{pending[name]}")' if pending.get(name) else ""
            if controller == MULTIKUEUE:
                return unknown(
                    f"MultiKueue runs it in another cluster{quote}", "Check that cluster."
                )
            if name in pending and not workload.is_admitted:
                cause = f"its admission check {name} must pass{quote}"
                if controller != PROVISIONING:
                    return unknown(f"there is quota for it, but {cause}", _watch(workload))
                request = self._requests.get((workload.namespace, workload.name))
                if request and workload.has_quota and not request.is_open:
                    return waiting(f"its {request.kind} {request.name} has ended{quote}")
                if not (request and workload.has_quota and self._is_served(request)):
                    refusal = Refusal(AdmissionState.ADMITTED, cause)
        return refusal

    def _is_served(self, request: ProvisioningRequest) -> bool:
        """Return whether a request passes as soon as the nodes that its pods need are there."""
        # A controller acts on what Kueue has done, not on what it is about to do.
        return not self._decoded.has_all_kinds and (
            request.state is RequestState.BOOKED
            or (request.has_condition("Accepted") and not request.only_checks)
        )

    def _held(
        self,
        job: Job,
        refusal: Refusal,
        shortfalls: tuple[QuotaShortfall, ...] = (),
        behind: str = "",
    ) -> Admission:
        workload = job.workload
        queue = f"{workload.namespace}/{workload.queue}"
        reason = f"waits for Kueue's queue {queue}" if workload.queue else "waits for Kueue"
        local = self._objects.local_queues.get((workload.namespace, workload.queue))
        if local and f"ClusterQueue {local.cluster_queue}" not in refusal.cause:
            reason += f" (ClusterQueue {local.cluster_queue})"
        if refusal.cause:
            reason += _JOINTS[refusal.state] + refusal.cause
        remedy, kinds = refusal.remedy, refusal.kinds
        # A job that is known to wait gets no nodes, whatever the input lacks.
        if kinds and (job.is_gated or not job.is_new):
            hint = f"Add the output of `kubectl get {','.join(kinds)} -A -o json` to the input."
            remedy, kinds = f"{remedy} {hint}".lstrip(), ()
        return Admission(
            state=refusal.state,
            system=SYSTEM,
            queue=queue,
            pods=_uids(job),
            reason=reason,
            remedy=remedy,
            shortfalls=shortfalls,
            behind=behind,
            missing_kinds=kinds,
            cause=refusal.cause,
            outlook=refusal.outlook,
            quote=workload.message,
            quota_queue=local.cluster_queue if local else "",
            later_tolerations=self._flavor_tolerations(local.cluster_queue) if local else (),
        )

    def _flavor_tolerations(self, cluster_queue: str) -> tuple[Toleration, ...]:
        queue = self._objects.cluster_queues.get(cluster_queue)
        names = tuple(name for group in queue.groups for name in group.flavors) if queue else ()
        return self._flavor_of(names).tolerations

    def _merged_flavor(self, names: tuple[str, ...]) -> Flavor:
        """Return what these flavors together add to a pod."""
        flavors = [self._objects.flavors.get(name, Flavor()) for name in names]
        return Flavor(
            node_labels=tuple(label for flavor in flavors for label in flavor.node_labels),
            tolerations=tuple(entry for flavor in flavors for entry in flavor.tolerations),
            topology=next((flavor.topology for flavor in flavors if flavor.topology), ""),
        )


def _uneven_slices(entry: Entry, attempt: Attempt | None) -> Refusal | None:
    """Return a refusal if a pod set has a last, incomplete slice, whose domain is not predicted."""
    for item in attempt.demand.pod_sets if attempt else entry.workload.pod_sets:
        for _, size in item.topology.slices[:1]:
            if size > 0 and (rest := item.count % size) and (attempt or item.min_count is None):
                cause = (
                    f"its {pluralize(item.count, 'pod')} are no multiple of its slices of {size}"
                )
                remedy = f"Run {item.count - rest + size} pods, or change the size of the slices."
                if item.topology.slices[1:]:
                    return never(f"{cause}, which several layers of slices need", remedy)
                return unknown(f"{cause}, and the room for the rest is not evaluated", remedy)
    return None


def _selecting(domains: Domains, leaves: Iterable[int]) -> tuple[NodeSelectorRequirement, ...]:
    return tuple(
        NodeSelectorRequirement(key=key, operator="In", values=values)
        for key, values in domains.labels_of(leaves).items()
    )


def _uids(job: Job) -> tuple[str, ...]:
    return job.keys or tuple(pod.uid for pods in job.pods.values() for pod in pods)


def _watch(workload: Workload) -> str:
    return (
        f"`kubectl get workloads.{kueue_keys.GROUP} -n {workload.namespace}` shows what is queued."
    )
