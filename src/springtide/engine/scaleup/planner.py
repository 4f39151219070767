"""The plan: which groups to grow, by how many nodes, so that pending pods can run.

First the pods that fit existing nodes are placed there. Then, round by round, every group that may
grow is asked how many of the remaining pods its next nodes would take; expanders choose the best;
its nodes and pods join the picture; what is left goes into the next round, until no group helps.
The caller's ledger is as it was afterwards.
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
    apply_min_sizes,
)
from springtide.engine.scaleup.batches import PodBatch, batch_pods
from springtide.engine.scaleup.decision import GroupScaleUp, decide
from springtide.engine.scaleup.estimator import NewNode, estimate
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.group_evaluation import ROUNDS_MAX, GroupEvaluator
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

SHUT_OUT: Final = "new nodes that come up together take none of the pods"


def plan(situation: PlanInput, chain: Sequence[Expander]) -> ScaleUpPlan:
    """Return the plan; nothing of it stays in the ledger."""
    planner = _Planner(situation, chain)
    with planner.overlay.trial():
        return planner.run()


class _Planner:
    """The state of one plan while its rounds run."""

    def __init__(self, situation: PlanInput, chain: Sequence[Expander]) -> None:
        self.situation = situation
        self.chain = chain
        self.tables = situation.tables
        self.progress = situation.progress
        self.overlay = Overlay(self.tables.ledger)
        shared = shared_quotas(item.group for item in situation.groups)
        self.course = PlanState(
            self.overlay,
            build_tracker(self.tables.ledger, (*situation.bounds.quotas, *shared)),
            {item.group.name: item.size for item in situation.groups},
        )
        self.objected: GroupRejections | None = None
        self.short: tuple[tuple[str, Rejection], ...] = ()
        self.asking = GroupEvaluator(situation, self.overlay, self.course)
        self.is_moving = self.asking.is_moving

    def run(self) -> ScaleUpPlan:
        """Fill existing nodes, grow groups round by round, and explain the rest."""
        settled = allocate_gangs(self.situation.pending, self.situation.gangs, self)
        if self.situation.manner.raises_to_minimum:
            settled = self._raise(settled)
        self.asking.ask((*settled.left, *(pod for gang in settled.unmet for pod in gang.pods)))
        gangs = self._gangs(settled)
        self.progress.begin("Explaining what fits nowhere")
        remaining = batch_pods(settled.left, self.situation.classifier)
        limits = self.asking.limits(remaining)
        served = self.course.served()
        return ScaleUpPlan(
            fitting=self.course.fitting,
            steps=tuple(_with_nodes(step, names, served) for step, names in self.course.steps),
            stuck=tuple(self.asking.stuck(batch, limits) for batch in remaining),
            objections=self.objected or (),
            sizes=tuple(
                (item.group.name, item.size, self.course.sizes[item.group.name])
                for item in self.situation.groups
            ),
            short=self.short,
            gangs=gangs,
        )

    # The ground that pods and gangs are placed on

    def capacities(self, pods: Sequence[Pod], domains: Sequence[Rows]) -> list[int]:
        """Return at most how many of the pods fit each set of rows."""
        return upper_bounds(pods, domains, self.tables, self.situation.classifier)

    def domains(self, key: str) -> list[TopologyDomain]:
        """Return the domains of a topology key, those of new nodes included."""
        templates = {name: start.template.node for name, start in self.asking.starts.items()}
        return list_domains(key, self.overlay.ledger, templates)

    def place(self, pods: Sequence[Pod], domain: TopologyDomain | None = None) -> tuple[Pod, ...]:
        """Fill the nodes that are there by now, then grow groups round by round."""
        classifier = self.situation.classifier
        self.asking.forget()
        left = self._fill(pods, domain)
        if domain is not None and not domain.groups:
            return left
        self.asking.ask(left)
        if self.objected is None:
            asked = [
                (each, self.asking.answers(each.pod_class, {}))
                for each in batch_pods(left, classifier)
            ]
            self.objected = count_rejections(asked)
        for round_number in range(ROUNDS_MAX):
            self.progress.begin(f"Planning: step {round_number + 1}")
            self.progress.placed(len(pods) - len(left), len(pods))
            if round_number and self.is_moving:
                # What the last round placed may repel or attract what is left, or even out how
                # pods are spread, so that there is room again.
                left = self._fill(left, domain)
            if round_number and (self.is_moving or self.asking.is_counted):
                self.asking.ask(left)
            done = self._grow(batch_pods(left, classifier), domain)
            if done is None:
                return left
            left = tuple(pod for pod in left if pod.uid not in done)
        self.course.is_cut_off = True
        return left

    def likeness(self, pod: Pod) -> PodClass:
        """Return the pod's class."""
        return self.situation.classifier.classify(pod)

    def fork(self) -> None:
        """Open a level that can be reverted or committed."""
        self.course.fork()

    def revert(self) -> None:
        """Undo everything since the last fork."""
        self.course.revert()

    def commit(self) -> None:
        """Keep everything since the last fork."""
        self.course.commit()

    # Growing

    def _grow(
        self, remaining: Sequence[PodBatch], domain: TopologyDomain | None
    ) -> set[str] | None:
        """Grow what is best for the pods and return which of them it serves, or None."""
        scene = self.asking.scene(remaining)
        if domain is not None:
            inside = [each for each in scene.candidates if each.group.name in domain.groups]
            scene = replace(scene, candidates=inside)
        decision = decide(scene, self.chain)
        choice = decision.choice
        if choice is None or choice.option is None or not decision.growths:
            self.course.rejected = {
                o.group.name: why for o, why in (choice.rejected if choice else ())
            }
            return None
        best = choice.option.group.name
        # What the estimate found goes onto nodes of its own group first.
        growths = sorted(
            extend_to_min_size(decision.growths, scene), key=lambda growth: growth.name != best
        )
        waiting = [pod for batch in remaining for pod in batch.pods]
        together = self.is_moving and len(growths) > 1
        self.overlay.fork()
        carried = apply_decision(growths, decision, waiting, self._picture(), together=together)
        if not carried.pods:
            self.overlay.revert()
            self.course.rejected = {option.group.name: SHUT_OUT for option in decision.options}
            return None
        self.overlay.commit()
        rejected = tuple((option.group.name, why) for option, why in choice.rejected)
        sharing = f"shares what {best} would get, being similar to it"
        for growth, names in zip(growths, carried.names, strict=True):
            if growth.name == best:
                self._record(growth, names, why=choice.why, rejected=rejected)
            else:
                self._record(growth, names, why=sharing)
        return self._note(carried)

    def _fill(self, pods: Sequence[Pod], domain: TopologyDomain | None) -> tuple[Pod, ...]:
        """Place pods wherever there is room by now, and return those without a node."""
        classifier, progress = self.situation.classifier, self.progress
        among = None if domain is None else domain.current_rows(self.overlay.ledger)
        filled = fill_nodes(
            pods, self.tables, self.overlay, classifier, progress=progress, among=among
        )
        self.course.place(filled.placed)
        return filled.left

    def _raise(self, settled: GangAllocation) -> GangAllocation:
        """Raise groups to their minimum sizes and return what still gets no place."""
        left = settled.left
        found = enforce_min_sizes(self.asking.scene(batch_pods(left, self.situation.classifier)))
        self.short = found.short
        carried = apply_min_sizes(found.growths, left, self._picture())
        for growth, names in zip(found.growths, carried.names, strict=True):
            group = self._item(growth.name).group
            why = f"raised to its minimum size of {group.min_size}"
            self._record(growth, names, why=why, is_raise=True)
        done = self._note(carried)
        settled = replace(settled, left=tuple(pod for pod in left if pod.uid not in done))
        return retry_gangs(settled, self) if found.growths else settled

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
        growth: GroupScaleUp,
        names: tuple[str, ...],
        *,
        why: str,
        rejected: tuple[tuple[str, str], ...] = (),
        is_raise: bool = False,
    ) -> None:
        item = self._item(growth.name)
        assert isinstance(item.template, NodeTemplate)
        self.course.tracker.consume(item.template, growth.count)
        step = PlanStep(
            group=item.group,
            size_before=growth.size_before,
            size_after=growth.size_after,
            nodes=(),
            why=why,
            rejected=rejected,
            is_raise=is_raise,
        )
        self.course.add_step(step, names)

    def _note(self, carried: AppliedScaleUp) -> set[str]:
        """Remember who went where, and return the pods that have a node now."""
        self.course.place((pod, name) for name, pods in carried.placed.items() for pod in pods)
        self.course.place(carried.moved)
        return carried.pods

    # Gangs

    def _gangs(self, settled: GangAllocation) -> tuple[GangResult, ...]:
        """Return what becomes of every gang; those alike lack the same."""
        unmet = {gang.identity for gang in settled.unmet}
        left = {pod.uid for pod in settled.left}
        known: dict[Hashable, GangResult] = {}
        answers = []
        for gang in self.situation.gangs:
            if gang.identity not in unmet:
                answers.append(GangResult(gang=gang, tally=tally(gang, left), is_met=True))
                continue
            alike = (gang.minimum, equivalence_key(gang, self))
            if alike not in known:
                known[alike] = explain_shortfall(
                    gang, self, partial(self._lack, gang, dict(self.course.sizes))
                )
            answers.append(replace(known[alike], gang=gang))
        return tuple(answers)

    def _lack(self, gang: Gang, sizes: Mapping[str, int], lack: GangShortfall) -> GangResult:
        """Return why the gang falls short, while those of its pods that fit have their places."""
        answer = GangResult(gang=gang, tally=lack.tally, is_met=False)
        if not lack.left:
            return answer
        self.asking.ask(lack.left)
        remaining = batch_pods(lack.left, self.situation.classifier)
        obstacle = self.asking.stuck(remaining[0], self.asking.limits(remaining))
        answer = replace(answer, obstacle=obstacle)
        name, refusal = obstacle.closest, dict(obstacle.on_groups).get(obstacle.closest)
        if refusal is None or refusal.rule != LIMIT or name not in self.asking.starts:
            return answer
        missing = lack.left[: lack.tally.missing]
        with self.overlay.trial():
            more = estimate(
                batch_pods(missing, self.situation.classifier),
                self.asking.starts[name],
                EstimationLimiter((), self.situation.clock),
            )
        allowed = self.course.sizes[name] - sizes[name]
        needed = allowed + more.node_count if not more.left else 0
        return replace(answer, nodes_needed=needed, nodes_allowed=allowed if needed else 0)


def _with_nodes(
    step: PlanStep, names: Iterable[str], served: Mapping[str, Sequence[Pod]]
) -> PlanStep:
    """Return the step with those of its nodes that got pods, then or later."""
    return replace(
        step, nodes=tuple(NewNode(name, tuple(served[name])) for name in names if name in served)
    )
