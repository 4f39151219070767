"""The causes of a job that its queue, or the quota of its namespace, holds back."""

from collections.abc import Iterator, Sequence
from math import ceil
from typing import ClassVar

import msgspec

from springtide.apps.why.causes.base import Cause, Diagnosis, Remedy, quoted_remedy
from springtide.apps.why.report import Advice, Verdict
from springtide.apps.why.wording.demand import format_quantity
from springtide.engine.explain.changes import ChangeKind
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.model.admission import Admission, AdmissionState
from springtide.model.device_requests import device_rank
from springtide.state.queues.admission import describe_admission
from springtide.state.reporting.text import join_words


class IdleHolder(msgspec.Struct, frozen=True, kw_only=True):
    """A `job` that holds quota, and the `reason` why it has no nodes."""

    job: str
    reason: str


class Queue(Cause, frozen=True, kw_only=True):
    """If it `lacks_room_then`, the jobs that must end free its quota, but no nodes for it."""

    admission: Admission
    idle: IdleHolder | None = None
    lacks_room_then: bool = False
    is_prediction: ClassVar[bool] = True
    kind: ClassVar[str] = "Queue"

    @property
    def queue_hold(self) -> Admission:
        return self.admission

    @property
    def key(self) -> str:
        lacking = sorted({item.resource for item in self.admission.shortfalls})
        return " ".join((self.kind, self.admission.state, *lacking))

    def describe(self, job: Diagnosis) -> str:
        idle = self.idle and f"; {self.idle.job} does not run, because {self.idle.reason}"
        can_never = "cannot" if job.may_pass else "can never"
        return describe_admission(self.admission, idle or "", can_never=can_never)

    def evidence(self, job: Diagnosis) -> tuple[str, ...]:
        if not self.lacks_room_then:
            return ()
        first = job.wants[0]
        room = format_quantity(first.resource, first.amount, "free")
        return (f"Even then, {'too few nodes have' if job.pending[1:] else 'no node has'} {room}.",)

    def reason(self, _job: Diagnosis) -> str:
        admission = self.admission
        if admission.state is not AdmissionState.WAITING or not admission.shortfalls:
            return admission.cause
        if self.idle:
            return (
                f"{self.idle.job} uses the quota of the queue {admission.queue}, but does not run"
            )
        first = min(admission.shortfalls, key=lambda item: device_rank(item.resource))
        missing = format_quantity(first.resource, first.missing, "more", rounding=ceil)
        text = f"the queue {admission.queue} lacks quota for {missing}"
        if admission.limit:
            text = f"it needs {missing} of {admission.limit}"
        return f"{text}; {len(first.holders)} jobs use it" if first.holders[1:] else text

    def counts_starting(self) -> bool:
        return self.verdict is not Verdict.NEVER

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        if self.idle:
            text = f"Correct or delete {self.idle.job}"
            if self.admission.system == "Kueue":
                text += "; Kueue's waitForPodsReady evicts such jobs"
            return quoted_remedy(f"{text}.")
        return quoted_remedy(self.admission.remedy)

    def advice(self, job: Diagnosis) -> Iterator[Advice]:
        # An incomplete result prints the queue's remedy itself.
        if not (job.doubt and self.verdict is Verdict.UNKNOWN):
            yield from super().advice(job)
        if self.admission.shortfalls and not (
            self.remedies(job) or (job.wait and job.wait.must_end)
        ):
            text = "Wait for its turn, or raise that limit."
            yield Advice(kind=ChangeKind.RAISE_QUOTA.value, text=text)


class NamespaceQuota(Cause, frozen=True, kw_only=True):
    """The API server would answer a pod with a `denial`, or HAMi's quota is the `obstacle`."""

    verdict: Verdict = Verdict.WAITS_FOR_QUOTA
    pod: str = ""
    denial: str = ""
    obstacle: UnschedulablePods | None = None
    holders: tuple[str, ...] = ()
    kind: ClassVar[str] = "NamespaceQuota"

    def describe(self, job: Diagnosis) -> str:
        return f"waits for the quota of its namespace: {self.reason(job)}"

    def reason(self, _job: Diagnosis) -> str:
        if self.obstacle is None:
            return f"its pod {self.pod} {self.denial}"
        return join_words(
            [
                f"a pod needs {item.requested} {item.resource}, and {item.used} of {item.limit} are used"
                for item in self.obstacle.shortages
            ]
        )

    def counts_starting(self) -> bool:
        return True

    def remedies(self, _job: Diagnosis) -> Sequence[Remedy]:
        denied = Remedy("NamespaceQuota", f"Its pod {self.pod} {self.denial}.")
        return (denied,) if self.denial else ()

    def advice(self, _job: Diagnosis) -> Iterator[Advice]:
        holders = " or ".join(self.holders) or "other pods"
        text = f"Wait for {holders} to end, or raise the quota of the namespace."
        yield Advice(kind=ChangeKind.RAISE_QUOTA.value, text=text)
