"""Checks a plan against kube-scheduler's own choices, and adds the spare nodes that they need.

The planner packs pods, but nothing makes the scheduler follow it. Whenever a replay leaves pods
pending, the planner runs again from that state, as an autoscaler would, and the larger plan is
screened. Spare nodes can draw pods away from other new nodes, so the plan that passes is trimmed.
Only the result gets a whole check; if that fails, the search resumes.
Pods that something else places keep their planned nodes. Each component is checked alone.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from enum import Enum, auto
from functools import partial
from itertools import islice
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
from springtide.engine.placement.trials import MANY_PODS, Candidate, NewNodes, Trials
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
from springtide.engine.scaleup.spare_room import spare_nodes_max
from springtide.engine.scaleup.trimming import (
    node_names,
    removable_nodes,
    smaller_plans,
    without_nodes,
)
from springtide.engine.scheduler.scoring.config import ScoringConfig, with_bin_packing
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod

PLAN_REPLAYS: Final = 320
TOLERANCE: Final = 0.01
"""The share of orders that may fail. Many pods always have some order that defeats a fair plan."""
TOLERANCE_PODS_MIN: Final = 16
"""A component with fewer pods, or without a new node, must hold in every order that is replayed."""
TRIM_CYCLES: Final = 1_000
"""For one search for a cheaper plan. A run takes a cycle for each pod, so large plans get none."""
PODS_PER_BUDGET: Final = 2_000
"""A component gets the predictor's cycles once more for this many pods."""
PRECISION: Final = 0.01
"""A search that has doubled its step ends within this share of the nodes that pass."""
ROUNDS_MAX: Final = 64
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
        self._additions: dict[Hashable, AddNode] = {}
        """One function for each new node with its pods, by which plans are seen to share it."""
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
            with self._overlay.trial():
                self._hold_others(packed)
                result = self._verify(self._with_unschedulable(packed))
            self._verified.append((packed, result))
        return result

    def fits(self, packed: ScaleUpPlan, predictor: SchedulerPredictor) -> bool:
        pods = self._plain_pods(packed)
        with self._overlay.trial():
            self._hold_others(packed)
            return not predictor.find_failure(pods, new_nodes=[*self._nodes(packed).values()])

    def _verify(self, packed: ScaleUpPlan) -> VerifiedPlan:
        pods = self._plain_pods(packed)
        trials = Trials(self._predictor, pods, TOLERANCE if len(pods) >= TOLERANCE_PODS_MIN else 0)
        result = VerifiedPlan(plan=packed, packed=packed, pods=pods)
        outcome, replays = self._check(packed, trials)
        if outcome.fits:
            placed = self._with_placements(packed, outcome)
            return _with_share(replace(result, plan=placed), replays)
        result = replace(result, at_risk=outcome.pending)
        best, passed = self._first_to_hold(packed, outcome, trials)
        self._predictor.cycles_left = self._cycles_max
        if isinstance(best, ScaleUpPlan):
            result = replace(result, plan=best, at_risk=result.at_risk if best.spare_nodes else ())
            if self.inputs.explains:
                passed = trials.without_luck(self._nodes(best), passed)
            return _with_share(result, passed)
        result = replace(result, is_reliable=False, is_cut_off=best is _Failure.CUT_OFF)
        if not result.at_risk:
            return replace(result, share_held=0.0, unsure=frozenset(pod.uid for pod in pods))
        # A check that fails may have stopped early.
        if self.inputs.explains and not (replays.failed and replays.orders >= replays.wanted):
            replays = trials.measure(self._nodes(packed))
        return _with_share(replace(result, unsure=self._unsure(result, replays)), replays)

    def _first_to_hold(
        self, packed: ScaleUpPlan, outcome: Prediction, trials: Trials
    ) -> tuple[ScaleUpPlan | _Failure, Replays]:
        """Search until a plan passes its check, and return both."""
        while isinstance(best := self._search(packed, outcome, trials), ScaleUpPlan):
            likely, replays = self._check(best, trials)
            if likely.fits:
                return _with_dropped_groups(self._with_placements(best, likely), packed), replays
        return best, Replays()

    def _search(
        self, packed: ScaleUpPlan, outcome: Prediction, trials: Trials
    ) -> ScaleUpPlan | _Failure:
        """Return the cheapest plan that passes its screen. Earlier searches' screens still count."""
        if not outcome.is_complete or self._predictor.cycles_left <= 0:
            return _Failure.CUT_OFF
        balanced = self._balanced(packed, trials)
        found = self._with_spare_nodes(packed, outcome, trials, rival=balanced)
        return found if isinstance(found, ScaleUpPlan) else balanced or found

    def _unsure(self, result: VerifiedPlan, replays: Replays) -> frozenset[str]:
        """Return the UIDs of the pods that were left pending, and of all that are like them."""
        if not replays.is_complete:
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
        trials: Trials,
        *,
        rival: ScaleUpPlan | None,
    ) -> ScaleUpPlan | _Failure:
        """Add nodes until the plan passes its screen, as long as it costs no more than the `rival`."""
        current, copies, stalled = packed, 0, set[object]()
        spare_max = spare_nodes_max(packed)
        cycles_min = self._cycles_to_improve(trials) if rival else 0

        def is_too_large(larger: ScaleUpPlan) -> bool:
            is_dearer = rival and expense(larger, self.inputs) > expense(rival, self.inputs)
            return is_dearer or larger.spare_nodes > spare_max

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
            larger = _with_steps(current, steps)
            if is_too_large(larger):
                break
            # Spare nodes draw pods from the other nodes, so those for the pending pods seldom do.
            if copies and len(trials.pods) >= MANY_PODS:
                doubled = _with_steps(current, self._spare_steps(current, outcome, 2 * count))
                if not is_too_large(doubled):
                    larger = self._bisect(larger, doubled, trials)
            current, copies = larger, copies + count
            if (failure := trials.failure(self._nodes(current))) is None:
                return self._trim(current, trials, is_balanced=False)
            outcome = failure
        return _Failure.CUT_OFF

    def _bisect(self, least: ScaleUpPlan, most: ScaleUpPlan, trials: Trials) -> ScaleUpPlan:
        """Return about the smallest plan from `least` to `most` that holds, or else `most`.

        The two differ in their last steps. A plan that only just passes its screen would often fail
        its check, so none is taken.
        """
        names, low = _new_nodes(most), len(_new_nodes(least))
        best, high = most, len(names)
        if not trials.holds_in_screen(self._nodes(most)):
            return most
        while high - low > PRECISION * len(names):
            middle = (low + high) // 2
            smaller = without_nodes(most, names[middle:], self.inputs.options)
            if smaller is None or not trials.holds_in_screen(self._nodes(smaller)):
                low = middle + 1
            else:
                best, high = smaller, middle
        return best

    def _balanced(self, packed: ScaleUpPlan, trials: Trials) -> ScaleUpPlan | None:
        """Return a plan with equal nodes in the zones that the pods spread over."""
        # Among many instance types, the packing also uses some that are too small for most pods.
        mixes = (
            mix
            for mix in balanced_mixes(packed, self.inputs, self._plain)
            if not self._predictor.never_fit(trials.pods, new_nodes=[*self._nodes(mix).values()])
        )
        # The first mix often fails, so the second shares its run.
        some = list(islice(mixes, 2))
        while some:
            first = trials.first_to_pass([Candidate(self._nodes(mix)) for mix in some])
            if first is not None:
                return self._trim(some[first], trials, is_balanced=True)
            some = list(islice(mixes, 1))
        return None

    def _with_unschedulable(self, packed: ScaleUpPlan) -> ScaleUpPlan:
        """Include the pods that the planner left out, if the scheduler may find room for them all."""
        unplaced = [pod for entry in packed.unschedulable for pod in entry.pods]
        if not unplaced or packed.gangs or any(pod.uid not in self._plain for pod in unplaced):
            return packed
        success = self._predictor.find_success(
            [*self._plain_pods(packed), *unplaced], new_nodes=[*self._nodes(packed).values()]
        )
        if success is None:
            return packed
        return replace(self._with_placements(packed, success), unschedulable=())

    def _trim(self, current: ScaleUpPlan, trials: Trials, *, is_balanced: bool) -> ScaleUpPlan:
        """Remove the idle nodes at once, and then others while the cycles last."""
        # A smaller plan may fail its check, so the last cycles are kept for a plan with room.
        if self._predictor.cycles_left < self._cycles_max // 2:
            return current
        used, _ = self._without_idle(current, trials.likely(self._nodes(current)))
        if not trials.failure(self._nodes(used)):
            current = used
        cycles_min = self._cycles_to_improve(trials)
        # A node can also do harm, by drawing a pod to it, so each removal reopens the other groups.
        while True:
            smaller = list(
                smaller_plans(current, self._plain, self.inputs.options, is_balanced=is_balanced)
            )
            candidates = [Candidate(self._nodes(item), is_bold) for item, is_bold in smaller]
            if (first := trials.first_to_pass(candidates, cycles_min)) is None:
                return current
            current, _ = smaller[first]

    def _cycles_to_improve(self, trials: Trials) -> int:
        """Return the predictor's cycles below which no further try at a cheaper plan starts."""
        return self._predictor.cycles_left - TRIM_CYCLES + trials.run_cycles

    def _plain_pods(self, packed: ScaleUpPlan) -> list[Pod]:
        planned = self._plain.intersection(pod.uid for pod, _ in packed.placements)
        return [pod for pod in self.inputs.pending if pod.uid in planned]

    def _check(self, current: ScaleUpPlan, trials: Trials) -> tuple[Prediction, Replays]:
        """Return a failure, or else the likely placements if the plan does not tell them."""
        nodes, pods = self._nodes(current), trials.pods
        replays = trials.check(nodes)
        if failure := trials.known_failure(nodes):
            return failure, replays
        planned = sum(pod.uid in self._plain for pod, _ in current.placements)
        uses_existing = any(pod.uid in self._plain for pod, _ in current.on_existing)
        if current.spare_nodes or uses_existing or planned < len(pods):
            likely = trials.likely(nodes)
            if likely.is_complete or planned < len(pods):
                return likely, replays
        return Prediction(), replays

    def _hold_others(self, packed: ScaleUpPlan) -> None:
        """Place the pods on the existing nodes that are not kube-scheduler's to place."""
        self._hold((pair for pair in packed.on_existing if pair[0].uid not in self._plain), packed)

    def _nodes(self, current: ScaleUpPlan) -> NewNodes:
        """Return the new nodes, which come with the pods that are not kube-scheduler's to place."""
        others = _by_node(pair for pair in current.placements if pair[0].uid not in self._plain)

        def add_node(group: str, name: str) -> None:
            self._templates[group].add(name)
            self._hold(((pod, name) for pod in others.get(name, ())), current)

        return {
            name: self._additions.setdefault(
                (name, *((p.uid, current.assigned.get(p.uid)) for p in others.get(name, ()))),
                partial(add_node, step.group.name, name),
            )
            for step in current.steps
            for name in node_names(step)
        }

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
        """Plan nodes for so many copies of the pods that a replay left pending, within all limits."""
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
            explains=False,
        )
        with self._overlay.trial():
            for add_node in self._nodes(current).values():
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


def _with_share(result: VerifiedPlan, replays: Replays) -> VerifiedPlan:
    return replace(
        result,
        orders=replays.orders,
        share_held=replays.share_held,
        pending_max=len(replays.worst.pending) if replays.worst else 0,
        left_out=replays.left_out if result.is_reliable else frozenset(),
        has_few_orders=replays.orders < min(replays.wanted, 1 / TOLERANCE),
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
