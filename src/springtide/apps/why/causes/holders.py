"""Finds who holds the quota or the room that a job waits for."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from functools import cache, cached_property
from typing import Final

from springtide.apps.why.causes.explainer import PodExplainer
from springtide.apps.why.causes.quota import IdleHolder
from springtide.apps.why.report import State
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.wording.demand import wanted_resource
from springtide.base.timestamps import parse_timestamp
from springtide.engine.explain.changes import ChangeKind
from springtide.engine.explain.tolerations import tolerating_all
from springtide.engine.placement.account import Account, pod_amounts
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.admission import Admission
from springtide.model.device_requests import device_rank
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod, PodSpec
from springtide.model.step import Step
from springtide.state.evaluation import Evaluation
from springtide.state.pod_owners import workload_name

NAMES_MAX: Final = 2


class Holders:
    def __init__(self, evaluation: Evaluation, explainer: PodExplainer) -> None:
        self._evaluation = evaluation
        self._explainer = explainer
        self._dra = evaluation.decoded.device_objects
        self._running = cache(self._running_in)

    def idle(self, admission: Admission) -> IdleHolder | None:
        """Return a job that has long held enough of the missing quota without getting its nodes."""
        if not admission.shortfalls or not self._unscheduled:
            return None
        first = min(admission.shortfalls, key=lambda item: device_rank(item.resource))
        for job, amount in first.holders:
            if amount < first.missing:
                break
            if pod := self._unscheduled.get(job):
                selected = SelectedPod(pod=pod, state=State.WAITING)
                if obstacle := self._explainer.explain(selected, searches=False).obstacle:
                    return IdleHolder(job=job, reason=obstacle.text)
        return None

    def leaves_no_room(self, ending: Sequence[str], pods: Sequence[Pod]) -> bool:
        """Return whether no flavor's nodes take a queued job even after these jobs have ended."""
        state = self._evaluation.state
        pods = [tolerating_all(pod) for pod in pods]
        freed = [self._running(job.partition("/")[0]).get(job, ()) for job in ending]
        overlay = Overlay(state.snapshot.ledger)
        with overlay.trial():
            overlay.release_all([uid for uids in freed for uid in uids])
            unplaced = fill_nodes(pods, state.tables, overlay, state.classifier).unplaced
        if not unplaced or not all(freed):
            return False
        selected = SelectedPod(pod=unplaced[0], state=State.WAITING)
        changes = self._explainer.explain(selected, searches=False).changes
        return all(change.kind is not ChangeKind.ADD_NODE for change in changes)

    def has_rival(self, pod: Pod) -> bool:
        """Return whether another job's pending pod may want the room that is freed for this one."""
        own, resource = workload_name(pod), wanted_resource(pod, self._dra)
        rows = self._usable_rows(pod)
        for (job, _), other in self._pending.items():
            is_rival = job != own and wanted_resource(other, self._dra) == resource
            if is_rival and not rows.isdisjoint(self._usable_rows(other)):
                return True
        return False

    def _usable_rows(self, pod: Pod) -> set[int]:
        """Return the nodes that a pod fits, now or once others have ended."""
        state = self._evaluation.released
        return set(Account(state.tables, state.classifier.classify(pod)).usable_rows())

    @cached_property
    def _pending(self) -> dict[tuple[str, PodSpec], Pod]:
        """Return one pending pod of each job and spec."""
        return {(workload_name(p), p.spec): p for p in self._evaluation.released.snapshot.pending}

    def of_namespace(self, pod: Pod) -> tuple[str, ...]:
        """Return the other jobs of a pod's namespace that have the most of what it requests."""
        resource, own, amounts = wanted_resource(pod, self._dra), workload_name(pod), Counter[str]()
        for other in self._evaluation.decoded.pods:
            if other.namespace == pod.namespace and not other.is_finished:
                amounts[workload_name(other)] += pod_amounts(other, self._dra).get(resource, 0)
        del amounts[own]
        return tuple(
            job.partition("/")[2] for job, _ in (+amounts or amounts).most_common(NAMES_MAX)
        )

    @cached_property
    def _unscheduled(self) -> dict[str, Pod]:
        """Return a pod of each job that its queue has admitted, and that is overdue for a node."""
        evaluation, pods = self._evaluation, dict[str, Pod]()
        for pod in evaluation.released.snapshot.pending:
            if not pod.scheduled_reason:
                continue
            # The condition is as old as the gate that Kueue has removed since.
            workload = evaluation.steps.timelines.workload(pod)
            admitted = workload.admitted_at if workload else ""
            since_s = parse_timestamp(max(pod.scheduled_since or pod.created, admitted))
            if evaluation.steps.actors.is_overdue(Step.JOIN, since_s):
                pods |= dict.fromkeys(self._names(pod), pod)
        return pods

    def _running_in(self, namespace: str) -> dict[str, list[str]]:
        """Return the UIDs of the pods that hold room, by their Workload."""
        holdings, uids = self._evaluation.state.snapshot.ledger.holdings, defaultdict(list)
        for pod in self._evaluation.decoded.pods:
            is_held = pod.namespace == namespace and pod.uid in holdings
            if is_held and (workload := self._evaluation.steps.timelines.workload(pod)):
                uids[workload.label].append(pod.uid)
        return uids

    def _names(self, pod: Pod) -> list[str]:
        """Return the names by which the queues may know a pod's job."""
        workload = self._evaluation.steps.timelines.workload(pod)
        groups = (f"{pod.namespace}/{link.name}" for link in pod.gang_links)
        return [workload.label] if workload else [workload_name(pod).partition("/")[2], *groups]
