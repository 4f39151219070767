"""The plan on which verdicts rest."""

from collections import Counter
from collections.abc import Container, Mapping, Sequence
from functools import cached_property

from msgspec.structs import replace

from springtide.apps.plan.run import PlanRequest, SolvedPlan, plan_input, solve
from springtide.apps.why.causes.room import LeftOut
from springtide.apps.why.report import PodWhy
from springtide.apps.why.wording.compose import beside_others, near_others
from springtide.base.clock import Clock
from springtide.edge.machine import SeededRng
from springtide.engine.scaleup.components import part_of, split_input
from springtide.engine.scaleup.plan_types import GangResult, PlanInput
from springtide.engine.scaleup.trimming import node_names
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.evaluation import Evaluation
from springtide.state.gang_policies.gang_fit import uses_policies
from springtide.state.prediction import scoring_input
from springtide.state.reporting.upcoming import upcoming_names
from springtide.state.timeline.steps import PodPrediction


class JobPlanner:
    """Plans for a job and the pending pods that can affect it. Jobs of one component share a plan.

    `whole` is a reliable plan for all pending pods, if the caller has one already. Unless the
    answers `count_nodes`, a plan may lack its spare nodes.
    """

    def __init__(
        self,
        evaluation: Evaluation,
        clock: Clock,
        whole: SolvedPlan | None,
        *,
        count_nodes: bool = True,
    ) -> None:
        self._count_nodes = count_nodes
        self._evaluation = evaluation
        self._clock = clock
        self._whole = whole
        self._plans: dict[frozenset[int], JobPlan] = {}

    def plan_for(self, pods: Sequence[Pod]) -> JobPlan:
        related = self._related(pods)
        key = frozenset(related)
        if key not in self._plans:
            others = {pod.uid for part in self._components for pod in part.pending}
            others -= {pod.uid for part in related.values() for pod in part.pending}
            whole = self._whole if self._components else None
            known = whole and replace(whole, plan=part_of(whole.plan, *related.values()))
            self._plans[key] = JobPlan(
                self._evaluation,
                self._clock,
                without=others,
                known=known,
                counts_nodes=self._count_nodes,
            )
        return self._plans[key]

    def pods_to_plan(self, pods: Sequence[Pod]) -> int:
        """Return how many pending pods `plan_for` would have to place, or 0 if it has the plan."""
        related = self._related(pods)
        if frozenset(related) in self._plans:
            return 0
        return sum(len(part.pending) for part in related.values())

    def _related(self, pods: Sequence[Pod]) -> dict[int, PlanInput]:
        """Return the components to plan for these pods, by their identities."""
        pods = [pod for pod in pods if pod.key in self._component_of]
        if all(self._uses_extender(pod) and pod.key in self._device_part_of for pod in pods):
            parts = [self._device_part_of[pod.key] for pod in pods]
        else:
            parts = [self._component_of[pod.key] for pod in pods]
        return {id(part): part for part in parts}

    def notes(self, pods: Container[str]) -> set[str]:
        """Return what limited the checks of the plans so far in which one of these pods starts."""
        plans = (
            p for p in self._plans.values() if any(key in pods for key in (*p.now, *p.new_nodes))
        )
        return {plan.solved.solver.few_orders for plan in plans} - {""}

    @cached_property
    def _component_of(self) -> dict[str, PlanInput]:
        """Return the component of each pending pod, by its key."""
        return {pod.key: part for part in self._components for pod in part.pending}

    @cached_property
    def _device_part_of(self) -> dict[str, PlanInput]:
        """Return the parts of components in which an extender places every pod, by pod key.

        Such pods keep their planned nodes in every order of arrival. So the replay of the other
        pods, which is most of a plan's time, decides nothing for them.
        """
        by_key: dict[str, PlanInput] = {}
        for component in self._components:
            if not 0 < sum(map(self._uses_extender, component.pending)) < len(component.pending):
                continue
            scoring = scoring_input(self._evaluation.decoded, self._evaluation.plannable)
            for part in split_input(component, scoring, by_devices=True):
                # Such a group adds empty nodes, which `added` counts only if no other pod gets a node.
                if any(g.size < g.group.min_size or g.group.is_zero_or_max for g in part.groups):
                    continue
                if all(map(self._uses_extender, part.pending)):
                    by_key |= {pod.key: part for pod in part.pending}
        return by_key

    def _uses_extender(self, pod: Pod) -> bool:
        return bool(self._evaluation.plannable.classifier.classify(pod).device_requests)

    @cached_property
    def _components(self) -> list[PlanInput]:
        decoded, state = self._evaluation.decoded, self._evaluation.plannable
        # Gang policies have rules between jobs that components do not know.
        if uses_policies(decoded, state):
            return []
        inputs = plan_input(state, PlanRequest(policies=self._evaluation.policies), self._clock)
        return split_input(inputs, scoring_input(decoded, state))


class JobPlan:
    """A plan for the pending pods of a state, `without` some UIDs, indexed by pod.

    It is computed unless a reliable one is `known`.
    """

    def __init__(
        self,
        evaluation: Evaluation,
        clock: Clock,
        *,
        without: Container[str] = (),
        known: SolvedPlan | None = None,
        counts_nodes: bool = True,
    ) -> None:
        self.decoded = decoded = evaluation.decoded
        self._evaluation = evaluation
        state = evaluation.plannable
        self.state = replace(state, snapshot=state.snapshot.without_pending(without))
        self.solved = known or solve(
            decoded,
            self.state,
            PlanRequest(policies=evaluation.policies),
            clock=clock,
            rng=SeededRng(0),
            counts_nodes=counts_nodes,
            reserved=evaluation.preemptions.reserved(),
        )
        self.plan = self.solved.plan
        snapshot = self.state.snapshot
        self.now = {pod.key for pod, _ in self.plan.on_existing}
        self.now.update(pod.key for pod, _ in snapshot.blocked if pod.nominated_node)
        self.new_nodes = {
            pod.key: (step.group.name, node.name)
            for step in self.plan.steps
            for node in step.nodes
            for pod in node.pods
        }
        # A pod that a spare node is for may find none without it, wherever the plan expects it.
        at_risk = self.now.intersection(key for step in self.plan.steps for key in step.spare_for)
        self.new_nodes |= dict.fromkeys(at_risk, ("", ""))
        self.now -= at_risk
        self._upcoming = upcoming_names(snapshot.groups)
        # A gang starts with its last pod.
        for gang in snapshot.gangs:
            on_existing = sum(pod.key in self.now for pod in gang.pods)
            if gang.scheduled_count + on_existing < gang.minimum:
                self.new_nodes |= {pod.key: ("", "") for pod in gang.pods if pod.key in self.now}
                self.now.difference_update(pod.key for pod in gang.pods)
        self.denied = {pod.key: reason for pod, reason in snapshot.denied}
        self.blocked = {pod.key: reason for pod, reason in snapshot.blocked}
        self.blocked |= {pod.key: "could not be evaluated" for pod in evaluation.unevaluated}

    def problems_of(self, pods: Sequence[Pod]) -> list[InputProblem]:
        """Return what may keep these pods from starting although the plan places them."""
        problems = list(self.solved.problems_of(pods))
        # With new nodes, the autoscaler adds another for a pod that is left over.
        if (share := self.solved.caveat_of(pods)) and all(pod.key in self.now for pod in pods):
            message = f"its pods fit only in most orders of arrival. {share}"
            problems.append(InputProblem(source="", object="", message=message, is_blocking=True))
        if not problems or self._evaluation.preemptions.reserved():
            return problems
        # A check that other jobs' pods have cut off says nothing about a job with ample room.
        return [] if self._evaluation.relevance.is_sure_to_fit(pods) else problems

    def beside_others(self, pod: Pod, alone: PodWhy) -> PodWhy:
        """Return the entry of a pending pod beside the others, given that of the pod `alone`."""
        if pod.key not in self.now:
            return beside_others(alone, self.obstacle(pod))
        if pod.spec.neighbours.affinity and not (alone.fits or self._evaluation.blocker(pod)):
            return near_others(alone)
        return alone

    def unplaced(self, pods: Sequence[Pod]) -> list[Pod]:
        return [pod for pod in pods if pod.key not in self.now and pod.key not in self.new_nodes]

    def added(self, pods: Sequence[Pod]) -> dict[str, int]:
        """Return the new nodes that these pods need, by group."""
        keys = {pod.key for pod in pods}
        if keys >= self.new_nodes.keys():
            # This includes spare nodes, and those of a group that can only grow as a whole.
            return {name: after - size for name, size, after in self.plan.sizes if after > size}
        return dict(
            Counter(group for group, node in self._nodes(keys) if node not in self._upcoming)
        )

    def awaited(self, pods: Sequence[Pod]) -> dict[str, list[str]]:
        """Return the nodes that these pods need and that are on their way, by group."""
        awaited: dict[str, list[str]] = {}
        for group, node in self._nodes({pod.key for pod in pods}):
            if node in self._upcoming:
                awaited.setdefault(group, []).append(self._upcoming[node])
        return awaited

    def prediction(self, pod: Pod) -> PodPrediction:
        group, node = self.new_nodes.get(pod.key, ("", ""))
        is_upcoming = node in self._upcoming
        return PodPrediction(
            fits=pod.key in self.now,
            group=group or None,
            is_upcoming=is_upcoming,
            apparent_room=self._apparent_room.get(pod.key, ""),
        )

    @cached_property
    def _apparent_room(self) -> Mapping[str, str]:
        return self._evaluation.steps.autoscalers.stock.apparent_room(self.plan)

    def needing_scale_up(self, pods: Sequence[Pod]) -> list[Pod]:
        """Return the pods on nodes that are still to be requested."""
        placed = ((pod, *self.new_nodes[pod.key]) for pod in pods if pod.key in self.new_nodes)
        return [pod for pod, group, node in placed if group and node not in self._upcoming]

    def _nodes(self, keys: set[str]) -> list[tuple[str, str]]:
        """Return the group and name of each new or upcoming node that these pods need."""
        nodes = {self.new_nodes[key] for key in keys & self.new_nodes.keys()}
        for step in self.plan.steps:
            if not keys.isdisjoint(step.spare_for):
                nodes.update((step.group.name, name) for name in node_names(step))
        return sorted(nodes - {("", "")})

    def left_out(self, pod: Pod) -> LeftOut:
        return LeftOut(self._short_gang(pod), self.obstacle(pod))

    def _short_gang(self, pod: Pod) -> GangResult | None:
        short = (result for result in self.plan.gangs if not result.is_met)
        return next((item for item in short if any(p.key == pod.key for p in item.gang.pods)), None)

    def obstacle(self, pod: Pod) -> UnschedulablePods | None:
        result = self._short_gang(pod)
        return result.obstacle if result else self._obstacles.get(pod.key)

    @cached_property
    def _obstacles(self) -> dict[str, UnschedulablePods]:
        return {pod.key: item for item in self.plan.unschedulable for pod in item.pods}
