"""Follows jobs from one input to the next: what is worth a line, and whether the wait is over."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.apps.why.report import WhyReport
from springtide.apps.why.run import WhyRequest
from springtide.apps.why.wait.report import GOOD, HOPELESS, JobChange, JobState
from springtide.apps.why.wait.standing import (
    Standing,
    after_deletion,
    full_answer,
    look_at_cluster,
    look_at_own,
)
from springtide.apps.why.wait.targets import Target
from springtide.base.clock import Clock
from springtide.base.timestamps import format_timestamp
from springtide.wire.documents import DecodedInput

CONFIRM_S: Final = 5.0
"""A hopeless state must last this long. Watches of two kinds are not in step, and controllers
create what a job needs, such as a claim or a service account, only after the job."""
LASTING_S: Final = 1.5
"""A cause that passes sooner gets no line. The Job controller collects changes for a second."""
CAUSES_MAX: Final = 100
"""How many causes of one verdict are remembered for a job."""
_WORD: Final = re.compile(r"""[^\s,:;"'()]*[^\s,:;"'().]""")
_PREPARING: Final = re.compile(r"(no reason yet|ContainerCreating|PodInitializing)\.$")
"""A pod that has just been bound gives one of these after the other, and none says anything."""
_UNITS: Final = frozenset({"second", "minute", "hour", "day"})


class _Cause(NamedTuple):
    verdict: object
    gist: str
    seen_s: float
    change: JobChange


@dataclass
class _Job:
    """`standing` is the last one that shows the cause, and `own` the last from the job's namespace.

    `told` has the causes that were reported since the verdict last changed. The one that is `held`
    back is reported if it lasts.
    """

    standing: Standing
    own: Standing
    told: list[str] = field(default_factory=list)
    verdict: object = None
    held: _Cause | None = None
    suspected_s: float = inf
    is_gone: bool = False

    @property
    def is_over(self) -> bool:
        return self.is_gone or self.own.state is JobState.SUCCEEDED


class Follower:
    """Unless it `sees_cluster`, the jobs' own objects are all that there is to know.

    - `confirm_s` is how long a hopeless state must last.
    - `has_moved` says that a job that needs the cluster has got on since that was last evaluated.
    - `own_due_s` and `cluster_due_s` are when to look again if nothing changes.
    """

    def __init__(
        self, targets: Sequence[Target], request: WhyRequest, clock: Clock, *, sees_cluster: bool
    ) -> None:
        unknown = Standing(state=JobState.WAITING, answer="")
        self._jobs = {target: _Job(unknown, unknown) for target in targets}
        self._full_request = request
        self._request = replace(request, is_brief=True, advises=False)
        self._clock = clock
        self._sees_cluster = sees_cluster
        self.confirm_s = CONFIRM_S
        self.has_moved = False
        self.own_due_s = self.cluster_due_s = inf

    @property
    def standings(self) -> dict[Target, Standing]:
        return {target: job.standing for target, job in self._jobs.items()}

    @property
    def hopeless(self) -> list[Target]:
        """Return the jobs that end the wait with a failure."""
        standings = self.standings.items()
        return [key for key, item in standings if item.state in HOPELESS and not item.is_suspected]

    @property
    def waiting(self) -> list[Target]:
        return [target for target, job in self._jobs.items() if job.own.state not in GOOD]

    @property
    def needs_cluster(self) -> bool:
        return any(map(self._needs_cluster, self._jobs.values()))

    def confirms_at_s(self) -> float:
        """Return when another look would confirm a hopeless state."""
        return min(job.suspected_s for job in self._jobs.values()) + self.confirm_s

    def objects(self) -> set[tuple[str, str, str]]:
        """Return the kind, namespace and name of the jobs, of their bound pods and of their nodes."""
        keys = {(target.kind, target.namespace, target.name) for target in self._jobs}
        for pod in (pod for job in self._jobs.values() for pod in job.own.pods if pod.node_name):
            keys |= {("Pod", pod.namespace, pod.name), ("Node", "", pod.node_name)}
        return keys

    def see_own(self, decoded: DecodedInput) -> None:
        """Take the objects of the jobs' namespaces."""
        targets = [target for target, job in self._jobs.items() if not job.is_over]
        look = look_at_own(decoded, targets, self._request)
        self.own_due_s = look.due_s
        for target, standing in look.standings.items():
            job = self._jobs[target]
            has_moved, job.own = _gist(job.own) != _gist(standing), standing
            if self._needs_cluster(job):
                self.has_moved |= has_moved
            else:
                self._take(target, standing, decoded.read_at_s)

    def see_cluster(self, decoded: DecodedInput) -> None:
        """Take the whole cluster, at the moment of the last `see_own`."""
        targets = [target for target, job in self._jobs.items() if self._needs_cluster(job)]
        request = replace(self._request, now_s=decoded.read_at_s)
        look = look_at_cluster(decoded, targets, request, self._clock)
        self.cluster_due_s, self.has_moved = look.due_s, False
        for target, standing in look.standings.items():
            self._take(target, standing, decoded.read_at_s)

    def see_deleted(self, target: Target, last: DecodedInput) -> None:
        """Take the last version of a job's object. A successor of its name is another job."""
        job = self._jobs[target]
        if not job.is_over:
            job.own, job.is_gone = after_deletion(last, target), True
            self._take(target, job.own, last.read_at_s)

    def changes(self) -> list[JobChange]:
        """Return those that are worth a line by now, other than the ones that end the wait badly."""
        changes, now_s = [], self._clock.monotonic_s()
        for job in self._jobs.values():
            cause = job.held
            if cause is None:
                continue
            is_brief = now_s - cause.seen_s < LASTING_S and cause.change.state not in GOOD
            if is_brief and job.told:
                continue
            if cause.verdict != job.verdict or len(job.told) >= CAUSES_MAX:
                job.verdict, job.told = cause.verdict, []
            job.told.append(cause.gist)
            job.held = None
            changes.append(cause.change)
        return changes

    def forget_suspicions(self) -> None:
        """Start counting again, because the objects may be out of date."""
        for job in self._jobs.values():
            job.suspected_s = inf

    def end(self, decoded: DecodedInput) -> tuple[list[JobChange], WhyReport | None]:
        """Return the last change and the full answer for the hopeless jobs, or else the late ones."""
        hopeless, standings = self.hopeless, self.standings
        ending = {target: standings[target] for target in hopeless or self.waiting}
        present = {
            target: standing
            for target, standing in ending.items()
            if standing.state is not JobState.DELETED and not self._jobs[target].is_gone
        }
        report = full_answer(
            decoded, present, self._full_request, self._clock, sees_cluster=self._sees_cluster
        )
        verdicts = {item.job: item for item in report.jobs} if report else {}
        changes = []
        for target, standing in ending.items():
            change = _change(target, standing, decoded.read_at_s)
            if verdict := verdicts.get(target.label):
                change = replace(change, answer=verdict.answer, details=verdict)
            changes.append(change if hopeless else replace(change, state=JobState.TIMED_OUT))
        return changes, report

    def _needs_cluster(self, job: _Job) -> bool:
        return self._sees_cluster and job.own.needs_cluster

    def _take(self, target: Target, standing: Standing, now_s: float) -> None:
        job = self._jobs[target]
        job.standing = standing
        job.suspected_s = min(job.suspected_s, now_s) if standing.is_suspected else inf
        if now_s - job.suspected_s >= self.confirm_s:
            job.standing = replace(standing, is_suspected=False)
        verdict: object = standing.state
        if standing.state is JobState.WAITING and standing.details:
            verdict = standing.details.verdict
        gist = _gist(standing)
        # Pods take each step one after the other, and a failing pull alternates between two words.
        if standing.state in HOPELESS or (verdict == job.verdict and gist in job.told):
            job.held = None
        elif job.held is None or job.held[:2] != (verdict, gist):
            change = _change(target, standing, now_s)
            job.held = _Cause(verdict, gist, self._clock.monotonic_s(), change)


def _change(target: Target, standing: Standing, now_s: float) -> JobChange:
    return JobChange(
        time=format_timestamp(now_s),
        job=target.label,
        state=standing.state,
        answer=standing.answer,
        details=standing.details,
    )


def _gist(standing: Standing) -> str:
    """Return a cause without what changes while it lasts: counts, ages, and pods and nodes."""
    details = standing.details
    if standing.state in GOOD:
        return standing.state
    if details and details.cause and details.cause.obstacle and not details.overdue:
        return f"{details.cause.kind} {details.cause.obstacle.kind}"
    text = standing.answer
    if details and details.cause and details.pending and not standing.needs_cluster:
        text = details.cause.text
    if _PREPARING.search(text):
        return "preparing"
    names = {name for pod in standing.pods for name in (pod.name, pod.node_name)}
    words = (word.removesuffix("s") for word in _WORD.findall(text) if word not in names)
    return " ".join(word for word in words if word.isalpha() and word not in _UNITS)
