"""Finds the newest warning on a job or a pod, which an answer quotes if it is not sure itself."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from springtide.base.timestamps import parse_timestamp
from springtide.model.pod import Pod
from springtide.model.timeline import quote
from springtide.state.checks.evidence import Events, quote_events
from springtide.state.evaluation import Evaluation
from springtide.state.timeline.facts import GATED
from springtide.state.timeline.steps import Steps
from springtide.wire.k8s import schema
from springtide.wire.k8s.workloads import WorkloadEntry


class ReportedWarning(NamedTuple):
    """The `text` quotes the `message` with its reason."""

    at_s: float
    text: str
    message: str

    def sentence_after(self, *said: str) -> str:
        """Return the sentence that quotes it, or '' if one of these texts does."""
        core = " ".join(self.message.split()).removesuffix(".") or self.text
        if any(core in " ".join(text.split()) for text in said):
            return ""
        return f"The cluster reports {self.text}."


def newest_warning(
    evaluation: Evaluation,
    pending: Sequence[Pod],
    entry: WorkloadEntry | None = None,
    *,
    with_rejection: bool,
) -> ReportedWarning | None:
    """Return the newest warning on these unscheduled pods or on their stored workload.

    The scheduler's rejection counts only `with_rejection`: an answer that has applied the same
    rules already says it, and more briefly.
    """
    steps = evaluation.steps
    stored = [pod for pod in pending if not evaluation.owners.is_manifest(pod)]
    warnings: list[ReportedWarning] = []
    for pod in stored:
        warnings += _of_pod(steps, pod, with_rejection=with_rejection)
    # A controller may be refused its other pods by design, until those that exist have a node.
    if entry and not 0 < len(stored) < len(pending):
        warnings += _of_workload(steps, entry)
    return max(warnings, default=None)


def _of_pod(steps: Steps, pod: Pod, *, with_rejection: bool) -> Iterator[ReportedWarning]:
    yield from _of_events(steps.news(pod))
    for report in pod.reports:
        yield _of_status(report.reason, report.message, report.since)
    if with_rejection and pod.scheduled_message and pod.scheduled_reason != GATED:
        yield _of_status(pod.scheduled_reason, pod.scheduled_message, pod.scheduled_since)


def _of_workload(steps: Steps, entry: WorkloadEntry) -> Iterator[ReportedWarning]:
    from springtide.wire.k8s.dormant import stated_failure  # noqa: PLC0415 - rarely needed

    # A pod that was created since shows that the controller has got past the warning.
    created = max((pod.created for pod in steps.timelines.pods(entry)), default="")
    for warning in _of_events(steps.events.of_workload(entry)):
        if warning.at_s >= parse_timestamp(created):
            yield warning
    # The event on a job's end is written once, and expires.
    if isinstance(entry.workload, schema.CustomResource) and (
        failure := stated_failure(entry.workload)
    ):
        yield _of_status(*failure, since="")


def _of_events(events: Events) -> Iterator[ReportedWarning]:
    for label, event in events:
        if event.is_warning:
            yield ReportedWarning(event.seen_s, quote_events([(label, event)]), event.message)


def _of_status(reason: str, message: str, since: str) -> ReportedWarning:
    return ReportedWarning(parse_timestamp(since), quote(reason, message), message)
