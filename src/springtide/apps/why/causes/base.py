"""What all causes have in common, and the job that they are about."""

from abc import abstractmethod
from collections.abc import Container, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import ClassVar, Final

import msgspec

from springtide.apps.plan.report import ReusedNode
from springtide.apps.why.causes.reported_warnings import ReportedWarning
from springtide.apps.why.report import (
    WAITING,
    Advice,
    PodDemand,
    PodWhy,
    Verdict,
    Victim,
    WastedDevices,
)
from springtide.apps.why.wording.advice import sentence
from springtide.base.formatting import format_age, pluralize
from springtide.model.admission import Admission, AdmissionState, Race, Wait
from springtide.model.capacity_request import CapacityBuffer, Condition, ProvisioningRequest
from springtide.model.outlook import Outlook, worst
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.step import Delay, Stall
from springtide.state.reporting.text import join_words
from springtide.state.timeline.steps import PodPrediction

VICTIMS_NAMED_MAX: Final = 3


class Remedy(msgspec.Struct, frozen=True):
    """A way to start a job. One that `is_clause` follows "Smallest change:"; others are sentences.

    One that `changes_job` is offered last.
    """

    kind: str
    text: str
    is_clause: bool = False
    changes_job: bool = False


def quoted_remedy(text: str) -> tuple[Remedy, ...]:
    """Pass on the sentence of a queue or of a pod's explanation, if there is one."""
    return (Remedy("Advice", text),) if text else ()


class Victims(msgspec.Struct, frozen=True, kw_only=True):
    """The `jobs` that are preempted `by` Kueue or a scheduler, and the `race` for what they free.

    They `are_leaving` already, or are evicted once the job has waited for `delay_s`.
    """

    by: str
    jobs: tuple[Victim, ...]
    race: Race | None = None
    are_leaving: bool = False
    delay_s: float = 0

    def describe(self) -> str:
        return f"{self.by} preempts {self._names()}"

    def describe_start(self) -> str:
        """Return what follows "It" for a job that needs nothing else."""
        if self.are_leaving:
            return f"starts once the evicted pods of {self._names()} have left"
        if self.delay_s:
            delay = format_age(self.delay_s)
            return f"starts after {self.describe()}, once it has waited {delay} (eviction-delay)"
        return f"starts after {self.describe()}"

    def _names(self) -> str:
        names = []
        for victim in self.jobs[:VICTIMS_NAMED_MAX]:
            losses = [pluralize(victim.pods, "pod")]
            if victim.devices:
                losses.append(pluralize(victim.devices, "device"))
            if victim.may_end:
                losses.append("may end for good")
            names.append(f"{victim.job.replace('/', ' ', 1)} ({', '.join(losses)})")
        if others := len(self.jobs) - len(names):
            names.append(f"{others} more")
        return join_words(names)


class Repair(msgspec.Struct, frozen=True, kw_only=True):
    """With some broken `nodes`, `fitting` pods would fit.

    If that is all of them, `state` is a clause on these nodes, and `remedy` mends them.
    """

    nodes: str
    fitting: int
    state: str = ""
    remedy: str = ""


class NodeOffer(msgspec.Struct, frozen=True, kw_only=True):
    """The `added` nodes, by group, would start a job, but no autoscaler is known to add them.

    The job has the verdict `without` them. `price` is a clause that follows a comma, or ''.
    If the offer `is_refused`, there is an autoscaler, which has said that it adds no node.
    """

    added: Mapping[str, int]
    without: Verdict = Verdict.WAITS_FOR_NODES
    price: str = ""
    is_refused: bool = False


class NextAction(Enum):
    """What has to happen next, and so which steps of the timeline can speak against a cause."""

    NONE = auto()
    """The job is over, or is never created here."""
    CREATE = auto()
    """An operator whose pods are unknown has to create them."""
    SCHEDULE = auto()
    START = auto()
    """All pods have their nodes."""


class Cause(msgspec.Struct, frozen=True, kw_only=True):
    """Why a job starts, waits or never starts. Whatever decides, the job may also have `victims`.

    A cause that costs nothing to remove is named although new nodes would help, if nobody is known
    to add them. It then has the `offer` of those nodes.

    Callers ask a cause for its properties, never for its class.
    """

    verdict: Verdict
    outlook: Outlook = Outlook.WAITING
    victims: Victims | None = None
    offer: NodeOffer | None = None
    kind: ClassVar[str]
    """Its name in the report, which is public API."""
    next_action: ClassVar[NextAction] = NextAction.SCHEDULE
    is_prediction: ClassVar[bool] = False
    """It is worded as certain, and has no wording of its own for a doubt."""
    is_circular: ClassVar[bool] = False
    """The pods that hold its room wait in turn, which no explanation of a single pod shows."""
    is_deletion: ClassVar[bool] = False
    is_denial: ClassVar[bool] = False
    """The API server refuses one of the job's pods."""
    is_rollout: ClassVar[bool] = False
    """It already says that a rollout does not finish."""
    is_scale_up: ClassVar[bool] = False
    """Nodes are still to be requested. Its sentence does not say that a queue admits the job."""
    needs_other_pool: ClassVar[bool] = False
    """It would be wrong if there were a pool that the input does not show."""
    moves_may_help: ClassVar[bool] = False
    awaits_leaving_pods: ClassVar[bool] = False
    """A pod that is slow to stop may hold the room that the job gets next."""
    awaits_own_pods: ClassVar[bool] = False
    """The room that it lacks may be that of the job's own pods."""
    takes_news: ClassVar[bool] = True
    """The events on the job's pods may add to it."""

    @property
    def key(self) -> str:
        """Return what stays the same while the cause does, whatever its counts, ages and names."""
        alone = self.explained_pod()
        return f"{self.kind} {alone.obstacle.kind}" if alone and alone.obstacle else self.kind

    @property
    def waits_in_line(self) -> bool:
        """Return whether the job's place in its queue tells when it starts."""
        return self.verdict in WAITING and not self.is_rollout

    @property
    def is_left_waiting(self) -> bool:
        """Return whether nothing is under way that gives the job what it lacks."""
        return self.verdict in {*WAITING, Verdict.NEVER} or self.unaided_nodes is not None

    @property
    def unplaced_pods(self) -> int:
        """Return how many of its pods would have no room even if nothing else ran."""
        return 0

    @property
    def needed_repair(self) -> Repair | None:
        """Return the repair of nodes with which the job would have room."""
        return None

    @property
    def lacks_own_room(self) -> bool:
        """Return whether only the job's own pods are in each other's way."""
        return False

    @property
    def queue_hold(self) -> Admission | None:
        """Return the queue's decision, if that is the cause."""
        return None

    @property
    def added_nodes(self) -> Mapping[str, int]:
        return self.offer.added if self.offer else {}

    @property
    def unaided_nodes(self) -> NodeOffer | None:
        """Return the new nodes that would start the job, if nobody is known to add them."""
        return self.offer

    @property
    def knows_scale_up(self) -> bool:
        """Return whether it says what an autoscaler's event would."""
        alone = self.explained_pod()
        return bool(alone and alone.obstacle and alone.obstacle.limit)

    def pod_prediction(self, planned: PodPrediction, /) -> PodPrediction:
        """Return what happens next to a pod, given what the plan expects for it."""
        return planned

    def rollout_obstacle(self, _stored_pods: Container[str], /) -> str:
        """Return what stops a new pod while the old ones run, or '' if it lacks their room."""
        return ""

    @abstractmethod
    def describe(self, job: Diagnosis, /) -> str:
        """Return the verdict with its cause, as what follows "It"."""

    def describe_doubted(self, job: Diagnosis, _doubt: InputProblem, /) -> str:
        """Like `describe`, but it must read neither as yes nor as never."""
        is_certain = self.is_prediction and self.verdict is not Verdict.UNKNOWN
        return f"apparently {self.describe(job)}" if is_certain else self.describe(job)

    def describe_later(self, job: Diagnosis, /) -> str:
        """Return the sentence that follows an overdue step."""
        return f"After that, it {self.describe(job)}."

    def describe_capacity(self, _job: Diagnosis, /) -> str:
        """Like `describe`, for a request or a buffer, which starts no pod; or '' for the same words."""
        return ""

    def reason(self, _job: Diagnosis, /) -> str:
        """Return the cause without the verdict, or '' if the two are worded as one."""
        return ""

    def counts_starting(self) -> bool:
        """Return whether the answer should add how many of the pods start now."""
        return False

    def explained_pod(self) -> PodWhy | None:
        """Return the explanation of the pod that decides, on its own."""
        return None

    def evidence(self, _job: Diagnosis, /) -> tuple[str, ...]:
        alone = self.explained_pod()
        return alone.obstacle.evidence if alone and alone.obstacle else ()

    def remedies(self, _job: Diagnosis, /) -> Sequence[Remedy]:
        return ()

    def advice(self, job: Diagnosis, /) -> Iterator[Advice]:
        """Yield what would help, in the order to try it."""
        for remedy in sorted(self.remedies(job), key=lambda remedy: remedy.changes_job):
            yield Advice(kind=remedy.kind, text=sentence(remedy.text))


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True):
    """A job and its cause.

    - Its queue leaves it `size` pods, and drops `surplus` more. Of the `pending` ones, `starting`
      start now.
    - `capacity_object` is the request or buffer that the job is, and `status` its condition to quote.
    - `doubt` is the first problem that makes the result incomplete.
    - `stall` is the step that is overdue. It comes before the cause, which is a prediction.
    - `delay` is the step that is open although nobody is late, if the answer tells of it.
    - A job that `is_recent` has waited for less time than what it lacks may need to arrive.
    - `pod` is the key of the bound pod that it waits for, and `failure` says what does not work.
    - `news` has the sentences on events that add to the answer.
    - `warning` is the newest one, for a job that is in doubt or has no verdict.
    - `eviction` is a sentence on who took its place.
    - `share` is a sentence on how often the plan held, if one of its pods was left pending.
    - `wait` is its place in Kueue's queue, and `reused` are the nodes that moves would give it.
    - `replica_moves` words the moves that the gang scheduler could make for it instead.
    - `idle_pods` is a sentence on its scheduled pods, if they cannot work without the pending ones.
    - `wasted` are the devices that do no work, and on which it would start.
    """

    job: str
    cause: Cause
    size: int
    surplus: int
    pending: tuple[Pod, ...]
    starting: int
    admissions: tuple[Admission, ...]
    doubt: InputProblem | None
    capacity_object: ProvisioningRequest | CapacityBuffer | None = None
    status: Condition | None = None
    wants: tuple[PodDemand, ...] = ()
    stall: Stall | None = None
    delay: Delay | None = None
    is_recent: bool = False
    pod: str = ""
    failure: str = ""
    news: str = ""
    warning: ReportedWarning | None = None
    eviction: str = ""
    share: str = ""
    wait: Wait | None = None
    reused: tuple[ReusedNode, ...] = ()
    replica_moves: str = ""
    wasted: WastedDevices | None = None
    idle_pods: str = ""

    @property
    def flavors(self) -> tuple[str, ...]:
        return tuple(sorted({name for item in self.admissions for name in item.flavors}))

    @property
    def with_flavors(self) -> str:
        return f" with flavor {join_words(self.flavors)}" if self.flavors else ""

    @property
    def admitting_queue(self) -> str:
        first = next(iter(self.admissions), None)
        if first is None or first.state is not AdmissionState.ADMITTED:
            return ""
        return f"{first.system}'s queue {first.queue}"

    @property
    def has_several_waiting(self) -> bool:
        return len(self.pending) - self.starting > 1

    @property
    def doubt_clause(self) -> str:
        """Return the doubt. A field of another object would read as the job's own."""
        doubt = self.doubt
        assert doubt is not None
        if doubt.field and doubt.object not in {"", self.job}:
            return f"{doubt.object.replace('/', ' ', 1)} is not fully evaluated"
        return doubt.finding

    @property
    def outlook(self) -> Outlook:
        """What is in doubt is neither a success nor hopeless. A job's end is never in doubt."""
        outlook = self.cause.outlook
        if self.doubt and outlook in {Outlook.RUNNING, Outlook.BLOCKED, Outlook.NEVER}:
            outlook = Outlook.WAITING
        if self.failure or self.stall:
            outlook = worst(outlook, Outlook.WAITING)
        return worst(outlook, self.delay.outlook) if self.delay else outlook

    @property
    def key(self) -> str:
        step = self.stall or self.delay
        parts = self.cause.key, step.key if step else "", "Failing" if self.failure else ""
        return " ".join(filter(None, parts))

    @property
    def may_pass(self) -> bool:
        """Return whether it is too early to say that a submitted job never starts."""
        if self.cause.verdict is Verdict.UNKNOWN:
            return True
        if self.cause.outlook is Outlook.WAITING:
            return any(pod.created for pod in self.pending)
        return self.cause.outlook is Outlook.BLOCKED and self.is_recent

    @property
    def can_never(self) -> str:
        if self.may_pass:
            return "may not" if self.doubt else "cannot"
        return "may never" if self.doubt else "can never"
