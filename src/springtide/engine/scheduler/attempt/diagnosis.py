"""An attempt that failed, for programs: every reason with its plugin, its nodes and the whole text."""

from typing import Final

import msgspec

from springtide.engine.scheduler.attempt.attempt import SchedulingAttempt
from springtide.engine.scheduler.attempt.post_filter import PostFilterResult
from springtide.model.rejection import Rejection

SAMPLES_MAX: Final = 3


class PluginStatus(msgspec.Struct, frozen=True, kw_only=True):
    """What one plugin said of all nodes at once."""

    plugin: str
    code: str
    reasons: tuple[str, ...]


class ReasonCount(msgspec.Struct, frozen=True, kw_only=True):
    """One reason of one plugin, on how many nodes, and a few of them by name."""

    plugin: str
    code: str
    reason: str
    count: int
    sample_nodes: tuple[str, ...]


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True):
    """Why a pod has no node. `prefilter` is set if no node was looked at."""

    pod: str
    total: int
    prefilter: PluginStatus | None
    histogram: tuple[ReasonCount, ...]
    postfilter: str
    text: str


def diagnose(made: SchedulingAttempt) -> Diagnosis:
    """Return the attempt as a program would read it."""
    rejection = made.prepared.rejection
    return Diagnosis(
        pod=made.pod.key,
        total=len(made.names),
        prefilter=None if rejection is None else _status(rejection),
        histogram=() if rejection is not None else _histogram(made),
        postfilter=_message(made.post_filter),
        text=made.text,
    )


def code_of(refusal: Rejection) -> str:
    """Return the status code of a refusal as kube-scheduler names it."""
    return "UnschedulableAndUnresolvable" if refusal.is_unresolvable else "Unschedulable"


def _status(refusal: Rejection) -> PluginStatus:
    return PluginStatus(plugin=refusal.rule, code=code_of(refusal), reasons=refusal.reasons)


def _histogram(made: SchedulingAttempt) -> tuple[ReasonCount, ...]:
    """Return the reasons in the order of the text; rows that give several count for each."""
    rows_of: dict[tuple[str, str, str], list[int]] = {}
    for refusal, rows in made.refusals():
        for reason in refusal.reasons:
            key = (refusal.rule, code_of(refusal), reason)
            rows_of.setdefault(key, []).extend(rows.tolist())
    found = [
        ReasonCount(
            plugin=plugin,
            code=code,
            reason=reason,
            count=len(rows),
            sample_nodes=tuple(made.names[row] for row in sorted(rows)[:SAMPLES_MAX]),
        )
        for (plugin, code, reason), rows in rows_of.items()
    ]
    return tuple(sorted(found, key=lambda each: f"{each.count} {each.reason}"))


def _message(after: PostFilterResult | None) -> str:
    return "" if after is None else after.message
