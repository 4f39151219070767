"""The causes that lie in pods that work only together, of which only some have a node."""

from collections.abc import Iterator, Sequence
from typing import ClassVar, Final

from springtide.apps.why.causes.base import Cause, Diagnosis, Remedy
from springtide.apps.why.report import Advice, PodWhy, Verdict
from springtide.apps.why.wording.advice import ADD_NODES, sentence
from springtide.apps.why.wording.demand import format_devices
from springtide.base.formatting import format_age, join_truncated, pluralize
from springtide.base.resource_names import CPU
from springtide.engine.explain.changes import ChangeKind
from springtide.model.outlook import Outlook
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.state.partial_groups import PartialGroup
from springtide.state.reporting.text import join_words

NAMED_MAX: Final = 3
_MORE_ROOM: Final = frozenset(
    {ChangeKind.RESTORE_NODE, ChangeKind.RAISE_MAX_SIZE, "LargerGroup", ChangeKind.RAISE_QUOTA}
)
_TOGETHER: Final = "each works only with all its pods"
_FEWER_GROUPS: Final = Remedy(
    "FewerPods", "Lower its replicas, so that each group gets all its pods."
)
_NODES: Final = Advice(kind=ADD_NODES, text="Add nodes that fit its pods.")
_GANGS: Final = Advice(
    kind="UseGangScheduling",
    text="Gang scheduling prevents this: a job then gets nodes for all its pods, or for none.",
)


class HalfStartedCause(Cause, frozen=True, kw_only=True):
    """The job's `own` groups are half started. Without regard to that, its cause is its `lack` of room."""

    verdict: Verdict = Verdict.NEVER
    outlook: Outlook = Outlook.BLOCKED
    own: Sequence[PartialGroup]
    lack: Cause
    dra: DraObjects
    is_prediction: ClassVar[bool] = True
    is_circular: ClassVar[bool] = True

    def explained_pod(self) -> PodWhy | None:
        return self.lack.explained_pod()

    def evidence(self, _job: Diagnosis) -> tuple[str, ...]:
        return ()

    def advice(self, job: Diagnosis) -> Iterator[Advice]:
        yield from super().advice(job)
        if not self.offer:
            yield next((item for item in self.lack.advice(job) if item.kind in _MORE_ROOM), _NODES)
        if self.own and not any(pod.gang_links for pod in self.own[0].waiting):
            yield _GANGS

    def or_shrink(self, fitting: Sequence[Pod], job: Diagnosis) -> str:
        """Return the end of a sentence with the size that fits, unless the job lacks only CPUs."""
        if self.own[0].name:
            return ", or lower its replicas"
        devices = format_devices(fitting, self.dra)
        lacks_devices = any(item.resource != CPU for item in job.wants)
        return f", or shrink this job to {devices}" if devices and lacks_devices else ""


class Deadlock(HalfStartedCause, frozen=True, kw_only=True):
    """The `blockers` hold its room until they get more. If it `is_mutual`, they wait for the job's.

    It has room without those `to_stop`, if that is known.
    """

    blockers: Sequence[PartialGroup]
    is_mutual: bool
    to_stop: Sequence[PartialGroup] = ()
    kind: ClassVar[str] = "Deadlock"

    def describe(self, job: Diagnosis) -> str:
        if self._is_within(job):
            groups = _names([self.own[0], *self.blockers], job.job)
            return f"is deadlocked: {groups} hold each other's room, and {_TOGETHER}"
        names = _names(self.blockers, job.job)
        if self.is_mutual:
            return f"is deadlocked with {names}: they hold each other's room, and {_TOGETHER}"
        if len({group.job for group in self.blockers}) > 1:
            return f"is blocked by {names}, which hold its room and cannot get all their own pods scheduled"
        return (
            f"is blocked by {names}, which holds its room and cannot get all its own pods scheduled"
        )

    def evidence(self, job: Diagnosis) -> tuple[str, ...]:
        group = (self.to_stop or self.blockers)[0]
        nodes = join_truncated(sorted({pod.node_name for pod in group.bound}))
        name, lacking = _names([group], job.job), pluralize(group.needed, "more pod")
        return (sentence(f"{name} is on {nodes}, and needs room for {lacking}"),)

    def remedies(self, job: Diagnosis) -> Sequence[Remedy]:
        if self._is_within(job):
            return (_FEWER_GROUPS,)
        text = (
            f"Stop {_names(self.to_stop, job.job)}" if self.to_stop else "Stop some of those jobs"
        )
        if self.own:
            text += self.or_shrink(self.own[0].bound, job)
        return (Remedy("StopJobs", f"{text}."),)

    def _is_within(self, job: Diagnosis) -> bool:
        return bool(self.own) and all(group.job == job.job for group in self.blockers)


class HalfStarted(HalfStartedCause, frozen=True, kw_only=True):
    """Even without other jobs, only the `fitting` pods of its first group have room."""

    fitting: Sequence[Pod]
    kind: ClassVar[str] = "HalfStarted"

    def describe(self, job: Diagnosis) -> str:
        group = self.own[0]
        subject = f"its group {group.name}" if group.name else "it"
        needed = len(group.bound) + group.needed
        nodes = "the present nodes" if self.offer else "the nodes"
        return (
            f"is half started, and cannot work: {subject} needs {needed} pods at once, "
            f"and {nodes} have room for {len(self.fitting)} even without other jobs"
        )

    def remedies(self, job: Diagnosis) -> Sequence[Remedy]:
        if self.own[0].name:
            return (_FEWER_GROUPS,)
        return (Remedy("FewerPods", f"Stop it{self.or_shrink(self.fitting, job)}."),)


def describe_idle_pods(groups: Sequence[PartialGroup], dra: DraObjects, now_s: float) -> str:
    """Return a sentence on what the groups of a job hold in vain, or '' if that is no device."""
    bound = [pod for group in groups for pod in group.bound]
    if not (devices := format_devices(bound, dra)):
        return ""
    since_s = max(group.since_s for group in groups)
    age = f" for {format_age(now_s - since_s)}" if 0 < since_s <= now_s - 60 else ""
    return f"This job has held {devices}{age}, and does no work there without its other pods."


def _names(groups: Sequence[PartialGroup], job: str) -> str:
    """Name the jobs of these groups, or the groups themselves if they are of this `job`."""
    own = sorted((group.name for group in groups if group.job == job), key=lambda n: (len(n), n))
    others = dict.fromkeys(group.job.replace("/", " ", 1) for group in groups if group.job != job)
    names = _abridged(list(others))
    if own:
        names.append(f"its {'groups' if own[1:] else 'group'} {join_words(_abridged(own))}")
    return join_words(names)


def _abridged(names: list[str]) -> list[str]:
    more = len(names) - NAMED_MAX
    return [*names[:NAMED_MAX], f"{more} more"] if more > 1 else names
