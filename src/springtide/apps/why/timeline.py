"""Chooses the facts of a job's timeline that a report shows, so that a reader can check the verdict."""

from collections.abc import Sequence
from typing import Final

from springtide.apps.why.report import JobWhy, TimelineEntry
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.base.timestamps import format_timestamp
from springtide.model.pod import Pod
from springtide.model.timeline import Fact
from springtide.state.evaluation import Evaluation
from springtide.state.pod_owners import PodOwners
from springtide.state.timeline.facts import ended

ENTRIES_MAX: Final = 30
CHILDREN_MAX: Final = 3
FAILED_PODS_MAX: Final = 2


def job_timeline(
    evaluation: Evaluation, owners: PodOwners, job: SelectedJob, verdict: JobWhy
) -> tuple[TimelineEntry, ...]:
    """Return the facts about a stored job, its newest children and failed pods, and the pod that decides."""
    steps = evaluation.steps
    timelines, entry = steps.timelines, owners.named(job.kind, job.namespace, job.name)
    if entry and entry.is_manifest:
        return ()
    stored = timelines.pods_named(job.kind, job.namespace, job.name)
    facts: list[Fact] = []
    if entry:
        children = timelines.children(entry)
        children.sort(key=lambda child: child.workload.metadata.creation_timestamp or "")
        hidden = {child.key.label for child in children[:-CHILDREN_MAX]}
        facts += (fact for fact in timelines.of_workload(entry).facts if fact.subject not in hidden)
    failed = sorted((pod for pod in stored if pod.phase == "Failed"), key=ended)
    deciding = _deciding_pod([*job.pods, *stored], verdict)
    for pod in (*failed[-FAILED_PODS_MAX:], *deciding):
        facts += timelines.of_pod(pod).facts
    for pod in deciding:
        if pod.scheduled_reason and not pod.node_name and pod.key in steps.scheduler.pending:
            facts += filter(None, [steps.scheduler.room.superseding(pod)])
    dated = sorted((f for f in dict.fromkeys(facts) if f.at_s), key=lambda f: (f.at_s, f.stage))
    # The first fact says how old the job is.
    return tuple(map(_entry, [*dated[:1], *dated[1:][1 - ENTRIES_MAX :]]))


def _deciding_pod(pods: Sequence[Pod], verdict: JobWhy) -> list[Pod]:
    """Return the pod that the answer is about, or else the oldest pending one, or the newest."""
    by_key = {pod.key: pod for pod in pods}
    for key in (verdict.cause.pod if verdict.cause else "", *verdict.pending):
        if key in by_key:
            return [by_key[key]]
    return sorted(pods, key=lambda pod: pod.created)[-1:]


def _entry(fact: Fact) -> TimelineEntry:
    return TimelineEntry(
        time=format_timestamp(fact.at_s),
        actor=fact.actor,
        object=fact.subject,
        text=fact.word,
        count=fact.count,
    )
