"""A machine-readable diagnosis of a failed scheduling attempt."""

from typing import Final

import msgspec

from springtide.engine.scheduler.post_filter import PostFilterResult
from springtide.model.rejection import Rejection
from tools.replay.attempt import SchedulingAttempt

SAMPLES_MAX: Final = 3


class PluginStatus(msgspec.Struct, frozen=True, kw_only=True):
    """A plugin status that applies to all nodes."""

    plugin: str
    code: str
    reasons: tuple[str, ...]


class ReasonCount(msgspec.Struct, frozen=True, kw_only=True):
    """The number of nodes rejected for one reason, with sample node names."""

    plugin: str
    code: str
    reason: str
    count: int
    sample_nodes: tuple[str, ...]


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True):
    """Why a pod is unschedulable. `prefilter` is set if no node was evaluated."""

    pod: str
    total: int
    prefilter: PluginStatus | None
    histogram: tuple[ReasonCount, ...]
    postfilter: str
    text: str


def diagnose(made: SchedulingAttempt) -> Diagnosis:
    rejection = made.prepared.rejection
    return Diagnosis(
        pod=made.pod.key,
        total=len(made.names),
        prefilter=None if rejection is None else _status(rejection),
        histogram=() if rejection is not None else _histogram(made),
        postfilter=_message(made.post_filter),
        text=made.text,
    )


def code_of(rejection: Rejection) -> str:
    """Return kube-scheduler's status code for a rejection."""
    return "UnschedulableAndUnresolvable" if rejection.is_unresolvable else "Unschedulable"


def _status(rejection: Rejection) -> PluginStatus:
    return PluginStatus(plugin=rejection.rule, code=code_of(rejection), reasons=rejection.reasons)


def _histogram(attempt: SchedulingAttempt) -> tuple[ReasonCount, ...]:
    """Count rows by reason, in message order. A row counts once for each of its reasons."""
    rows_of: dict[tuple[str, str, str], list[int]] = {}
    for rejection, rows in attempt.rejections():
        for reason in rejection.reasons:
            key = (rejection.rule, code_of(rejection), reason)
            rows_of.setdefault(key, []).extend(rows.tolist())
    counts = [
        ReasonCount(
            plugin=plugin,
            code=code,
            reason=reason,
            count=len(rows),
            sample_nodes=tuple(attempt.names[row] for row in sorted(rows)[:SAMPLES_MAX]),
        )
        for (plugin, code, reason), rows in rows_of.items()
    ]
    return tuple(sorted(counts, key=lambda entry: f"{entry.count} {entry.reason}"))


def _message(post_filter: PostFilterResult | None) -> str:
    return "" if post_filter is None else post_filter.message
