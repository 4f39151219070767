"""Completes a cause with its evidence and its advice. None of this changes the verdict."""

from collections import Counter
from collections.abc import Sequence
from functools import cached_property

from msgspec.structs import replace

from springtide.apps.why.causes.checked_advice import AdviceChecker
from springtide.apps.why.causes.cluster import JobCluster
from springtide.apps.why.causes.job_plan import JobPlan
from springtide.apps.why.causes.quota import Queue
from springtide.apps.why.causes.room import Growth, LacksRoom, LeftOut, NodesInUse, ScaleUp
from springtide.apps.why.report import PodWhy, State
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.wording.victims import describe_outlook
from springtide.engine.explain.changes import ChangeKind
from springtide.engine.placement.demand import accelerator_demand
from springtide.model.admission import Wait
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.pod import Pod
from springtide.state.preemption import is_predictable


class CauseDetails:
    """Finds the details for the `pending` pods of one job."""

    def __init__(self, cluster: JobCluster, planned: JobPlan, pending: Sequence[Pod]) -> None:
        self._cluster = cluster
        self._evaluation = cluster.evaluation
        self._planned = planned
        self._pending = pending

    def with_pod[LacksRoomT: LacksRoom](self, cause: LacksRoomT) -> LacksRoomT:
        """Add the explanation of a pod that the existing nodes have no room for."""
        pod, advises = self._deciding_pod, self._cluster.advises
        is_contested = advises and self._cluster.holders.has_rival(pod)
        return replace(cause, alone=self._explain(pod, searches=advises), is_contested=is_contested)

    def scale_up(self, cause: ScaleUp) -> ScaleUp:
        pod = self._deciding_pod
        # A job that is not submitted yet, and gets its nodes by itself, needs no advice.
        is_submitted = bool(pod.created) or not self._cluster.owners.is_manifest(pod)
        searches = self._cluster.advises and is_submitted
        if searches or (self._cluster.advises and not cause.has_autoscaler):
            cause = self._with_price(cause)
        return replace(
            cause, is_submitted=is_submitted, alone=self._explain(pod, searches=searches)
        )

    def nodes_in_use(self, cause: NodesInUse) -> NodesInUse:
        if cause.alone is None:
            cause = self.with_pod(cause)
        alone = cause.alone
        if self._checker and alone and alone.changes:
            pod = self._cluster.unscheduled[alone.pods[0]]
            alone = self.checked(alone, self._cluster.explainer.changed_pod(pod, alone.changes[0]))
        return replace(cause, growth=self.growth(cause.left_out), alone=alone)

    def queue(self, cause: Queue, wait: Wait | None) -> tuple[Queue, Wait | None]:
        """Add who holds the job's quota. Drop the time of its start if it would lack nodes then."""
        holders = self._cluster.holders
        cause = replace(cause, idle=holders.idle(cause.admission))
        if cause.idle or wait is None or not wait.must_end:
            return cause, wait
        # A long list gives no time without this check, and can do without the evidence.
        is_checked = self._cluster.has_few_jobs or wait.latest_start_s
        if is_checked and holders.leaves_no_room(wait.must_end, self._pending):
            return replace(cause, lacks_room_then=True), replace(wait, latest_start_s=None)
        return cause, wait

    def growth(self, left_out: LeftOut) -> Growth | None:
        """Return by how much a group's maximum must rise for the whole job."""
        return self._checker.growth(left_out) if self._checker else None

    def with_limit_for_job(self, alone: PodWhy, left_out: LeftOut) -> PodWhy:
        """Return a pod's explanation in which a higher maximum size is enough for its whole job."""
        changes = []
        for change in alone.changes:
            if change.kind is not ChangeKind.RAISE_MAX_SIZE:
                changes.append(change)
            elif change.subject == left_out.closest and (growth := self.growth(left_out)):
                after = int(change.before) + growth.needed - growth.allowed
                changes.append(replace(change, text=growth.remedy, after=str(after)))
            else:
                changes.append(replace(change, text=f"for one pod, {change.text}"))
        return replace(alone, changes=tuple(changes))

    def checked(self, alone: PodWhy, changed: Pod | None) -> PodWhy:
        """Say what the first change, which makes a `changed` pod, does for the whole job."""
        return self._checker.checked(alone, changed) if self._checker else alone

    def quota_holders(self, pod: Pod) -> tuple[str, ...]:
        return self._cluster.holders.of_namespace(pod) if self._cluster.advises else ()

    def outlook(self, pod: Pod) -> str:
        """Return what a pod's priority does, if its scheduler's preemption is not predicted."""
        decoded, state = self._evaluation.decoded, self._evaluation.state
        if not pod.spec.may_preempt or is_predictable(pod, state):
            return ""
        scheduler = pod.spec.scheduler_name
        if scheduler == GANG_SCHEDULER:
            return ""
        # The extender never evicts a member of a gang.
        spares_gangs = scheduler != "volcano" and state.classifier.classify(pod).device_requests
        for other in decoded.pods:
            if spares_gangs and (other.gang_links or other.is_daemon or other.is_mirror):
                continue
            if (
                other.node_name
                and not other.is_finished
                and other.spec.priority < pod.spec.priority
            ):
                return describe_outlook(pod, decoded, state.admissions.get(pod.uid))
        return ""

    @cached_property
    def _checker(self) -> AdviceChecker | None:
        """Checking takes a plan, which a long list goes without."""
        cluster = self._cluster
        if not (cluster.has_few_jobs and cluster.advises):
            return None
        return AdviceChecker(self._evaluation, self._planned, self._pending, cluster.clock)

    @cached_property
    def _deciding_pod(self) -> Pod:
        left_out = self._planned.unplaced(self._pending)
        if not left_out:
            left_out = [pod for pod in self._pending if pod.key not in self._planned.now]
        # A gang is left out as a whole, also its small pods.
        dra = self._evaluation.decoded.device_objects
        return max(left_out or self._pending, key=lambda p: bool(accelerator_demand(p, dra)[1]))

    def _explain(self, pod: Pod, *, searches: bool) -> PodWhy:
        selected = SelectedPod(pod=pod, state=State.WAITING)
        return self._cluster.explainer.explain(selected, searches=searches)

    def _with_price(self, cause: ScaleUp) -> ScaleUp:
        prices = self._cluster.explainer.prices
        hourly = [prices.group_price(name).hourly for name in Counter(cause.added).elements()]
        if not hourly or None in hourly:
            return cause
        return replace(cause, hourly_price=sum(filter(None, hourly)), currency=prices.currency)
