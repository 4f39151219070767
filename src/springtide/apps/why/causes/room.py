"""The causes of a job for which the existing nodes have no room while other jobs run."""

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.plan.compose import format_added
from springtide.apps.plan.gang_report import gang_report
from springtide.apps.why.causes.base import Cause, Diagnosis, NodeOffer, Remedy, quoted_remedy
from springtide.apps.why.report import Advice, ChangeReport, ObstacleReport, PodWhy, Verdict
from springtide.apps.why.wording.advice import WAIT, pod_advice, repeats, sentence, wait_for_nodes
from springtide.apps.why.wording.obstacle import describe_obstacle
from springtide.base.formatting import pluralize
from springtide.engine.explain.changes import ChangeKind
from springtide.engine.scaleup.plan_types import ConstraintKind, GangResult
from springtide.engine.scaleup.unschedulable import LIMIT, UnschedulablePods
from springtide.engine.templates import launch
from springtide.model.gang_job import Blocker
from springtide.model.problem import InputProblem
from springtide.model.rejection import Rejection
from springtide.model.step import Step
from springtide.state.reporting.text import format_price, join_words, with_detail
from springtide.state.timeline.autoscalers import AFTER_FAILURE
from springtide.state.timeline.steps import PodPrediction

_WITHOUT_NEW_NODES: Final = {
    ChangeKind.SHARE_DEVICES,
    ChangeKind.RESTORE_NODE,
    ChangeKind.MOVE_PODS,
}
_WAIT_OR_STOP: Final = Advice(
    kind="Advice", text="Wait for other jobs to end, or stop it and submit it again as a gang."
)


class LeftOut(msgspec.Struct, frozen=True):
    """A plan's evidence on a pod that it has not placed, and on the pod's gang."""

    gang: GangResult | None = None
    obstacle: UnschedulablePods | None = None

    @property
    def closest(self) -> str:
        return self.obstacle.closest if self.obstacle else ""

    @property
    def rejection(self) -> Rejection | None:
        """Return why the `closest` group adds no node for it."""
        return dict(self.obstacle.on_groups).get(self.closest) if self.obstacle else None

    @property
    def launch_refusal(self) -> Rejection | None:
        """Return the `rejection`, if a new node would fit the pod but is not launched for it."""
        rejection = self.rejection
        return rejection if rejection and rejection.rule == launch.RULE else None

    def fitting(self, placed: int) -> int:
        """Return how many pending pods fit, of which the plan has `placed` none if they are a gang."""
        return self.gang.tally.running - self.gang.gang.scheduled_count if self.gang else placed

    def describe(self) -> str:
        """Return a clause, or ''."""
        gang, obstacle = self.gang, self.obstacle
        if gang and gang.constraint_kind is ConstraintKind.DOMAIN:
            return f"it {gang.constraint.rstrip('.')}"
        if gang:
            return f"its gang is {gang_report(gang).why.rstrip('.')}"
        if rejection := self.rejection:
            return f"a new node of {self.closest} does not help: {with_detail(rejection)}"
        return obstacle.message.rstrip(".") if obstacle and not obstacle.on_nodes else ""


class Growth(msgspec.Struct, frozen=True, kw_only=True):
    """A group's maximum has `allowed` of the new nodes that are `needed`; `remedy` is a clause."""

    allowed: int
    needed: int
    remedy: str


class LacksRoom(Cause, frozen=True, kw_only=True):
    """`alone` explains one of the pods on the nodes as they are.

    Room that becomes free `is_contested` if the pending pods of another job may want it.
    The gang scheduler would find room but for the `blocker`.
    """

    alone: PodWhy | None = None
    is_contested: bool = False
    blocker: Blocker | None = None
    moves_may_help: ClassVar[bool] = True

    @property
    def nearest(self) -> ObstacleReport | None:
        return self.alone.obstacle if self.alone else None

    def explained_pod(self) -> PodWhy | None:
        return self.alone

    def counts_starting(self) -> bool:
        return self.nearest is not None

    def shortage(self, job: Diagnosis, gang: GangResult | None = None) -> str:
        """Return what the existing nodes lack."""
        if self.blocker:
            return self.blocker.text
        if self.nearest:
            return self.nearest.text
        pending = len(job.pending)
        fitting = gang.tally.running - gang.gang.scheduled_count if gang else job.starting
        if fitting > 0:
            return f"there is room for only {fitting} of its {pluralize(pending, 'pod')}"
        if pending > 1:
            return (
                f"the free room is too small for its {pending} pods beside the other pending ones"
            )
        return "other pending pods take the free room first"

    def changes(self, job: Diagnosis) -> list[ChangeReport]:
        """Return the changes that make room for a pod. Which nodes to add is the plan's decision."""
        if self.alone is None:
            return []
        has_moves = job.reused or job.replica_moves
        decided = {ChangeKind.ADD_NODE, *([ChangeKind.MOVE_PODS] if has_moves else ())}
        changes = [item for item in self.alone.changes if item.kind not in decided]
        return [item for item in changes if not repeats(item, job.wasted)]

    def advice(self, job: Diagnosis) -> Iterator[Advice]:
        yield from super().advice(job)
        if self.blocker:
            yield Advice(kind="Advice", text=sentence(self.blocker.remedy))
        elif self.alone:
            yield from pod_advice(
                self.alone,
                self.changes(job),
                is_partial=job.has_several_waiting,
                is_contested=self.is_contested,
            )


class ScaleUp(LacksRoom, frozen=True, kw_only=True):
    """It needs the `added` nodes, by group. Only a job that `is_submitted` gets advice and a price."""

    verdict: Verdict = Verdict.AFTER_SCALE_UP
    added: Mapping[str, int]
    is_submitted: bool = False
    has_autoscaler: bool = False
    is_refused: bool = False
    coming: int = 0
    """How many nodes an autoscaler has requested for it, by its events alone."""
    hourly_price: float | None = None
    currency: str = ""
    kind: ClassVar[str] = "ScaleUp"
    is_scale_up: ClassVar[bool] = True

    @property
    def added_nodes(self) -> Mapping[str, int]:
        return self.added

    @property
    def unaided_nodes(self) -> NodeOffer | None:
        if self.has_autoscaler and not self.is_refused:
            return None
        return NodeOffer(added=self.added, price=self._price, is_refused=self.is_refused)

    @property
    def _price(self) -> str:
        if self.hourly_price is None:
            return ""
        amount = f"{format_price(self.hourly_price)} {self.currency}".rstrip()
        return f", for {amount} per hour"

    def describe(self, job: Diagnosis) -> str:
        return f"starts after adding {format_added(self.added)}: {self.reason(job)}"

    def describe_doubted(self, job: Diagnosis, _doubt: InputProblem) -> str:
        return f"needs {self._nodes()}, but may not start even then: {job.doubt_clause}"

    def describe_later(self, job: Diagnosis) -> str:
        return f"It needs {self._nodes()}: {self.reason(job)}."

    def _nodes(self) -> str:
        parts = [f"{pluralize(count, 'new node')} of {name}" for name, count in self.added.items()]
        return join_words(parts) if parts else "new nodes"

    def describe_capacity(self, job: Diagnosis) -> str:
        pods = pluralize(len(job.pending), "pod")
        return f"has room for its {pods} after adding {format_added(self.added)}"

    def reason(self, job: Diagnosis) -> str:
        return self.shortage(job)

    def changes(self, job: Diagnosis) -> list[ChangeReport]:
        return [item for item in super().changes(job) if item.kind in _WITHOUT_NEW_NODES]

    def advice(self, job: Diagnosis) -> Iterator[Advice]:
        if not self.is_submitted:
            return
        needed = sum(self.added.values())
        if 0 < needed <= self.coming and not job.stall:
            yield Advice(kind=ChangeKind.ADD_NODE.value, text=wait_for_nodes(needed))
            return
        text = "scale up yourself (the input shows no autoscaler)"
        if self.has_autoscaler:
            text = f"{'' if job.stall else 'wait for the autoscaler, or '}scale up yourself"
        # An autoscaler acts by itself. Only a setting that shares the present devices should come first.
        first = {ChangeKind.SHARE_DEVICES} if self.has_autoscaler else _WITHOUT_NEW_NODES
        advice = list(super().advice(job))
        yield from (item for item in advice if item.kind in first)
        yield Advice(kind=ChangeKind.ADD_NODE.value, text=sentence(text + self._price))
        yield from (item for item in advice if item.kind not in first)


class NodesUnusable(LacksRoom, frozen=True, kw_only=True):
    """The present nodes would have room but for an `obstacle`, which the clause `repair` may remove."""

    verdict: Verdict = Verdict.AFTER_SCALE_UP
    obstacle: str
    repair: str = ""
    kind: ClassVar[str] = "NodesUnusable"
    is_prediction: ClassVar[bool] = True

    def describe(self, _job: Diagnosis) -> str:
        return f"cannot start on the present nodes: {self.obstacle}"

    def reason(self, _job: Diagnosis) -> str:
        return self.obstacle

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return (
            (Remedy(ChangeKind.RESTORE_NODE.value, sentence(self.repair)),) if self.repair else ()
        )

    def changes(self, job: Diagnosis) -> list[ChangeReport]:
        return [] if self.repair else super().changes(job)


class ScaleUpFailed(LacksRoom, frozen=True, kw_only=True):
    """The last scale-up has failed, and is retried in `retry_s` seconds. An event names no `group`."""

    verdict: Verdict = Verdict.WAITS_FOR_NODES
    failure: str
    group: str = ""
    retry_s: float | None = None
    kind: ClassVar[str] = "ScaleUpFailed"
    takes_news: ClassVar[bool] = False

    def describe(self, job: Diagnosis) -> str:
        return f"waits for nodes: {self.reason(job)}"

    def reason(self, _job: Diagnosis) -> str:
        subject = f"the scale-up of {self.group}" if self.group else "its scale-up"
        return ". ".join(filter(None, (f"{subject} failed; {self.failure}", self._retry())))

    def describe_later(self, job: Diagnosis) -> str:
        if job.stall and job.stall.step is not Step.ADD_NODE:
            return super().describe_later(job)
        return " ".join(map(sentence, filter(None, (self._retry(), self.shortage(job)))))

    def pod_prediction(self, planned: PodPrediction) -> PodPrediction:
        return planned if planned.fits else PodPrediction(group=self.group)

    def _retry(self) -> str:
        if self.retry_s is None:
            return ""
        return f"The next try is in {pluralize(max(1, round(self.retry_s / 60)), 'minute')}"

    def counts_starting(self) -> bool:
        return True

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy(AFTER_FAILURE)

    def advice(self, job: Diagnosis) -> Iterator[Advice]:
        # Without a change, a pod's advice is about what blocks its group.
        return super().advice(job) if self.changes(job) else Cause.advice(self, job)


class NodesInUse(LacksRoom, frozen=True, kw_only=True):
    """Neither the nodes nor new ones take the job, which they would if others ended."""

    verdict: Verdict = Verdict.WAITS_FOR_NODES
    left_out: LeftOut = LeftOut()
    growth: Growth | None = None
    preemption: str = ""
    """What its priority does, if its scheduler's preemption is not predicted."""
    kind: ClassVar[str] = "NodesInUse"
    awaits_leaving_pods: ClassVar[bool] = True
    awaits_own_pods: ClassVar[bool] = True

    def describe(self, job: Diagnosis) -> str:
        state = "is half started, and " if job.idle_pods else ""
        return f"{state}waits for nodes: {self.reason(job)}"

    def reason(self, job: Diagnosis) -> str:
        if self.blocker:
            return self.blocker.text
        left_out = self.left_out
        gang, closest, rejection = left_out.gang, left_out.closest, left_out.rejection
        if gang and (gang.constraint or not left_out.obstacle):
            return left_out.describe()
        if self.nearest and self.nearest.fault and not job.has_several_waiting:
            return self.nearest.fault
        text = self.shortage(job, gang)
        if refusal := left_out.launch_refusal:
            return f"{text}, and {refusal.text}"
        allowed, needed = (gang.nodes_allowed, gang.nodes_needed) if gang else (0, 0)
        if self.growth and self.growth.allowed and not needed:
            allowed, needed = self.growth.allowed, self.growth.needed
        if needed:
            nodes = pluralize(needed, "new node")
            return f"{text}, and {closest} may add {allowed} of the {nodes} needed"
        if rejection and rejection.rule == LIMIT:
            return f"{text}, and {closest} cannot grow: {with_detail(rejection)}"
        return describe_obstacle(replace(self.nearest, fault="")) if self.nearest else text

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        if refusal := self.left_out.launch_refusal:
            return quoted_remedy(sentence(refusal.detail))
        return (Remedy("Preempt", self.preemption),) if self.preemption else ()

    def changes(self, job: Diagnosis) -> list[ChangeReport]:
        changes = super().changes(job)
        return [c for c in changes if not (self.growth and c.kind is ChangeKind.RAISE_MAX_SIZE)]

    def advice(self, job: Diagnosis) -> Iterator[Advice]:
        advice = list(super().advice(job))
        if self.offer:
            advice = [_WAIT_OR_STOP, *(item for item in advice if item != WAIT)]
        if self.growth:
            # What is cheaper comes first, if it is enough for the whole job.
            cheaper = () if job.has_several_waiting or self.is_contested else _WITHOUT_NEW_NODES
            place = sum(item.kind in cheaper for item in advice)
            raised = Advice(kind=ChangeKind.RAISE_MAX_SIZE.value, text=sentence(self.growth.remedy))
            advice.insert(place, raised)
        return iter(advice or [WAIT])


class NodesHeld(Cause, frozen=True, kw_only=True):
    """The gang scheduler keeps the job waiting, whatever room seems free. `text` says why."""

    verdict: Verdict = Verdict.WAITS_FOR_NODES
    text: str
    remedy: str = ""
    kind: ClassVar[str] = "NodesHeld"
    awaits_leaving_pods: ClassVar[bool] = True
    awaits_own_pods: ClassVar[bool] = True

    def describe(self, _job: Diagnosis) -> str:
        return f"waits for nodes: {self.text}"

    def reason(self, _job: Diagnosis) -> str:
        return self.text

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy(self.remedy and sentence(self.remedy))

    def pod_prediction(self, _planned: PodPrediction) -> PodPrediction:
        return PodPrediction()


class ChipHoldersUnknown(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.UNKNOWN
    left_out: LeftOut
    kind: ClassVar[str] = "ChipHoldersUnknown"

    def describe(self, _job: Diagnosis) -> str:
        return (
            f"does not fit now: {self.left_out.describe() or 'no node has room'}. "
            "MindCluster's reports do not show which chips other jobs would free"
        )
