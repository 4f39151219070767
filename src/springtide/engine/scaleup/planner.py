"""Plans which node groups to scale up, and by how many nodes, for the pending pods.

Pods are first placed on existing nodes. Each round then estimates every eligible group, lets the
expanders choose one, and applies that scale-up. Rounds continue until no group helps.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import filterfalse
from typing import Final

from msgspec.structs import replace

from springtide.engine.gang_planning.allocation import GangAllocation, allocate_gangs, retry_gangs
from springtide.engine.gang_planning.bounds import upper_bounds
from springtide.engine.gang_planning.domain_index import Cost, DomainIndex
from springtide.engine.gang_planning.domains import TopologyDomain, list_domains
from springtide.engine.gang_planning.shortfall import GangShortfall, explain_shortfall
from springtide.engine.gang_planning.tally import is_met, tally
from springtide.engine.gang_planning.target import equivalence_key
from springtide.engine.gang_planning.topology import TopologySearch, no_room, scale_up_obstacle
from springtide.engine.placement.account import class_size
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaleup.apply import (
    AppliedScaleUp,
    ApplyContext,
    apply_decision,
    apply_layout,
    apply_min_sizes,
    as_estimated,
)
from springtide.engine.scaleup.batches import PodBatch, batch_pods
from springtide.engine.scaleup.decision import GroupScaleUp, decide
from springtide.engine.scaleup.estimator import NewNode, estimate
from springtide.engine.scaleup.expander import Expander, ExpansionOption, OptionVerdict
from springtide.engine.scaleup.group_evaluation import ROUNDS_MAX, GroupEvaluator
from springtide.engine.scaleup.inputs import ScaleUpInput
from springtide.engine.scaleup.limits import EstimationLimiter
from springtide.engine.scaleup.min_size import enforce_min_sizes, extend_to_min_size
from springtide.engine.scaleup.plan_state import PlanState
from springtide.engine.scaleup.plan_types import (
    ConstraintKind,
    GangResult,
    PlanInput,
    PlanStep,
    ScaleUpPlan,
    SizedGroup,
)
from springtide.engine.scaleup.quotas import build_tracker, shared_quotas
from springtide.engine.scaleup.shared_hosts import SharedHosts
from springtide.engine.scaleup.tiers import fewest_groups_first, is_improvement
from springtide.engine.scaleup.unschedulable import (
    LIMIT,
    GroupRejections,
    UnschedulablePods,
)
from springtide.engine.scaleup.unsteered import unplaced_without_hints
from springtide.engine.scaleup.zone_conflicts import groups_in_the_way, has_zonal_terms
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.capacity_request import is_spare
from springtide.model.columns import Rows
from springtide.model.gang import Gang
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

NO_FIT_TOGETHER: Final = "no pod fits when the new nodes are added together"
IN_THE_WAY: Final = "pod affinity or anti-affinity would then leave other pods pending"
RETRIES_MAX: Final = 3


def plan(inputs: PlanInput, chain: Sequence[Expander]) -> ScaleUpPlan:
    """Compute a scale-up plan, leaving the ledger unchanged."""
    planner = _Planner(inputs, chain)
    with planner.overlay.trial():
        result = planner.run()
    # Small cards may have been bought for pods that have room on the large ones of a later round.
    if tiers := planner.tiers(result):
        planner = _Planner(inputs, chain)
        with planner.overlay.trial():
            tiered = planner.run(tiers)
        if is_improvement(tiered, result) and (
            inputs.is_steered or not unplaced_without_hints(inputs, tiered)
        ):
            return replace(tiered, group_rejections=result.group_rejections)
    return result


class _FewestUnplaced:
    """Orders upcoming nodes, so that flexible pods do not displace those that need one group."""

    name = "upcoming"

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        fewest = min(len(option.estimate.unplaced) for option in options)
        return [
            OptionVerdict(option, len(option.estimate.unplaced) == fewest, "already requested")
            for option in options
        ]


class _Planner:
    """Working state of one plan."""

    def __init__(self, inputs: PlanInput, chain: Sequence[Expander]) -> None:
        self.inputs = inputs
        self.chain = chain
        self.reserved_uids = inputs.reserved_uids
        self.tables = inputs.tables
        self.ledger = inputs.tables.ledger
        self.progress = inputs.progress
        self.overlay = Overlay(self.tables.ledger)
        shared = shared_quotas(sized.group for sized in inputs.groups)
        self.state = PlanState(
            self.overlay,
            build_tracker(self.tables.ledger, (*inputs.bounds.quotas, *shared)),
            {sized.group.name: sized.size - sized.upcoming for sized in inputs.groups},
        )
        for sized in inputs.groups:
            if sized.absent and isinstance(sized.template, NodeTemplate):
                self.state.tracker.consume(sized.template, sized.absent)
        self.group_rejections: GroupRejections | None = None
        self.avoided: frozenset[str] = frozenset()
        """The groups that the current attempt does not scale up."""
        self.below_min: tuple[tuple[str, Rejection], ...] = ()
        self.evaluator = GroupEvaluator(inputs, self.overlay, self.state)
        self.has_cross_node_effects = self.evaluator.has_cross_node_effects
        self.component_of = _components(inputs) if self.has_cross_node_effects else {}
        """By pod UID. Without cross-node effects all results are cached, and one component does."""
        templates = [s.template for s in inputs.groups if isinstance(s.template, NodeTemplate)]
        self.domain_index = cache(lambda: DomainIndex(self.ledger, templates, self._cost))

    def tiers(self, result: ScaleUpPlan) -> Sequence[Sequence[Pod]]:
        """Return the pods in another order that may improve this planner's result, if there is one."""
        inputs = self.inputs
        if inputs.gangs or inputs.layout or inputs.options.is_all_or_nothing:
            return ()
        return fewest_groups_first(inputs, result, self.evaluator.contexts)

    def run(self, tiers: Sequence[Sequence[Pod]] = ()) -> ScaleUpPlan:
        """Fill existing nodes, scale up in rounds, and explain the remaining pods."""
        assigned = self._apply_layout()
        self.reserved_uids = self.reserved_uids.union(assigned)
        # The estimator knows no priorities, so buffers get only what all other pods leave.
        pods, spare = self.inputs.pending, list(filter(is_spare, self.inputs.pending))
        if spare:
            pods = list(filterfalse(is_spare, pods))
        if tiers:
            pods = [pod for tier in tiers for pod in self.place(tier)]
        gangs_only = partial(self.place, for_gangs_only=True)
        allocation = allocate_gangs(pods, self.inputs.gangs, self, probe=gangs_only)
        if spare:
            allocation = replace(allocation, unplaced=(*allocation.unplaced, *self.place(spare)))
        if self.inputs.options.raises_to_minimum:
            allocation = self._enforce_min_sizes(allocation)
        self.evaluator.evaluate(
            (*allocation.unplaced, *(pod for gang in allocation.unmet for pod in gang.pods))
        )
        gangs = self._gangs(allocation)
        self.progress.begin("Explaining unschedulable pods")
        remaining = batch_pods(allocation.unplaced, self.inputs.classifier)
        limits = self.evaluator.limits(remaining)
        pods_by_node = self.state.pods_by_node()
        return ScaleUpPlan(
            on_existing=self.state.on_existing,
            steps=tuple(_with_nodes(step, names, pods_by_node) for step, names in self.state.steps),
            unschedulable=(
                *(self.evaluator.explain(batch, limits) for batch in remaining),
                *self._left_out(gangs),
            ),
            group_rejections=self.group_rejections or (),
            sizes=tuple(
                (sized.group.name, sized.size, max(sized.size, self.state.sizes[sized.group.name]))
                for sized in self.inputs.groups
            ),
            below_min=self.below_min,
            gangs=gangs,
            assigned=assigned,
        )

    # PlacementTarget interface

    def candidates(self, pod: Pod) -> Rows:
        return self.tables.candidates(self.inputs.classifier.classify(pod))

    def capacities(self, pods: Sequence[Pod], domains: Sequence[Rows]) -> list[int]:
        """Return at most how many of the pods fit each set of rows."""
        return upper_bounds(pods, domains, self.tables, self.inputs.classifier)

    def domains(self, key: str) -> list[TopologyDomain]:
        """Return the domains of a topology key, those of new nodes included."""
        templates = {
            name: context.template.node for name, context in self.evaluator.contexts.items()
        }
        return list_domains(key, self.overlay.ledger, templates)

    def place(
        self,
        pods: Sequence[Pod],
        domain: TopologyDomain | None = None,
        *,
        for_gangs_only: bool = False,
    ) -> tuple[Pod, ...]:
        """Fill the current nodes, then scale up in rounds; return the unplaced pods."""
        classifier = self.inputs.classifier
        # 1. Drop the cached estimates, whose keys are unique only within one call, and the pods
        # whose capacity is already reserved.
        self.evaluator.clear_estimates()
        if self.reserved_uids:
            pods = [pod for pod in pods if pod.uid not in self.reserved_uids]
        # 2. Fill the current nodes first, so that no node is added for a pod that fits without one.
        unplaced = self._fill(pods, domain)
        if domain is not None and not domain.groups:
            return unplaced
        # 3. Evaluate the remaining pods on each template. Count the rejections once, before a round
        # places any of these pods.
        batches = batch_pods(unplaced, classifier)
        self.evaluator.evaluate(batch.first for batch in batches)
        if self.group_rejections is None and self.inputs.explains:
            self.group_rejections = self.evaluator.count_rejections(batches)
        # 4. Scale up for each component in turn, so that a round revisits only its own pods.
        components = self._by_component(unplaced)
        if for_gangs_only:
            numbers = {self.component_of.get(p.uid, 0) for g in self.inputs.gangs for p in g.pods}
            components = {number: own for number, own in components.items() if number in numbers}
        left: set[str] = set()
        placed = len(pods) - len(unplaced)
        for own in components.values():
            attempt = partial(self._in_rounds, own, domain, placed=placed, total=len(pods))
            may_retry = domain is None and has_zonal_terms(own)
            rest = self._with_retries(attempt) if may_retry else attempt()
            left.update(pod.uid for pod in rest)
            placed += len(own) - len(rest)
        return tuple(pod for pod in unplaced if pod.uid in left) if left else ()

    def _by_component(self, pods: Sequence[Pod]) -> Mapping[int, Sequence[Pod]]:
        if pods and not self.component_of:
            return {0: pods}
        components: dict[int, list[Pod]] = {}
        for pod in pods:
            components.setdefault(self.component_of.get(pod.uid, 0), []).append(pod)
        return components

    def _with_retries(self, attempt: Callable[[], Sequence[Pod]]) -> Sequence[Pod]:
        """Scale up, without the groups that are in the way if that places the same pods and more."""
        first_step, contexts = len(self.state.steps), dict(self.evaluator.contexts)
        left_at_first: set[str] = set()
        for _ in range(1 + RETRIES_MAX):
            self.fork()
            rest = attempt()
            left = {pod.uid for pod in rest}
            groups = groups_in_the_way(rest, self.state, first_step, self.inputs.classifier)
            if left < left_at_first or not (groups or self.avoided):
                self.commit()
                self.avoided = frozenset()
                return rest
            self.revert()
            self.evaluator.contexts.update(contexts)
            self.evaluator.clear_estimates()
            left_at_first = left_at_first or left
            if groups <= self.avoided:
                break
            self.avoided |= groups
        self.avoided = frozenset()
        return attempt()

    def _in_rounds(
        self, pods: Sequence[Pod], domain: TopologyDomain | None, *, placed: int, total: int
    ) -> Sequence[Pod]:
        """Scale up until no group helps, and return the unplaced pods. The counts are for progress."""
        unplaced = pods
        for round_number in range(ROUNDS_MAX):
            self.progress.begin(f"Planning: iteration {round_number + 1}")
            self.progress.placed(placed + len(pods) - len(unplaced), total)
            # Revisit what the last round may have changed: its pods can satisfy or break the
            # affinity and topology spread constraints of the others, and use up their quota.
            if round_number and self.has_cross_node_effects:
                unplaced = self._fill(unplaced, domain)
            if round_number and (self.has_cross_node_effects or self.evaluator.is_quota_limited):
                self.evaluator.evaluate(unplaced)
            # Apply one scale-up. It changes the pods and limits that are left for the other
            # groups, so they are estimated again in the next round.
            applied = self._scale_up(batch_pods(unplaced, self.inputs.classifier), domain)
            if applied is None:
                return unplaced
            unplaced = applied.unplaced(unplaced)
        self.state.is_cut_off = True
        return unplaced

    def equivalence_key(self, pod: Pod) -> PodClass:
        return self.inputs.classifier.classify(pod)

    def fork(self) -> None:
        self.state.fork()

    def revert(self) -> None:
        self.state.revert()

    def commit(self) -> None:
        self.state.commit()

    # Scale-up

    def _apply_layout(self) -> dict[str, tuple[int, ...]]:
        """Add the nodes of the layout, and return the devices of the pods that really fit them."""
        assigned: dict[str, tuple[int, ...]] = {}
        for group, nodes in self.inputs.layout.items():
            self.evaluator.evaluate(())
            size = self.state.sizes[group]
            scale_up = GroupScaleUp(name=group, size_before=size, size_after=size + len(nodes))
            placed = apply_layout(scale_up, nodes, self._apply_context())
            self._record(scale_up, tuple(placed), reason="part of the cheapest mix")
            for name, pods in placed.items():
                self.state.place((assignment.pod, name) for assignment in pods)
                assigned |= {assignment.pod.uid: assignment.devices for assignment in pods}
        return assigned

    def _scale_up(
        self, remaining: Sequence[PodBatch], domain: TopologyDomain | None
    ) -> AppliedScaleUp | None:
        """Apply the best scale-up and return it, or None if none helps."""
        upcoming = self.evaluator.upcoming_input(remaining)
        if upcoming.candidates and (
            applied := self._apply_best(upcoming, (_FewestUnplaced(),), domain)
        ):
            return applied
        inputs = self.evaluator.scale_up_input(remaining)
        if self.avoided:
            self.state.rejected = {**self.state.rejected, **dict.fromkeys(self.avoided, IN_THE_WAY)}
            allowed = [c for c in inputs.candidates if c.group.name not in self.avoided]
            inputs = replace(inputs, candidates=allowed)
        hosts = SharedHosts(remaining)
        chain = (hosts, *self.chain) if hosts.followers else self.chain
        return self._apply_best(inputs, chain, domain)

    def _apply_best(
        self, inputs: ScaleUpInput, chain: Sequence[Expander], domain: TopologyDomain | None
    ) -> AppliedScaleUp | None:
        if domain is not None:
            inside = [
                candidate
                for candidate in inputs.candidates
                if candidate.group.name in domain.groups
            ]
            inputs = replace(inputs, candidates=inside)
        decision = decide(inputs, chain)
        choice = decision.choice
        if choice is None or choice.option is None or not decision.scale_ups:
            reasons = {o.group.name: reason for o, reason in (choice.rejected if choice else ())}
            self.state.rejected = {**self.state.rejected, **reasons}
            return None
        best = choice.option.group.name
        # Fill the estimated group before similar ones.
        scale_ups = sorted(
            extend_to_min_size(decision.scale_ups, inputs),
            key=lambda scale_up: scale_up.name != best,
        )
        self.overlay.fork()
        applied = None
        if self._ends_plan(choice.option):
            applied = as_estimated(scale_ups, choice.option, inputs.pending, self.tables)
        if applied is None:
            pending = [pod for batch in inputs.pending for pod in batch.pods]
            together = self.has_cross_node_effects and len(scale_ups) > 1
            applied = apply_decision(
                scale_ups, decision, pending, self._apply_context(), together=together
            )
        if not applied.moved and not any(applied.placed.values()):
            self.overlay.revert()
            reasons = {option.group.name: NO_FIT_TOGETHER for option in decision.options}
            self.state.rejected = {**self.state.rejected, **reasons}
            return None
        self.overlay.commit()
        rejected = tuple((option.group.name, reason) for option, reason in choice.rejected)
        rejected += tuple((name, IN_THE_WAY) for name in sorted(self.avoided))
        sharing = f"balanced with similar group {best}"
        for scale_up, names in zip(scale_ups, applied.names, strict=True):
            if scale_up.name == best:
                self._record(scale_up, names, reason=choice.reason, rejected=rejected)
            else:
                self._record(scale_up, names, reason=sharing)
        self._record_placements(applied)
        return applied

    def _ends_plan(self, option: ExpansionOption) -> bool:
        """Return whether the option places the last pods, so that nothing reads the ledger later."""
        inputs, estimate = self.inputs, option.estimate
        if estimate.unplaced or inputs.gangs or inputs.options.raises_to_minimum:
            return False
        return self.state.placed_count + len(estimate.placed) == len(inputs.pending)

    def _fill(self, pods: Sequence[Pod], domain: TopologyDomain | None) -> tuple[Pod, ...]:
        """Place pods on the current nodes and return those that do not fit."""
        classifier, progress = self.inputs.classifier, self.progress
        among = None if domain is None else domain.current_rows(self.overlay.ledger)
        filled = fill_nodes(
            pods, self.tables, self.overlay, classifier, progress=progress, among=among
        )
        self.state.place(filled.placed)
        return filled.unplaced

    def _enforce_min_sizes(self, allocation: GangAllocation) -> GangAllocation:
        """Enforce minimum sizes and retry the remaining pods and gangs."""
        unplaced = allocation.unplaced
        result = enforce_min_sizes(
            self.evaluator.scale_up_input(batch_pods(unplaced, self.inputs.classifier))
        )
        self.below_min = result.below_min
        applied = apply_min_sizes(result.scale_ups, unplaced, self._apply_context())
        for scale_up, names in zip(result.scale_ups, applied.names, strict=True):
            group = self._group(scale_up.name).group
            reason = f"raised to its minimum size of {group.min_size}"
            self._record(scale_up, names, reason=reason, is_min_size=True)
        self._record_placements(applied)
        allocation = replace(allocation, unplaced=applied.unplaced(unplaced))
        return retry_gangs(allocation, self) if result.scale_ups else allocation

    def _apply_context(self) -> ApplyContext:
        return ApplyContext(
            tables=self.tables,
            overlay=self.overlay,
            classifier=self.inputs.classifier,
            estimation_contexts=self.evaluator.contexts,
        )

    def _cost(self) -> Cost:
        added = [
            (s.group, max(self.state.sizes[s.group.name] - s.size, 0)) for s in self.inputs.groups
        ]
        return sum((group.price or 0.0) * n for group, n in added), sum(n for _, n in added)

    def _group(self, name: str) -> SizedGroup:
        return next(sized for sized in self.inputs.groups if sized.group.name == name)

    def _record(
        self,
        scale_up: GroupScaleUp,
        names: tuple[str, ...],
        *,
        reason: str,
        rejected: tuple[tuple[str, str], ...] = (),
        is_min_size: bool = False,
    ) -> None:
        sized = self._group(scale_up.name)
        assert isinstance(sized.template, NodeTemplate)
        added = scale_up.size_after - max(sized.size, scale_up.size_before)
        self.state.tracker.consume(sized.template, max(0, added))
        step = PlanStep(
            group=sized.group,
            size_before=scale_up.size_before,
            size_after=scale_up.size_after,
            nodes=(),
            reason=reason,
            rejected=rejected,
            is_min_size=is_min_size,
        )
        self.state.add_step(step, names)

    def _record_placements(self, applied: AppliedScaleUp) -> None:
        self.state.place_by_node(applied.placed)
        self.state.place(applied.moved)

    # Gangs

    def _gangs(self, allocation: GangAllocation) -> tuple[GangResult, ...]:
        """Return each gang's result. Equivalent gangs share one explanation."""
        unmet = {gang.identity for gang in allocation.unmet}
        unplaced = {pod.uid for pod in allocation.unplaced}
        explained: dict[Hashable, GangResult] = {}
        results = []
        for gang in self.inputs.gangs:
            if gang.identity not in unmet:
                results.append(self._met(gang, unplaced))
                continue
            key = (gang.minimum, equivalence_key(gang, self))
            if key not in explained:
                explained[key] = self._unmet(gang)
            results.append(replace(explained[key], gang=gang))
        return tuple(results)

    def _met(self, gang: Gang, unplaced: set[str]) -> GangResult:
        if gang.topology is None:
            return GangResult(gang=gang, tally=tally(gang, unplaced), is_met=True)
        search = TopologySearch(gang, self)
        counts = tally(gang, {pod.uid for pod in search.left_out()})
        return GangResult(gang=gang, tally=counts, is_met=True, domains=search.chosen())

    def _unmet(self, gang: Gang) -> GangResult:
        anywhere, sizes = replace(gang, topology=None), dict(self.state.sizes)
        result = explain_shortfall(anywhere, self, partial(self._gang_result, gang, sizes))
        if gang.topology is None or not is_met(gang, ()):
            return result
        counts, cause = TopologySearch(gang, self).shortfall()
        obstacle = self._scale_up_obstacle(gang)
        constraint = ". ".join(filter(None, (cause.text, obstacle)))
        kind = ConstraintKind.DOMAIN if cause.lacks_room else ConstraintKind.OTHER
        return replace(
            result,
            tally=counts,
            constraint=constraint,
            constraint_kind=kind,
            scale_up_obstacle=obstacle,
        )

    def _left_out(self, results: Sequence[GangResult]) -> Iterator[UnschedulablePods]:
        """Yield the surplus pods for which the domains of their gang have no room."""
        for result in results:
            gang = result.gang
            if not (gang.topology and result.is_met):
                continue
            for batch in batch_pods(TopologySearch(gang, self).left_out(), self.inputs.classifier):
                cause = f"In {gang.key}, {no_room(result.domains)}"
                yield UnschedulablePods(
                    pods=batch.pods,
                    pod_class=batch.pod_class,
                    on_nodes=(),
                    message=". ".join(filter(None, (cause, self._scale_up_obstacle(gang)))) + ".",
                    on_groups=(),
                    closest="",
                )

    def _scale_up_obstacle(self, gang: Gang) -> str:
        assert gang.topology is not None
        self.evaluator.evaluate(gang.pods)
        largest = max(map(self.equivalence_key, gang.pods), key=class_size)
        contexts = self.evaluator.contexts
        groups = [name for name, context in contexts.items() if not context.rejections[largest]]
        return scale_up_obstacle(gang.topology, self.domain_index(), groups)

    def _gang_result(
        self, gang: Gang, sizes: Mapping[str, int], shortfall: GangShortfall
    ) -> GangResult:
        """Explain a gang's shortfall. Its pods that fit must still be placed."""
        result = GangResult(gang=gang, tally=shortfall.tally, is_met=False)
        if not shortfall.unplaced:
            return result
        self.evaluator.evaluate(shortfall.unplaced)
        remaining = batch_pods(shortfall.unplaced, self.inputs.classifier)
        obstacle = self.evaluator.explain(remaining[0], self.evaluator.limits(remaining))
        result = replace(result, obstacle=obstacle)
        name, rejection = obstacle.closest, dict(obstacle.on_groups).get(obstacle.closest)
        if rejection is None or rejection.rule != LIMIT or name not in self.evaluator.contexts:
            return result
        missing = shortfall.unplaced[: shortfall.tally.missing]
        with self.overlay.trial():
            extra = estimate(
                batch_pods(missing, self.inputs.classifier),
                self.evaluator.contexts[name],
                EstimationLimiter((), self.inputs.clock),
            )
        allowed = self.state.sizes[name] - sizes[name]
        needed = allowed + extra.node_count if not extra.unplaced else 0
        return replace(result, nodes_needed=needed, nodes_allowed=allowed if needed else 0)


def _components(inputs: PlanInput) -> dict[str, int]:
    # Imported late to keep start-up fast.
    from springtide.engine.placement.scoring_input import ScoringInput  # noqa: PLC0415
    from springtide.engine.scaleup.components import split_input  # noqa: PLC0415

    parts = enumerate(split_input(inputs, ScoringInput()))
    return {pod.uid: number for number, part in parts for pod in part.pending}


def _with_nodes(
    step: PlanStep, names: Iterable[str], pods_by_node: Mapping[str, Sequence[Pod]]
) -> PlanStep:
    """Return the step with its nodes that received pods in any round."""
    return replace(
        step,
        nodes=tuple(
            NewNode(name, tuple(pods_by_node[name])) for name in names if name in pods_by_node
        ),
    )
