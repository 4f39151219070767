"""The causes of a job that has its nodes, or gets them without waiting for other jobs."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

import msgspec
from msgspec.structs import replace

from springtide.apps.why.causes.base import (
    Cause,
    Diagnosis,
    NextAction,
    NodeOffer,
    Remedy,
    quoted_remedy,
)
from springtide.apps.why.report import Verdict
from springtide.base.formatting import pluralize
from springtide.model.outlook import Outlook
from springtide.model.problem import InputProblem
from springtide.model.timeline import Fact
from springtide.state.reporting.upcoming import describe_awaited
from springtide.state.timeline.steps import PodPrediction


class Scheduled(Cause, frozen=True, kw_only=True):
    """The job has no unscheduled pod."""

    verdict: Verdict = Verdict.SCHEDULED
    pod: str = ""
    """The name of a pod that does not run, with its `status` and the `remedy` for that."""
    status: str = ""
    remedy: str = ""
    empty_roles: tuple[str, ...] = ()
    """Its groups of pods that have no replicas."""
    progress: str = ""
    """What follows "It" for a job that works on an earlier phase than its last."""
    kind: ClassVar[str] = "Scheduled"
    next_action: ClassVar[NextAction] = NextAction.START

    def describe(self, job: Diagnosis) -> str:
        if self.progress:
            return self.progress
        if self.pod:
            return f"has been scheduled, but its pod {self.pod} {self.status}"
        if job.size:
            empty = (f"; its group {name} has 0 replicas" for name in self.empty_roles[:1])
            return f"has been scheduled, with {pluralize(job.size, 'pod')}{''.join(empty)}"
        return "has no pod to start"

    def describe_later(self, _job: Diagnosis) -> str:
        return f"That is its pod {self.pod}." if self.pod else ""

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy(self.remedy)

    def describe_capacity(self, _job: Diagnosis) -> str:
        return "has no pod left to find room for"


class LeftOver(msgspec.Struct, frozen=True, kw_only=True):
    """The `devices` that a job still holds after its end. If they stay so, there is a `remedy`."""

    devices: str = ""
    remedy: str = ""

    def describe(self) -> str:
        """Return what follows a clause on the job's end."""
        return f". It still occupies {self.devices}" if self.devices else ""


class Finished(Cause, frozen=True, kw_only=True):
    """The job has ended without a failure. `how` follows "has"."""

    verdict: Verdict = Verdict.SCHEDULED
    outlook: Outlook = Outlook.SUCCEEDED
    how: str
    left_over: LeftOver = LeftOver()
    kind: ClassVar[str] = "Finished"
    next_action: ClassVar[NextAction] = NextAction.NONE

    def describe(self, _job: Diagnosis) -> str:
        return f"has {self.how}{self.left_over.describe()}"

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy(self.left_over.remedy)


class OwnPods(Cause, frozen=True, kw_only=True):
    """The job waits for one of its own pods, or for its controller's next move."""

    verdict: Verdict = Verdict.WAITS_FOR_PODS
    text: str
    remedy: str = ""
    kind: ClassVar[str] = "OwnPods"
    takes_news: ClassVar[bool] = False

    def beside(self, offer: NodeOffer | None) -> OwnPods:
        """Return the cause of a job that would also start on new nodes, if there is such an `offer`."""
        if offer is None:
            return self
        return replace(
            self,
            verdict=Verdict.AFTER_SCALE_UP,
            remedy=self.remedy or "Wait for that pod.",
            offer=replace(offer, without=self.verdict),
        )

    def describe(self, _job: Diagnosis) -> str:
        return self.text

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        return quoted_remedy(self.remedy)


class HasRoom(Cause, frozen=True, kw_only=True):
    verdict: Verdict = Verdict.STARTS_NOW
    kind: ClassVar[str] = "HasRoom"

    def describe(self, job: Diagnosis) -> str:
        queue = job.admitting_queue
        return f"starts now, admitted by {queue}{job.with_flavors}" if queue else "starts now"

    def describe_later(self, job: Diagnosis) -> str:
        return "" if job.warning else "There is room for it."

    def pod_prediction(self, _planned: PodPrediction) -> PodPrediction:
        return PodPrediction(fits=True)

    def describe_doubted(self, job: Diagnosis, _doubt: InputProblem) -> str:
        if job.warning:
            return f"may not start: {job.doubt_clause}"
        return f"has room now, but may not start: {job.doubt_clause}"

    def describe_capacity(self, job: Diagnosis) -> str:
        return f"has room for its {pluralize(len(job.pending), 'pod')}"


class NodesStarting(Cause, frozen=True, kw_only=True):
    """The nodes that it needs are on their way: `awaited` by group, with '' for one without a name."""

    verdict: Verdict = Verdict.AFTER_SCALE_UP
    awaited: Mapping[str, Sequence[str]]
    kind: ClassVar[str] = "NodesStarting"

    @property
    def knows_scale_up(self) -> bool:
        return True

    def describe(self, _job: Diagnosis) -> str:
        return f"waits for {describe_awaited(self.awaited)}"

    def counts_starting(self) -> bool:
        return True


class NodeRequested(Cause, frozen=True, kw_only=True):
    """An autoscaler has made a `request` to a group whose nodes the input does not describe."""

    verdict: Verdict = Verdict.AFTER_SCALE_UP
    request: Fact
    unproven: bool = False
    """Pods that it creates later need more than those for which the nodes were requested."""
    kind: ClassVar[str] = "NodeRequested"
    takes_news: ClassVar[bool] = False

    def describe(self, job: Diagnosis) -> str:
        nodes = "new nodes" if job.has_several_waiting else "a new node"
        text = f"waits for {nodes}: {self.reason(job)}"
        if self.unproven:
            text += ". Nothing shows yet whether its later pods, which need more devices, fit them"
        return text

    def reason(self, _job: Diagnosis) -> str:
        return f"{self.request.actor} reports {self.request.word}"

    def pod_prediction(self, planned: PodPrediction) -> PodPrediction:
        return planned if planned.fits else PodPrediction(group="", is_upcoming=True)


class Preemption(Cause, frozen=True, kw_only=True):
    """Its `victims` free all the room that it needs."""

    verdict: Verdict = Verdict.AFTER_PREEMPTION
    is_prediction: ClassVar[bool] = True
    kind: ClassVar[str] = "Preemption"
    awaits_leaving_pods: ClassVar[bool] = True

    def describe(self, _job: Diagnosis) -> str:
        assert self.victims is not None
        return self.victims.describe_start()

    def pod_prediction(self, _planned: PodPrediction) -> PodPrediction:
        # The plan does not preempt.
        return PodPrediction()

    def counts_starting(self) -> bool:
        return True
