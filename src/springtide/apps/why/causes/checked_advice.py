"""Checks advice that was found for one pod against the whole job, by planning again."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.apps.plan.run import PlanRequest, solve
from springtide.apps.why.causes.job_plan import JobPlan
from springtide.apps.why.causes.room import Growth, LeftOut
from springtide.apps.why.report import ChangeReport, PodWhy
from springtide.apps.why.wording.pools import Pools, describe_leaving
from springtide.base.clock import Clock
from springtide.edge.machine import SeededRng
from springtide.engine.explain.relax_constraints import wider_selections
from springtide.engine.explain.scale_up import higher_limit
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation
from springtide.state.snapshot import ClusterSnapshot


class AdviceChecker:
    """Checks advice for the `pending` pods of a job, beside the others of its `planned` component."""

    def __init__(
        self, evaluation: Evaluation, planned: JobPlan, pending: Sequence[Pod], clock: Clock
    ) -> None:
        self._evaluation = evaluation
        self._planned = planned
        self._snapshot = planned.state.snapshot
        self._keys = {pod.key for pod in pending}
        self._clock = clock

    def growth(self, left_out: LeftOut) -> Growth | None:
        """Return the nodes that the closest group would add but for its maximum, if they are enough."""
        snapshot, rejection = self._snapshot, left_out.rejection
        sized = next(
            (item for item in snapshot.groups if item.group.name == left_out.closest), None
        )
        is_limited = (rejection and rejection.rule == LIMIT) or (
            left_out.gang and left_out.gang.nodes_needed
        )
        if not sized or not is_limited or sized.group.is_zero_or_max:
            return None
        group = replace(sized.group, max_size=sized.size + len(snapshot.pending))
        groups = tuple(replace(g, group=group) if g is sized else g for g in snapshot.groups)
        plan = self._solve(replace(snapshot, groups=groups))
        size = next((after for name, _, after in plan.sizes if name == group.name), 0)
        if size <= sized.group.max_size or not self._keys <= _nodes_by_pod(plan).keys():
            return None
        return Growth(
            allowed=max(0, sized.group.max_size - sized.size),
            needed=size - sized.size,
            remedy=higher_limit(sized, size - sized.size).text,
        )

    def checked(self, alone: PodWhy, changed: Pod | None) -> PodWhy:
        """Say what the changes do for the whole job. The first one may make a `changed` pod."""
        before = next((pod for pod in self._snapshot.pending if pod.key == alone.pods[0]), None)
        if before is None:
            return alone  # Its queue holds it.
        changes = list(alone.changes)
        if changed and not changes[0].pool and not self._places(before, changed):
            text = f"{changes[0].text}; that alone does not start the job"
            changes[0] = replace(changes[0], text=text)
        # Each check takes a plan, and only the first change that leaves the pool is shown.
        index = next((index for index, change in enumerate(changes) if change.pool), None)
        if index is not None:
            changes[index] = self._after_leaving(before, changes[index])
        return replace(alone, changes=tuple(changes))

    def _after_leaving(self, before: Pod, change: ChangeReport) -> ChangeReport:
        """Return a change with the pools in which the whole job would run, or wait."""
        pools = Pools(self._snapshot, self._planned.decoded.device_objects)
        for kind, subject, text, changed in wider_selections(before):
            if (kind, subject) != (change.kind, change.subject):
                continue
            places = self._places(before, changed)
            if not places:
                where = pools.describe(changed, change.node)
                return replace(change, text=f"{text}; it then still waits, for {where}")
            first = min(places, key=pools.name)
            where = pools.describe(changed, first, places)
            text_with_pools = describe_leaving(kind, subject, text, where)
            return replace(change, text=text_with_pools, pool=pools.name(first))
        return change

    def _places(self, before: Pod, changed: Pod) -> list[str]:
        """Return the nodes and groups that take the job after a change; none if a pod is left out."""
        snapshot = self._snapshot

        def apply(pod: Pod) -> Pod:
            if pod.key not in self._keys or pod.spec != before.spec:
                return pod
            return replace(pod, spec=changed.spec, annotations=changed.annotations)

        gangs = tuple(
            replace(gang, pending=tuple(replace(m, pod=apply(m.pod)) for m in gang.pending))
            for gang in snapshot.gangs
        )
        plan = self._solve(
            replace(snapshot, pending=tuple(map(apply, snapshot.pending)), gangs=gangs)
        )
        nodes = _nodes_by_pod(plan)
        return sorted({nodes[key] for key in self._keys}) if self._keys <= nodes.keys() else []

    def _solve(self, snapshot: ClusterSnapshot) -> ScaleUpPlan:
        state = replace(self._planned.state, snapshot=snapshot)
        request, decoded = PlanRequest(policies=self._evaluation.policies), self._evaluation.decoded
        return solve(decoded, state, request, clock=self._clock, rng=SeededRng(0)).plan


def _nodes_by_pod(plan: ScaleUpPlan) -> dict[str, str]:
    """Return the existing node of each placed pod, or the group of its new one."""
    places = {pod.key: node for pod, node in plan.on_existing}
    for step in plan.steps:
        places |= {pod.key: step.group.name for node in step.nodes for pod in node.pods}
    return places
