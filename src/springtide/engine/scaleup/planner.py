"""Plans which node groups to scale up, and by how many nodes, for the pending pods.

Pods are first placed on existing nodes. Each round then estimates every eligible group, lets the
expanders choose one, and applies that scale-up. Rounds continue until no group helps.
"""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.engine.gang.allocation import GangAllocation, allocate_gangs, retry_gangs
from springtide.engine.gang.bounds import upper_bounds
from springtide.engine.gang.domains import TopologyDomain, list_domains
from springtide.engine.gang.shortfall import GangShortfall, explain_shortfall
from springtide.engine.gang.tally import tally
from springtide.engine.gang.target import equivalence_key
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaleup.apply import (
    AppliedScaleUp,
    ApplyContext,
    apply_decision,
    apply_layout,
    apply_min_sizes,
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
    GangResult,
    PlanInput,
    PlanStep,
    ScaleUpPlan,
    SizedGroup,
)
from springtide.engine.scaleup.quotas import build_tracker, shared_quotas
from springtide.engine.scaleup.unschedulable import LIMIT, GroupRejections, count_rejections
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.columns import Rows
from springtide.model.gang import Gang
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

SHUT_OUT: Final = "no pod fits when the new nodes are added together"


def plan(situation: PlanInput, chain: Sequence[Expander]) -> ScaleUpPlan:
    """Compute a scale-up plan, leaving the ledger unchanged."""
    planner = _Planner(situation, chain)
    with planner.overlay.trial():
        return planner.run()


class _FewestLeft:
    """Orders upcoming nodes, so that flexible pods do not displace those that need one group."""

    name = "upcoming"

    def judge(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        fewest = min(len(each.estimate.left) for each in options)
        return [
            OptionVerdict(each, len(each.estimate.left) == fewest, "already requested")
            for each in options
        ]


class _Planner:
    """Working state of one plan."""

    def __init__(self, situation: PlanInput, chain: Sequence[Expander]) -> None:
        self.situation = situation
        self.chain = chain
        self.settled = situation.settled
        self.tables = situation.tables
        self.progress = situation.progress
        self.overlay = Overlay(self.tables.ledger)
        shared = shared_quotas(item.group for item in situation.groups)
        self.course = PlanState(
            self.overlay,
            build_tracker(self.tables.ledger, (*situation.bounds.quotas, *shared)),
            {item.group.name: item.size - item.upcoming for item in situation.groups},
        )
        for item in situation.groups:
            if item.absent and isinstance(item.template, NodeTemplate):
                self.course.tracker.consume(item.template, item.absent)
        self.objected: GroupRejections | None = None
        self.short: tuple[tuple[str, Rejection], ...] = ()
        self.asking = GroupEvaluator(situation, self.overlay, self.course)
        self.is_moving = self.asking.is_moving

    def run(self) -> ScaleUpPlan:
        """Fill existing nodes, scale up in rounds, and explain the remaining pods."""
        assigned = self._apply_layout()
        self.settled = self.settled.union(assigned)
        allocation = allocate_gangs(self.situation.pending, self.situation.gangs, self)
        if self.situation.manner.raises_to_minimum:
            allocation = self._raise(allocation)
        self.asking.ask(
            (*allocation.left, *(pod for gang in allocation.unmet for pod in gang.pods))
        )
        gangs = self._gangs(allocation)
        self.progress.begin("Explaining unschedulable pods")
        remaining = batch_pods(allocation.left, self.situation.classifier)
        limits = self.asking.limits(remaining)
        served = self.course.served()
        return ScaleUpPlan(
            fitting=self.course.fitting,
            steps=tuple(_with_nodes(step, names, served) for step, names in self.course.steps),
            stuck=tuple(self.asking.stuck(batch, limits) for batch in remaining),
            objections=self.objected or (),
            sizes=tuple(
                (item.group.name, item.size, max(item.size, self.course.sizes[item.group.name]))
                for item in self.situation.groups
            ),
            short=self.short,
            gangs=gangs,
            assigned=assigned,
        )

    # PlacementTarget interface

    def capacities(self, pods: Sequence[Pod], domains: Sequence[Rows]) -> list[int]:
        """Return at most how many of the pods fit each set of rows."""
        return upper_bounds(pods, domains, self.tables, self.situation.classifier)

    def domains(self, key: str) -> list[TopologyDomain]:
        """Return the domains of a topology key, those of new nodes included."""
        templates = {name: start.template.node for name, start in self.asking.starts.items()}
        return list_domains(key, self.overlay.ledger, templates)

    def place(self, pods: Sequence[Pod], domain: TopologyDomain | None = None) -> tuple[Pod, ...]:
        """Fill the current nodes, then scale up in rounds; return the unplaced pods."""
        classifier = self.situation.classifier
        self.asking.forget()
        if self.settled:
            pods = [pod for pod in pods if pod.uid not in self.settled]
        left = self._fill(pods, domain)
        if domain is not None and not domain.groups:
            return left
        batches = batch_pods(left, classifier)
        self.asking.ask(each.first for each in batches)
        if self.objected is None:
            evaluated = [(each, self.asking.answers(each.pod_class, {})) for each in batches]
            self.objected = count_rejections(evaluated)
        for round_number in range(ROUNDS_MAX):
            self.progress.begin(f"Planning: step {round_number + 1}")
            self.progress.placed(len(pods) - len(left), len(pods))
            if round_number and self.is_moving:
                # The last round may have satisfied the affinity or topology spread constraints of
                # the remaining pods.
                left = self._fill(left, domain)
            if round_number and (self.is_moving or self.asking.is_counted):
                self.asking.ask(left)
            done = self._grow(batch_pods(left, classifier) if round_number else batches, domain)
            if done is None:
                return left
            left = tuple(pod for pod in left if pod.uid not in done)
        self.course.is_cut_off = True
        return left

    def likeness(self, pod: Pod) -> PodClass:
        return self.situation.classifier.classify(pod)

    def fork(self) -> None:
        self.course.fork()

    def revert(self) -> None:
        self.course.revert()

    def commit(self) -> None:
        self.course.commit()

    # Scale-up

    def _apply_layout(self) -> dict[str, tuple[int, ...]]:
        """Add the nodes of the layout, and return the devices of the pods that really fit them."""
        assigned: dict[str, tuple[int, ...]] = {}
        for group, nodes in self.situation.layout.items():
            self.asking.ask(())
            size = self.course.sizes[group]
            scale_up = GroupScaleUp(name=group, size_before=size, size_after=size + len(nodes))
            placed = apply_layout(scale_up, nodes, self._picture())
            self._record(scale_up, tuple(placed), why="part of the cheapest mix")
            for name, pods in placed.items():
                self.course.place((each.pod, name) for each in pods)
                assigned |= {each.pod.uid: each.devices for each in pods}
        return assigned

    def _grow(
        self, remaining: Sequence[PodBatch], domain: TopologyDomain | None
    ) -> set[str] | None:
        """Apply the best scale-up and return the UIDs it places, or None if none helps."""
        upcoming = self.asking.upcoming_input(remaining)
        if upcoming.candidates and (done := self._apply_best(upcoming, (_FewestLeft(),), domain)):
            return done
        return self._apply_best(self.asking.scene(remaining), self.chain, domain)

    def _apply_best(
        self, inputs: ScaleUpInput, chain: Sequence[Expander], domain: TopologyDomain | None
    ) -> set[str] | None:
        if domain is not None:
            inside = [each for each in inputs.candidates if each.group.name in domain.groups]
            inputs = replace(inputs, candidates=inside)
        decision = decide(inputs, chain)
        choice = decision.choice
        if choice is None or choice.option is None or not decision.growths:
            self.course.rejected = {
                o.group.name: why for o, why in (choice.rejected if choice else ())
            }
            return None
        best = choice.option.group.name
        # Fill the estimated group before similar ones.
        growths = sorted(
            extend_to_min_size(decision.growths, inputs), key=lambda scale_up: scale_up.name != best
        )
        waiting = [pod for batch in inputs.waiting for pod in batch.pods]
        together = self.is_moving and len(growths) > 1
        self.overlay.fork()
        applied = apply_decision(growths, decision, waiting, self._picture(), together=together)
        if not applied.moved and not any(applied.placed.values()):
            self.overlay.revert()
            self.course.rejected = {option.group.name: SHUT_OUT for option in decision.options}
            return None
        self.overlay.commit()
        rejected = tuple((option.group.name, why) for option, why in choice.rejected)
        sharing = f"balanced with similar group {best}"
        for scale_up, names in zip(growths, applied.names, strict=True):
            if scale_up.name == best:
                self._record(scale_up, names, why=choice.why, rejected=rejected)
            else:
                self._record(scale_up, names, why=sharing)
        return self._note(applied)

    def _fill(self, pods: Sequence[Pod], domain: TopologyDomain | None) -> tuple[Pod, ...]:
        """Place pods on the current nodes and return those that do not fit."""
        classifier, progress = self.situation.classifier, self.progress
        among = None if domain is None else domain.current_rows(self.overlay.ledger)
        filled = fill_nodes(
            pods, self.tables, self.overlay, classifier, progress=progress, among=among
        )
        self.course.place(filled.placed)
        return filled.left

    def _raise(self, allocation: GangAllocation) -> GangAllocation:
        """Enforce minimum sizes and retry the remaining pods and gangs."""
        left = allocation.left
        found = enforce_min_sizes(self.asking.scene(batch_pods(left, self.situation.classifier)))
        self.short = found.short
        applied = apply_min_sizes(found.growths, left, self._picture())
        for scale_up, names in zip(found.growths, applied.names, strict=True):
            group = self._item(scale_up.name).group
            why = f"raised to its minimum size of {group.min_size}"
            self._record(scale_up, names, why=why, is_raise=True)
        done = self._note(applied)
        allocation = replace(allocation, left=tuple(pod for pod in left if pod.uid not in done))
        return retry_gangs(allocation, self) if found.growths else allocation

    def _picture(self) -> ApplyContext:
        return ApplyContext(
            tables=self.tables,
            overlay=self.overlay,
            classifier=self.situation.classifier,
            starts=self.asking.starts,
        )

    def _item(self, name: str) -> SizedGroup:
        return next(item for item in self.situation.groups if item.group.name == name)

    def _record(
        self,
        scale_up: GroupScaleUp,
        names: tuple[str, ...],
        *,
        why: str,
        rejected: tuple[tuple[str, str], ...] = (),
        is_raise: bool = False,
    ) -> None:
        item = self._item(scale_up.name)
        assert isinstance(item.template, NodeTemplate)
        added = scale_up.size_after - max(item.size, scale_up.size_before)
        self.course.tracker.consume(item.template, max(0, added))
        step = PlanStep(
            group=item.group,
            size_before=scale_up.size_before,
            size_after=scale_up.size_after,
            nodes=(),
            why=why,
            rejected=rejected,
            is_raise=is_raise,
        )
        self.course.add_step(step, names)

    def _note(self, applied: AppliedScaleUp) -> set[str]:
        """Record the placements and return the UIDs of the placed pods."""
        self.course.place((pod, name) for name, pods in applied.placed.items() for pod in pods)
        self.course.place(applied.moved)
        return applied.pods

    # Gangs

    def _gangs(self, allocation: GangAllocation) -> tuple[GangResult, ...]:
        """Return each gang's result. Equivalent gangs share one explanation."""
        unmet = {gang.identity for gang in allocation.unmet}
        left = {pod.uid for pod in allocation.left}
        known: dict[Hashable, GangResult] = {}
        results = []
        for gang in self.situation.gangs:
            if gang.identity not in unmet:
                results.append(GangResult(gang=gang, tally=tally(gang, left), is_met=True))
                continue
            key = (gang.minimum, equivalence_key(gang, self))
            if key not in known:
                known[key] = explain_shortfall(
                    gang, self, partial(self._lack, gang, dict(self.course.sizes))
                )
            results.append(replace(known[key], gang=gang))
        return tuple(results)

    def _lack(self, gang: Gang, sizes: Mapping[str, int], shortfall: GangShortfall) -> GangResult:
        """Explain a gang's shortfall. Its pods that fit must still be placed."""
        result = GangResult(gang=gang, tally=shortfall.tally, is_met=False)
        if not shortfall.left:
            return result
        self.asking.ask(shortfall.left)
        remaining = batch_pods(shortfall.left, self.situation.classifier)
        obstacle = self.asking.stuck(remaining[0], self.asking.limits(remaining))
        result = replace(result, obstacle=obstacle)
        name, rejection = obstacle.closest, dict(obstacle.on_groups).get(obstacle.closest)
        if rejection is None or rejection.rule != LIMIT or name not in self.asking.starts:
            return result
        missing = shortfall.left[: shortfall.tally.missing]
        with self.overlay.trial():
            more = estimate(
                batch_pods(missing, self.situation.classifier),
                self.asking.starts[name],
                EstimationLimiter((), self.situation.clock),
            )
        allowed = self.course.sizes[name] - sizes[name]
        needed = allowed + more.node_count if not more.left else 0
        return replace(result, nodes_needed=needed, nodes_allowed=allowed if needed else 0)


def _with_nodes(
    step: PlanStep, names: Iterable[str], served: Mapping[str, Sequence[Pod]]
) -> PlanStep:
    """Return the step with its nodes that received pods in any round."""
    return replace(
        step, nodes=tuple(NewNode(name, tuple(served[name])) for name in names if name in served)
    )
