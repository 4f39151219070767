"""Adds time to the verdicts on one job: how long each must last, and which are worth a line."""

from math import inf
from typing import Final, NamedTuple

from springtide.apps.why.wait.look import Standing
from springtide.apps.why.wait.report import GOOD, JobChange, JobState
from springtide.apps.why.wait.targets import POD, Target
from springtide.base.formatting import format_age, pluralize
from springtide.base.timestamps import format_timestamp
from springtide.model.outlook import Outlook

CONFIRM_S: Final = 5.0
"""A hopeless verdict must last this long, because the watches of two kinds are not in step."""
UP_S: Final = 10.0
"""A pod without a probe is ready at once, even if a wrong argument or driver is about to end it."""
LASTING_S: Final = 1.5
"""A cause that passes sooner gets no line. The Job controller collects changes for a second."""
CAUSES_MAX: Final = 100
"""How many causes of one verdict are remembered for a job."""
_FINAL_STATES: Final = {
    Outlook.SUCCEEDED: JobState.SUCCEEDED,
    Outlook.RUNNING: JobState.RUNNING,
    Outlook.BLOCKED: JobState.NEVER,
    Outlook.NEVER: JobState.NEVER,
    Outlook.DELETED: JobState.DELETED,
    Outlook.FAILED: JobState.FAILED,
}


class _Line(NamedTuple):
    verdict: object
    key: str
    seen_s: float
    change: JobChange


class FollowedJob:
    """`standing` is the last one that shows the cause, and `own` the last from its namespace.

    The `state` is Waiting until the standing has lasted. No job is given up before `trusted_s`,
    nor sooner than `confirm_s` after the cause was first seen.
    """

    def __init__(self, target: Target, patience_s: float) -> None:
        self.standing = self.own = Standing(answer="")
        self.state = JobState.WAITING
        self.is_gone = False
        self.confirm_s, self.trusted_s = CONFIRM_S, 0.0
        self._target, self._patience_s = target, patience_s
        self._since_s = self._blocked_s = inf
        self._started_s = 0.0
        self._verdict: object = None
        self._told: list[str] = []
        self._held: _Line | None = None

    @property
    def is_over(self) -> bool:
        return self.is_gone or self.state is JobState.SUCCEEDED

    @property
    def final_s(self) -> float:
        """Return when the standing will have lasted long enough to end the wait."""
        outlook = self.standing.outlook
        if outlook is Outlook.WAITING:
            return inf
        if self.is_gone or outlook in {Outlook.SUCCEEDED, Outlook.FAILED}:
            return 0
        # A node's clock may be ahead.
        settled_s = min(self._started_s, self._since_s) + UP_S
        if outlook is Outlook.RUNNING:
            return settled_s
        confirmed_s = max(settled_s, max(self._since_s, self.trusted_s) + self.confirm_s)
        if outlook is Outlook.BLOCKED:
            return max(confirmed_s, self._blocked_s + self._patience_s)
        return confirmed_s

    def take(self, standing: Standing, now_s: float, *, started_s: float = 0) -> None:
        """`started_s` is when the last of its pods without a probe came up, or it was edited."""
        before, self.standing = self.standing, standing
        if standing.outlook is not before.outlook or started_s != self._started_s:
            self._since_s, self._started_s = now_s, started_s
        if before.pods and _has_nodes(standing) != _has_nodes(before):
            self._blocked_s = inf  # What it lacks now is something else.
        if standing.outlook is Outlook.BLOCKED:
            self._blocked_s = min(self._blocked_s, now_s)
        elif standing.key != before.key:
            # Another try at the same thing, such as a pull, does not renew the patience.
            self._blocked_s = inf
        self.state = _FINAL_STATES[standing.outlook] if now_s >= self.final_s else JobState.WAITING
        self._hold_line(now_s)

    def change(self, now_s: float) -> JobChange:
        return JobChange(
            time=format_timestamp(now_s),
            job=self._target.label,
            state=self.state,
            answer=self._answer(),
            details=self.standing.details,
        )

    def next_line(self, now_s: float) -> JobChange | None:
        """Return the change that is worth a line by now, unless it ends the wait badly."""
        line = self._held
        if line is None:
            return None
        if self._told and self.state not in GOOD and now_s - line.seen_s < LASTING_S:
            return None
        if line.verdict != self._verdict or len(self._told) >= CAUSES_MAX:
            self._verdict, self._told = line.verdict, []
        if self.standing.outlook is Outlook.RUNNING:
            # If the start does not last, it must not stay the last word.
            self._told = []
        self._told.append(line.key)
        self._held = None
        return line.change

    def _hold_line(self, now_s: float) -> None:
        standing = self.standing
        verdict: object = self.state
        if self.state is JobState.WAITING and standing.details:
            verdict = standing.details.verdict
        key = f"{standing.outlook} {standing.key}"
        is_ending = (
            self.state is JobState.NEVER or standing.outlook.severity >= Outlook.NEVER.severity
        )
        # Pods take each step one after the other, so a cause may come back several times.
        if is_ending or (verdict == self._verdict and key in self._told):
            self._held = None
        elif self._held is None or self._held[:2] != (verdict, key):
            self._held = _Line(verdict, key, now_s, self.change(now_s))

    def _answer(self) -> str:
        outlook, answer = self.standing.outlook, self.standing.answer
        pods = [pod for pod in self.standing.pods if pod.node_name]
        if self.state is JobState.RUNNING:
            size = " and ".join(filter(None, (pluralize(len(pods), "pod"), self.standing.devices)))
            return "It runs." if self._target.kind == POD else f"It runs, with {size}."
        if outlook is Outlook.RUNNING:
            return f"It has started, and counts as running once that has lasted {format_age(UP_S)}."
        if outlook is Outlook.BLOCKED and self.state is JobState.WAITING:
            return f"{answer} The wait ends if that lasts {format_age(self._patience_s)}."
        return answer


def _has_nodes(standing: Standing) -> bool:
    return all(pod.node_name for pod in standing.pods)
