"""The causes of a job that would not start even if nothing else ran."""

from abc import abstractmethod
from collections.abc import Container, Iterator, Sequence
from typing import ClassVar, Final

from springtide.apps.why.causes.base import (
    Cause,
    Diagnosis,
    NextAction,
    Remedy,
    Repair,
    quoted_remedy,
)
from springtide.apps.why.causes.room import Growth, LeftOut
from springtide.apps.why.report import Advice, ObstacleReport, PodWhy, Verdict
from springtide.apps.why.wording.advice import pod_advice, sentence
from springtide.apps.why.wording.obstacle import describe_obstacle
from springtide.base.formatting import first_sentence, join_truncated, pluralize
from springtide.engine.explain.changes import ChangeKind, ObstacleKind
from springtide.engine.scaleup.plan_types import ConstraintKind
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.outlook import Outlook
from springtide.model.rejection import Rejection

_NOT_CHANGES: Final = frozenset({ChangeKind.ADD_NODE, ChangeKind.FREE_PODS, ChangeKind.MOVE_PODS})


class Never(Cause, frozen=True, kw_only=True):
    """Even then, `unplaced` of its pods would be left out."""

    verdict: Verdict = Verdict.NEVER
    outlook: Outlook = Outlook.NEVER
    unplaced: int

    @property
    def unplaced_pods(self) -> int:
        return self.unplaced

    @abstractmethod
    def reason(self, job: Diagnosis, /) -> str: ...

    def describe(self, job: Diagnosis) -> str:
        goal = "get its capacity" if job.capacity_object else "start"
        pending = len(job.pending)
        if self.unplaced < pending:
            goal = "run all its pods at once"
        elif pending < job.size:
            goal = f"place its pending pod{'s' if pending > 1 else ''}"
        return f"{job.can_never} {goal}{job.with_flavors}: {self.reason(job)}"


class PodDenied(Never, frozen=True, kw_only=True):
    pod: str
    denial: str
    kind: ClassVar[str] = "PodDenied"
    next_action: ClassVar[NextAction] = NextAction.NONE
    is_denial: ClassVar[bool] = True

    def reason(self, _job: Diagnosis) -> str:
        return f"its pod {self.pod} {self.denial}"

    def rollout_obstacle(self, stored_pods: Container[str]) -> str:
        # The denial of a manifest's pod is a prediction, and the lack of quota says as much.
        return f"it {first_sentence(self.denial).rstrip('.')}" if self.pod in stored_pods else ""


class PodFitsNowhere(Never, frozen=True, kw_only=True):
    """`alone` explains the pod on idle nodes. A `repair` is given if it starts the job."""

    alone: PodWhy
    repair: Repair | None = None
    kind: ClassVar[str] = "PodFitsNowhere"
    needs_other_pool: ClassVar[bool] = True

    @property
    def lacks_own_room(self) -> bool:
        is_in_use = self.alone.obstacle and self.alone.obstacle.kind is ObstacleKind.IN_USE
        return bool(is_in_use) and self.outlook is not Outlook.NEVER

    @property
    def needed_repair(self) -> Repair | None:
        return self.repair

    def explained_pod(self) -> PodWhy:
        return self.alone

    def reason(self, job: Diagnosis) -> str:
        nearest = self.alone.obstacle
        if nearest is None:
            return "no node takes its pods"
        text = describe_obstacle(nearest)
        if nearest.kind is not ObstacleKind.IN_USE:
            return text
        if scheduled := job.size - len(job.pending):
            return f"beside its own scheduled pod{'s' if scheduled > 1 else ''}, {text}"
        return f"even without other jobs, {text}"

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        changes = [item for item in self.alone.changes if item.kind not in _NOT_CHANGES]
        return quoted_remedy(self.alone.remedy) or [
            Remedy("PodChange", change.text, is_clause=True) for change in changes[:1]
        ]

    def advice(self, _job: Diagnosis) -> Iterator[Advice]:
        return pod_advice(self.alone)


class OldTemplate(Never, frozen=True, kw_only=True):
    """A `pod` that never fits is of an earlier template, and its controller waits for it."""

    pod: str
    remedy: str
    kind: ClassVar[str] = "OldTemplate"

    def reason(self, _job: Diagnosis) -> str:
        return f"its pod {self.pod} is of an earlier template, which fits no node"

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy(self.remedy)


class NotLaunched(Never, frozen=True, kw_only=True):
    """A new node would fit the pod, but is not launched for it."""

    refusal: Rejection
    kind: ClassVar[str] = "NotLaunched"

    def reason(self, _job: Diagnosis) -> str:
        return self.refusal.text

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy(sentence(self.refusal.detail))


class Constraint(Never, frozen=True, kw_only=True):
    """The pods of a gang fit, but not as its PodGroup demands."""

    outlook: Outlook = Outlook.BLOCKED
    left_out: LeftOut
    kind: ClassVar[str] = "Constraint"

    def reason(self, _job: Diagnosis) -> str:
        return self.left_out.describe() or "no node takes its pods"

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        if (result := self.left_out.gang) is None:
            return ()
        if result.constraint_kind is ConstraintKind.MIN_RESOURCES:
            text = (
                "Lower the minResources, or add nodes: none is planned for pods that do not exist."
            )
            return (Remedy("LowerMinResources", text),)
        block = result.gang.topology
        if block is None or result.constraint_kind is ConstraintKind.OTHER:
            return ()
        while len(block.blocks) == 1 and not block.pods:
            block = block.blocks[0]
        fewer = _job_change("FewerPodsPerDomain", "put fewer pods in one domain")
        if result.tally.running and not block.blocks:
            fewer = _fewer_pods(result.tally.running)
        larger = Remedy("LargerDomain", "add nodes to one domain", is_clause=True)
        return fewer, _job_change("WiderDomain", "allow a wider domain"), larger


class AssignedNodes(Never, frozen=True, kw_only=True):
    """Kueue has chosen `nodes`, or domains, that do not take the pods."""

    nodes: tuple[str, ...]
    kind: ClassVar[str] = "AssignedNodes"

    def reason(self, _job: Diagnosis) -> str:
        return (
            f"Kueue assigns its pods to {join_truncated([*self.nodes])}, "
            "where host ports, pod affinity or volumes, which it ignores, keep some from binding"
        )

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        text = "Let each pod request more than half of a node, or remove what keeps the pods apart."
        return (Remedy("FillNodes", text),)


class TooLarge(Never, frozen=True, kw_only=True):
    """The pods fit one by one, but only `fitting` of them together.

    `busy` is what keeps even a single one off the nodes now. A `repair` is given if it starts the job,
    or if no pod fits without it.
    """

    left_out: LeftOut
    fitting: int
    growth: Growth | None = None
    busy: ObstacleReport | None = None
    repair: Repair | None = None
    kind: ClassVar[str] = "TooLarge"
    moves_may_help: ClassVar[bool] = True

    @property
    def lacks_own_room(self) -> bool:
        return self.repair is None or bool(self.repair.state)

    @property
    def needed_repair(self) -> Repair | None:
        return self.repair if self.repair and self.repair.state else None

    def evidence(self, _job: Diagnosis) -> tuple[str, ...]:
        return ("For now, not even one fits.", *self.busy.evidence[:1]) if self.busy else ()

    def reason(self, job: Diagnosis) -> str:
        pods, gang = pluralize(len(job.pending), "pod"), self.left_out.gang
        text = f"{self.fitting} of its {pods} would fit if nothing else ran"
        if self.repair and not self.repair.state:
            text += f", even after a repair of {self.repair.nodes}"
        if gang and gang.constraint:
            text += f" ({gang.constraint})"
        if self.repair and self.repair.state:
            text += f"; the others need {self.repair.nodes}, which {self.repair.state}"
        return text

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        gang, rejection = self.left_out.gang, self.left_out.rejection
        larger = Remedy("AddNodes", "add nodes that fit its pods", is_clause=True)
        more = gang.nodes_needed - gang.nodes_allowed if gang else 0
        if self.growth:
            larger = Remedy("LargerGroup", self.growth.remedy, is_clause=True)
        elif more or (rejection and rejection.rule == LIMIT):
            nodes = pluralize(more, "more node") if more else "more nodes"
            text = f"allow {nodes} in group {self.left_out.closest}"
            larger = Remedy("LargerGroup", text, is_clause=True)
        remedies = [larger]
        if self.repair and self.repair.state:
            text = self.repair.remedy
            remedies.insert(0, Remedy(ChangeKind.RESTORE_NODE.value, text, is_clause=True))
        elif self.repair:
            return remedies  # Fewer pods would need the repair too.
        return (_fewer_pods(self.fitting), *remedies) if self.fitting > 0 else remedies


def _fewer_pods(count: int) -> Remedy:
    return _job_change("FewerPods", f"run at most {pluralize(count, 'pod')}")


def _job_change(kind: str, clause: str) -> Remedy:
    return Remedy(kind, clause, is_clause=True, changes_job=True)
