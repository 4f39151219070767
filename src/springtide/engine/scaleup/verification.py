"""Checks a plan against kube-scheduler's own choices, and adds the spare nodes that they need.

The planner packs pods, but nothing makes the scheduler follow it. Whenever a replay leaves pods
pending, the planner runs again from that state, as an autoscaler would, and the larger plan is
checked anew. Spare nodes can draw pods away from other new nodes, so the plan that holds is trimmed.
Pods that something else places keep their planned nodes. Each component is checked alone.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from enum import Enum, auto
from functools import partial
from math import prod
from typing import Final

from msgspec.structs import replace

from springtide.engine.placement.guarantee import is_resource_only
from springtide.engine.placement.prediction import (
    QUICK_REPLAYS,
    AddNode,
    Prediction,
    Replays,
    SchedulerPredictor,
)
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.scaleup.balanced_mix import balanced_mixes, expense
from springtide.engine.scaleup.components import part_of, split_input, with_parts
from springtide.engine.scaleup.estimation_context import prepare_estimates
from springtide.engine.scaleup.estimator import NewNode
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.plan_types import (
    PlanInput,
    PlanStep,
    ScaleUpPlan,
    SizedGroup,
    VerifiedPlan,
)
from springtide.engine.scaleup.planner import plan
from springtide.engine.scaleup.trimming import node_names, removable_nodes, trim, without_nodes
from springtide.engine.scheduler.scoring.config import ScoringConfig, with_bin_packing
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod

PLAN_REPLAYS: Final = 320
TOLERANCE: Final = 0.01
"""The share of orders that may fail. Many pods always have some order that defeats a fair plan."""
TOLERANCE_PODS_MIN: Final = 16
"""A component with fewer pods, or without a new node, must hold in every order that is replayed."""
TRIM_CYCLES: Final = 2_500
"""Proving a smaller plan costs as much as the first proof, so large plans get few tries or none."""
PODS_PER_BUDGET: Final = 2_000
"""A component gets the predictor's cycles once more for this many pods."""
ROUNDS_MAX: Final = 64
SPARE_NODES_MIN: Final = 4
"""A plan may get this many spare nodes, or as many as it has. More is a reason to pack instead."""
GROWTH_DIVISOR: Final = 8
"""Later rounds plan for several copies of the pending pods: an eighth of all copies so far."""


class PlanVerifier:
    """Verifies plans for one input. `plain` has the UIDs of the pods that kube-scheduler places."""

    def __init__(
        self,
        inputs: PlanInput,
        chain: Sequence[Expander],
        scoring: ScoringInput,
        plain: frozenset[str],
    ) -> None:
        self._inputs = inputs
        self._scoring = scoring
        self._overlay = Overlay(inputs.tables.ledger)
        predictor = self._predictor(scoring, PLAN_REPLAYS)
        self._components = [
            _ComponentVerifier(part, chain, predictor, plain)
            for part in split_input(inputs, scoring)
            if any(pod.uid in plain for pod in part.pending)
        ]

    def verify(self, packed: ScaleUpPlan) -> VerifiedPlan:
        """Return the plan that holds when kube-scheduler places the pods, if one is found."""
        results = [item.verify(part_of(packed, item.inputs)) for item in self._components]
        parts = [item.inputs for item in self._components]
        unreliable = [result for result in results if not result.is_reliable]
        tighter = (result.packed if result.at_risk else result.plan for result in results)
        orders = [result.orders for result in results if result.orders]
        return VerifiedPlan(
            plan=with_parts(packed, zip(parts, (result.plan for result in results), strict=True)),
            packed=with_parts(packed, zip(parts, tighter, strict=True)),
            pods=[pod for result in results for pod in result.pods],
            at_risk=[pod for result in unreliable or results for pod in result.at_risk],
            is_reliable=not unreliable,
            is_cut_off=any(result.is_cut_off for result in results),
            orders=min(orders, default=0),
            share_held=prod(result.share_held for result in results),
            pending_max=sum(result.pending_max for result in results),
            left_out=frozenset().union(*(result.left_out for result in results)),
            unsure=frozenset().union(*(result.unsure for result in results)),
            has_few_orders=any(result.has_few_orders for result in results),
        )

    def fits_with_bin_packing(self, verified: VerifiedPlan) -> bool:
        """Return whether the pods at risk fit the packed plan under MostAllocated, unspread."""
        configs, at_risk = self._scoring.configs, {pod.uid for pod in verified.at_risk}
        names = {pod.spec.scheduler_name for pod in verified.pods}
        packing = {name: with_bin_packing(configs.get(name, ScoringConfig())) for name in names}
        predictor = self._predictor(replace(self._scoring, configs=packing), QUICK_REPLAYS)
        return all(
            item.fits(part_of(verified.packed, item.inputs), predictor)
            for item in self._components
            if any(pod.uid in at_risk for pod in item.inputs.pending)
        )

    def _predictor(self, scoring: ScoringInput, replays_max: int) -> SchedulerPredictor:
        tables, classifier = self._inputs.tables, self._inputs.classifier
        return SchedulerPredictor(
            tables, classifier, self._overlay, scoring, replays_max=replays_max
        )


class _Failure(Enum):
    """Why no plan was found."""

    AT_LIMIT = auto()
    CUT_OFF = auto()


class _ComponentVerifier:
    """Verifies the plans of one component, each once."""

    def __init__(
        self,
        inputs: PlanInput,
        chain: Sequence[Expander],
        predictor: SchedulerPredictor,
        plain: frozenset[str],
    ) -> None:
        self.inputs = inputs
        self._chain = chain
        self._predictor = predictor
        self._cycles_max = (
            predictor.cycles_left * (PODS_PER_BUDGET + len(inputs.pending)) // PODS_PER_BUDGET
        )
        self._plain = plain
        self._overlay = predictor.overlay
        self._verified: list[tuple[ScaleUpPlan, VerifiedPlan]] = []
        self._passed: dict[Hashable, Replays] = {}
        """By group sizes, the last check that a plan passed."""
        templates = [
            sized.template for sized in inputs.groups if isinstance(sized.template, NodeTemplate)
        ]
        classes = map(inputs.classifier.classify, inputs.pending)
        has_constraints = any(pod_class.info.has_pod_constraints for pod_class in classes)
        contexts = prepare_estimates(
            templates, inputs.tables, self._overlay, (), needs_pod_index=has_constraints
        )
        self._templates = {context.template.group.name: context for context in contexts}

    def verify(self, packed: ScaleUpPlan) -> VerifiedPlan:
        result = next((result for known, result in self._verified if known == packed), None)
        if result is None:
            self._predictor.cycles_left = self._cycles_max
            result = self._with_share(self._verify(self._with_unschedulable(packed)))
            self._verified.append((packed, result))
        return result

    def fits(self, packed: ScaleUpPlan, predictor: SchedulerPredictor) -> bool:
        pods = self._plain_pods(packed)
        with self._overlay.trial():
            return not predictor.find_failure(pods, new_nodes=self._prepare(packed))

    def _verify(self, packed: ScaleUpPlan) -> VerifiedPlan:
        pods = self._plain_pods(packed)
        result = VerifiedPlan(plan=packed, packed=packed, pods=pods)
        outcome = self._predict(packed, pods)
        if outcome.fits:
            return replace(result, plan=self._with_placements(packed, outcome))
        result = replace(result, at_risk=outcome.pending)
        balanced = self._balanced(packed, pods) if outcome.is_complete else None
        found = self._with_spare_nodes(packed, outcome, pods, rival=balanced)
        best = found if isinstance(found, ScaleUpPlan) else balanced
        if best is None:
            return replace(result, is_reliable=False, is_cut_off=found is _Failure.CUT_OFF)
        best = _with_dropped_groups(best, packed)
        return replace(result, plan=best, at_risk=result.at_risk if best.spare_nodes else ())

    def _with_share(self, result: VerifiedPlan) -> VerifiedPlan:
        """Add how often the plan held. The check of one that fails has stopped early."""
        if result.is_reliable:
            replays = self._passed[result.plan.sizes]
        elif not result.at_risk:
            return replace(result, share_held=0.0, unsure=frozenset(pod.uid for pod in result.pods))
        else:
            self._predictor.cycles_left = self._cycles_max
            with self._overlay.trial():
                new_nodes = self._prepare(result.plan)
                replays = self._predictor.check(result.pods, new_nodes=new_nodes, tolerance=1)
            result = replace(result, unsure=self._unsure(result, replays))
        pending_max = len(replays.worst.pending) if replays.worst else 0
        return replace(
            result,
            orders=replays.orders,
            share_held=replays.share_held,
            pending_max=pending_max,
            left_out=replays.left_out if result.is_reliable else frozenset(),
            has_few_orders=replays.orders < min(replays.wanted, 1 / TOLERANCE),
        )

    def _unsure(self, result: VerifiedPlan, replays: Replays) -> frozenset[str]:
        """Return the UIDs of the pods that were left pending, and of all that are like them."""
        if replays.worst and not replays.worst.is_complete:
            return frozenset(pod.uid for pod in result.pods)
        tables, classify = self.inputs.tables, self.inputs.classifier.classify
        shapes = {p.uid: (tables.shared_class(classify(p)), p.spec.priority) for p in result.pods}
        left_out = replays.left_out.union(pod.uid for pod in result.at_risk)
        unlucky = {shapes[uid] for uid in left_out}
        return frozenset(uid for uid, shape in shapes.items() if shape in unlucky)

    def _with_spare_nodes(
        self,
        packed: ScaleUpPlan,
        outcome: Prediction,
        pods: Sequence[Pod],
        *,
        rival: ScaleUpPlan | None,
    ) -> ScaleUpPlan | _Failure:
        """Add nodes until the plan holds, as long as it costs no more than the `rival`."""
        current, copies, stalled = packed, 0, set[object]()
        spare_max = max(SPARE_NODES_MIN, sum(after - size for _, size, after in packed.sizes))
        cycles_min = self._cycles_to_improve(rival) if rival else 0
        for _ in range(ROUNDS_MAX):
            if not outcome.is_complete or self._predictor.cycles_left < cycles_min:
                break
            count = max(1, copies // GROWTH_DIVISOR)
            steps = self._spare_steps(current, outcome, count)
            if not steps and current.sizes not in stalled:
                # Nodes that the scheduler passes over may be what uses up a cluster limit.
                stalled.add(current.sizes)
                current, outcome = self._without_idle(current, outcome)
                steps = self._spare_steps(current, outcome, count)
            if not steps:
                return _Failure.AT_LIMIT
            current, copies = _with_steps(current, steps), copies + count
            is_dearer = rival and expense(current, self.inputs) > expense(rival, self.inputs)
            if is_dearer or current.spare_nodes > spare_max:
                break
            outcome = self._predict(current, pods)
            if outcome.fits:
                return self._trim(self._with_placements(current, outcome), outcome, pods)
        return _Failure.CUT_OFF

    def _balanced(self, packed: ScaleUpPlan, pods: Sequence[Pod]) -> ScaleUpPlan | None:
        """Return a plan that holds with equal nodes in the zones that the pods spread over."""
        for candidate in balanced_mixes(packed, self.inputs, self._plain):
            if (outcome := self._predict(candidate, pods)).fits:
                # The last mix was too small, so few nodes can go.
                return self._trim(
                    self._with_placements(candidate, outcome), outcome, pods, at_once=1
                )
        return None

    def _with_unschedulable(self, packed: ScaleUpPlan) -> ScaleUpPlan:
        """Include the pods that the planner left out, if the scheduler may find room for them all."""
        unplaced = [pod for entry in packed.unschedulable for pod in entry.pods]
        if not unplaced or packed.gangs or any(pod.uid not in self._plain for pod in unplaced):
            return packed
        with self._overlay.trial():
            success = self._predictor.find_success(
                [*self._plain_pods(packed), *unplaced], new_nodes=self._prepare(packed)
            )
        if success is None:
            return packed
        return replace(self._with_placements(packed, success), unschedulable=())

    def _trim(
        self,
        current: ScaleUpPlan,
        likely: Prediction,
        pods: Sequence[Pod],
        *,
        at_once: int | None = None,
    ) -> ScaleUpPlan:
        """Remove the idle nodes at once, and then others while the cycles last."""

        def check(smaller: ScaleUpPlan) -> ScaleUpPlan | None:
            outcome = self._predict(smaller, pods)
            return self._with_placements(smaller, outcome) if outcome.fits else None

        used, _ = self._without_idle(current, likely)
        if used.sizes != current.sizes:
            current = check(used) or current
        cycles_min = self._cycles_to_improve(current)

        def check_in_budget(smaller: ScaleUpPlan) -> ScaleUpPlan | None:
            return check(smaller) if self._predictor.cycles_left >= cycles_min else None

        return trim(current, self._plain, self.inputs.options, check_in_budget, at_once=at_once)

    def _cycles_to_improve(self, passed: ScaleUpPlan) -> int:
        """Return the predictor's cycles below which no further try at a cheaper plan starts."""
        return self._predictor.cycles_left - TRIM_CYCLES + self._passed[passed.sizes].cycles

    def _plain_pods(self, packed: ScaleUpPlan) -> list[Pod]:
        planned = self._plain.intersection(pod.uid for pod, _ in packed.placements)
        return [pod for pod in self.inputs.pending if pod.uid in planned]

    def _predict(self, current: ScaleUpPlan, pods: Sequence[Pod]) -> Prediction:
        """Return a failure, or else the likely placements if the plan does not tell them."""
        is_tolerant = current.steps and len(pods) >= TOLERANCE_PODS_MIN
        predictor, tolerance = self._predictor, TOLERANCE if is_tolerant else 0
        with self._overlay.trial():
            new_nodes = self._prepare(current)
            replays = predictor.check(pods, new_nodes=new_nodes, tolerance=tolerance)
            if (worst := replays.worst) and (
                not worst.is_complete or replays.failed > tolerance * replays.orders
            ):
                return worst
            self._passed[current.sizes] = replays
            planned = sum(pod.uid in self._plain for pod, _ in current.placements)
            uses_existing = any(pod.uid in self._plain for pod, _ in current.on_existing)
            if current.spare_nodes or uses_existing or planned < len(pods):
                likely = predictor.place(pods, new_nodes=new_nodes)
                if likely.is_complete or planned < len(pods):
                    return likely
        return Prediction()

    def _prepare(self, current: ScaleUpPlan) -> list[AddNode]:
        """Place the other pods on the existing nodes, and return the new nodes with theirs."""
        self._hold(
            (pair for pair in current.on_existing if pair[0].uid not in self._plain), current
        )
        others = _by_node(pair for pair in current.placements if pair[0].uid not in self._plain)

        def add_node(group: str, name: str) -> None:
            self._templates[group].add(name)
            self._hold(((pod, name) for pod in others.get(name, ())), current)

        return [
            partial(add_node, step.group.name, name)
            for step in current.steps
            for name in node_names(step)
        ]

    def _hold(self, placements: Iterable[tuple[Pod, str]], current: ScaleUpPlan) -> None:
        tables = self.inputs.tables
        for pod, node in placements:
            pod_class, row = self.inputs.classifier.classify(pod), tables.ledger.rows[node]
            placement = tables.allocate(pod_class, row, current.assigned.get(pod.uid, ()))
            if not isinstance(placement, Placement):
                # Another order may exhaust a quota earlier, but the pod's requests still count.
                placement = Placement(row=row)
            self._overlay.hold(holding_of(pod.uid, pod_class, placement))

    def _spare_steps(
        self, current: ScaleUpPlan, failure: Prediction, copies: int
    ) -> tuple[PlanStep, ...]:
        """Plan nodes for the pods that a replay left pending, within all limits."""
        pending = list(failure.pending)
        pending += [
            replace(pod, uid=f"{pod.uid}/{copy}")
            for copy in range(1, copies)
            for pod in failure.pending
        ]
        inputs = PlanInput(
            tables=self.inputs.tables,
            classifier=self.inputs.classifier,
            pending=pending,
            groups=[_after(sized, current) for sized in self.inputs.groups],
            clock=self.inputs.clock,
            bounds=self.inputs.bounds,
            options=replace(self.inputs.options, raises_to_minimum=False),
        )
        with self._overlay.trial():
            for add_node in self._prepare(current):
                add_node()
            self._hold(failure.placed, current)
            steps = plan(inputs, self._chain).steps
        return tuple(map(_as_spare, steps))

    def _without_idle(
        self, current: ScaleUpPlan, replay: Prediction
    ) -> tuple[ScaleUpPlan, Prediction]:
        """Return a plan and its replay without the new nodes that the replay left empty."""
        for group, _, _ in current.sizes:
            used = {node for _, node in replay.placed}
            idle = set(removable_nodes(current, group, self._plain)) - used
            if smaller := without_nodes(current, idle, self.inputs.options):
                kept = (name for name in _new_nodes(current) if name not in idle)
                renamed = dict(zip(kept, _new_nodes(smaller), strict=True))
                placed = tuple((pod, renamed.get(node, node)) for pod, node in replay.placed)
                current, replay = smaller, replace(replay, placed=placed)
        return current, replay

    def _with_placements(self, current: ScaleUpPlan, likely: Prediction) -> ScaleUpPlan:
        """Replace the planner's choice of nodes by the scheduler's."""
        if not likely.placed:
            return current
        by_uid = {pair[0].uid: pair for pair in (*current.placements, *likely.placed)}
        placements = by_uid.values()
        existing = self._overlay.ledger.rows
        fitting = tuple(pair for pair in placements if pair[1] in existing)
        is_same_plan = not current.spare_nodes and len(placements) == len(current.placements)
        if is_same_plan and self._keeps_new_nodes(current.on_existing, fitting):
            return replace(current, on_existing=fitting)
        pods_on = _by_node(placements)
        steps = tuple(
            replace(
                step,
                nodes=tuple(
                    NewNode(name, tuple(pods_on[name]))
                    for name in node_names(step)
                    if name in pods_on
                ),
            )
            for step in current.steps
        )
        return replace(current, on_existing=fitting, steps=steps)

    def _keeps_new_nodes(
        self, planned: Sequence[tuple[Pod, str]], likely: Sequence[tuple[Pod, str]]
    ) -> bool:
        """Return whether the planned pods of the new nodes are valid beside the likely ones."""
        inputs = self.inputs
        return planned == likely or (
            [pod.uid for pod, _ in planned] == [pod.uid for pod, _ in likely]
            and all(
                is_resource_only(pod_class, inputs.tables) or pod_class.device_requests
                for pod_class in set(map(inputs.classifier.classify, inputs.pending))
            )
        )


def _as_spare(step: PlanStep) -> PlanStep:
    keys = frozenset(pod.key for node in step.nodes for pod in node.pods)
    return replace(step, nodes=(), rejected=(), is_spare=True, spare_for=keys)


def _new_nodes(current: ScaleUpPlan) -> list[str]:
    return [name for step in current.steps for name in node_names(step)]


def _by_node(placements: Iterable[tuple[Pod, str]]) -> Mapping[str, list[Pod]]:
    pods: dict[str, list[Pod]] = defaultdict(list)
    for pod, node in placements:
        pods[node].append(pod)
    return pods


def _after(sized: SizedGroup, current: ScaleUpPlan) -> SizedGroup:
    """Return the group with its size after the plan, and the upcoming nodes that are left."""
    name = sized.group.name
    size = next(after for group, _, after in current.sizes if group == name)
    used = (step.size_after for step in current.steps if step.group.name == name)
    return replace(sized, size=size, upcoming=size - max(used, default=size - sized.upcoming))


def _with_dropped_groups(current: ScaleUpPlan, packed: ScaleUpPlan) -> ScaleUpPlan:
    """Give a reason for the groups that competed for a step that the plan no longer has."""
    if not current.steps:
        return current
    *steps, last = current.steps
    kept = {step.group.name for step in current.steps}
    dropped = (
        (name, "the pods fit without its nodes")
        for step in packed.steps
        if step.group.name not in kept
        for name in (step.group.name, *dict(step.rejected))
    )
    return replace(current, steps=(*steps, replace(last, rejected=(*last.rejected, *dropped))))


def _with_steps(current: ScaleUpPlan, steps: Sequence[PlanStep]) -> ScaleUpPlan:
    sizes = {step.group.name: step.size_after for step in steps}
    return replace(
        current,
        steps=(*current.steps, *steps),
        sizes=tuple(
            (name, old, max(old, sizes.get(name, new))) for name, old, new in current.sizes
        ),
    )
