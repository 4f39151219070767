"""The causes that lie in a workload itself: in its manifest, its status or its controller."""

from collections.abc import Container, Iterator, Sequence
from typing import ClassVar, Final

from springtide.apps.why.causes.base import Cause, Diagnosis, NextAction, Remedy, quoted_remedy
from springtide.apps.why.causes.starting import LeftOver
from springtide.apps.why.report import Advice, PodWhy, Verdict
from springtide.base.formatting import pluralize
from springtide.model.outlook import Outlook
from springtide.model.problem import InputProblem
from springtide.model.timeline import quote
from springtide.state.checks.gap import Gap
from springtide.state.timeline.containers import Failure
from springtide.wire.k8s.admission_input import NOT_STARTED
from springtide.wire.k8s.controllers.table import TABLE

_STRATEGIES: Final = {
    "Deployment": "Raise maxUnavailable in its strategy; at 100%, all old pods go first.",
    "StatefulSet": "Delete its old pods once the update is applied.",
    **{row.kind: row.rollout_remedy for row in TABLE},
}
_ROLLOUT_PROBLEMS: Final = {row.kind: row.rollout_problem for row in TABLE}


class Rejected(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.NEVER
    outlook: Outlook = Outlook.NEVER
    rejection: str
    kind: ClassVar[str] = "Rejected"
    next_action: ClassVar[NextAction] = NextAction.NONE

    def describe(self, _job: Diagnosis) -> str:
        is_stored = self.rejection.startswith(NOT_STARTED)
        return self.rejection if is_stored else f"cannot be applied: {self.rejection}"


class Paused(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.NEVER
    outlook: Outlook = Outlook.NEVER
    kind: ClassVar[str] = "Paused"

    def describe(self, _job: Diagnosis) -> str:
        return "starts no new pod: it is paused, and applying the manifest does not resume it"

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return (Remedy("Resume", "Set `paused: false`, or run `kubectl rollout resume`."),)


class UncountedPods(Cause, frozen=True, kw_only=True):
    """There is room for the pods that are known, which says nothing about the job."""

    verdict: Verdict = Verdict.UNKNOWN
    problem: InputProblem
    kind: ClassVar[str] = "UncountedPods"

    def describe(self, _job: Diagnosis) -> str:
        return f"gets no verdict: {self.problem.finding}"


class NotEvaluated(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.UNKNOWN
    kind: ClassVar[str] = "NotEvaluated"
    next_action: ClassVar[NextAction] = NextAction.CREATE

    def describe(self, _job: Diagnosis) -> str:
        return "gets no verdict, because no pod of it could be evaluated"

    def describe_doubted(self, job: Diagnosis, doubt: InputProblem) -> str:
        details = (doubt.field, doubt.finding) if doubt.object == job.job else ()
        return ": ".join(filter(None, (self.describe(job), *details)))

    def describe_later(self, _job: Diagnosis) -> str:
        return ""


class Failed(Cause, frozen=True, kw_only=True):
    """`state` and `message` are its controller's, if it has one."""

    verdict: Verdict = Verdict.NEVER
    outlook: Outlook = Outlook.FAILED
    state: str = ""
    message: str = ""
    container: Failure | None = None
    left_over: LeftOver = LeftOver()
    kind: ClassVar[str] = "Failed"
    next_action: ClassVar[NextAction] = NextAction.NONE

    def describe(self, _job: Diagnosis) -> str:
        text = f"has failed, and starts no more pods: {quote(self.state, self.message)}"
        if not self.state:
            text = f"has failed: {self.container.text}" if self.container else "has failed"
        elif self.container:
            text = f"has failed: {self.container.text}. It starts no more pods ({self.state})"
        return text + self.left_over.describe()

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        repair = quoted_remedy(self.container.remedy if self.container else "")
        return (*repair, *quoted_remedy(self.left_over.remedy))


class Suspended(Cause, frozen=True, kw_only=True):
    """A stored job that no queue will resume. `resumed` is the cause if its owner does."""

    resumed: Cause
    kind: ClassVar[str] = "Suspended"

    def describe(self, job: Diagnosis) -> str:
        text = "is suspended, and no queue will resume it"
        if not job.pending:
            return text
        resumed = self.resumed
        later = resumed.describe_doubted(job, job.doubt) if job.doubt else resumed.describe(job)
        return f"{text}. If resumed, it {later}"

    def describe_later(self, _job: Diagnosis) -> str:
        return "It is also suspended."

    def explained_pod(self) -> PodWhy | None:
        return self.resumed.explained_pod()

    def evidence(self, job: Diagnosis) -> tuple[str, ...]:
        return self.resumed.evidence(job)

    def remedies(self, job: Diagnosis) -> Sequence[Remedy]:
        return self.resumed.remedies(job)

    def advice(self, job: Diagnosis) -> Iterator[Advice]:
        return self.resumed.advice(job)


class LaterStep(Cause, frozen=True, kw_only=True):
    """The job runs, but the `step` of this `role` would not start."""

    role: str
    step: Diagnosis
    kind: ClassVar[str] = "LaterStep"

    def describe(self, _job: Diagnosis) -> str:
        return f"has begun, but its later phase {self.role} {self.step.cause.describe(self.step)}"

    def explained_pod(self) -> PodWhy | None:
        return self.step.cause.explained_pod()

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return self.step.cause.remedies(self.step)

    def advice(self, _job: Diagnosis) -> Iterator[Advice]:
        return self.step.cause.advice(self.step)


class ManagedElsewhere(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.UNKNOWN
    manager: str
    kind: ClassVar[str] = "ManagedElsewhere"
    next_action: ClassVar[NextAction] = NextAction.NONE

    def describe(self, _job: Diagnosis) -> str:
        return f"is left to {self.manager} by its field managedBy, and needs no room here"

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy("Check that controller, or the cluster in which it runs the job.")


class PodNotEvaluated(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.UNKNOWN
    pod: str
    obstacle: str
    kind: ClassVar[str] = "PodNotEvaluated"

    def describe(self, _job: Diagnosis) -> str:
        return f"cannot be evaluated: its pod {self.pod} {self.obstacle}"

    def describe_later(self, _job: Diagnosis) -> str:
        return ""


class PodBlocked(Cause, frozen=True, kw_only=True):
    """A pod would not start on any node that it gets."""

    obstacle: str
    remedy: str
    kind: ClassVar[str] = "PodBlocked"

    @classmethod
    def by(cls, gap: Gap) -> PodBlocked:
        verdict = Verdict.WAITS_FOR_NODES if gap.passes else Verdict.NEVER
        outlook = Outlook.WAITING if gap.passes else Outlook.BLOCKED
        return cls(
            verdict=verdict,
            outlook=outlook,
            obstacle=gap.message.removesuffix("."),
            remedy=gap.remedy,
        )

    def describe(self, job: Diagnosis) -> str:
        if self.verdict is Verdict.NEVER:
            return f"{job.can_never} start: {self.obstacle}"
        return f"waits for a volume: {self.obstacle}"

    def rollout_obstacle(self, _stored_pods: Container[str]) -> str:
        return self.obstacle

    def reason(self, _job: Diagnosis) -> str:
        return self.obstacle

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy(self.remedy)


class Rollout(Cause, frozen=True, kw_only=True):
    """A new pod needs the room of the `old_pods`, or meets an `obstacle` while they run."""

    old_pods: int
    obstacle: str
    workload_kind: str
    is_prediction: ClassVar[bool] = True
    kind: ClassVar[str] = "Rollout"
    is_circular: ClassVar[bool] = True
    is_rollout: ClassVar[bool] = True
    awaits_own_pods: ClassVar[bool] = True

    def describe(self, _job: Diagnosis) -> str:
        if self.obstacle:
            return (
                "cannot finish its rollout: a new pod must start before an old one is deleted, "
                f"but {self.obstacle}"
            )
        room = "quota" if self.verdict is Verdict.WAITS_FOR_QUOTA else "room"
        if problem := _ROLLOUT_PROBLEMS.get(self.workload_kind):
            return problem.format(room=room)
        return (
            f"cannot finish its rollout: a new pod needs the {room} of its "
            f"{pluralize(self.old_pods, 'old pod')}, and must start before one is deleted"
        )

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        text = _STRATEGIES.get(self.workload_kind)
        return (Remedy("Strategy", text),) if text else ()


class Deleted(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.NEVER
    outlook: Outlook = Outlook.DELETED
    kind: ClassVar[str] = "Deleted"
    next_action: ClassVar[NextAction] = NextAction.NONE
    is_deletion: ClassVar[bool] = True

    def describe(self, _job: Diagnosis) -> str:
        return "is being deleted"


class RequestEnded(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.NEVER
    outlook: Outlook = Outlook.NEVER
    kind: ClassVar[str] = "RequestEnded"

    def describe(self, _job: Diagnosis) -> str:
        return "has ended, and reserves no capacity"

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return (Remedy("NewRequest", "Create a new request."),)


class BufferNotReady(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.NEVER
    outlook: Outlook = Outlook.NEVER
    kind: ClassVar[str] = "BufferNotReady"

    def describe(self, _job: Diagnosis) -> str:
        return "reserves no capacity"
