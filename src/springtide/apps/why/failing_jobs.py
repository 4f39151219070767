"""Lists the jobs that have devices and do not work, for `why` without a name and for the page."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from springtide.apps.why.report import FailingJob, JobWhy, Verdict
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.pod_selection import has_devices, runs_well
from springtide.apps.why.selection.suspect_jobs import suspect_jobs
from springtide.apps.why.selection.waiting import created
from springtide.apps.why.timeline import job_timeline
from springtide.apps.why.wording.demand import Demands
from springtide.base.resource_names import CPU
from springtide.model.step import Delay
from springtide.state.evaluation import Evaluation
from springtide.state.timeline.steps import PodPrediction

if TYPE_CHECKING:
    from springtide.apps.why.causes.base import Diagnosis


def failing_jobs(
    evaluation: Evaluation, namespace: str, listed: Sequence[SelectedJob], *, is_brief: bool
) -> tuple[FailingJob, ...]:
    """Return those that are not `listed` already, beginning with the one that has most devices."""
    labels = {job.label for job in listed}
    suspects = [job for job in suspect_jobs(evaluation, namespace) if job.label not in labels]
    if not suspects:
        return ()
    # Imported late to keep start-up fast.
    from springtide.apps.why.answer import job_report  # noqa: PLC0415
    from springtide.apps.why.causes.job_status import JobStatuses  # noqa: PLC0415
    from springtide.apps.why.causes.scheduled_jobs import ScheduledJobs  # noqa: PLC0415

    statuses, scheduled = JobStatuses(evaluation), ScheduledJobs(evaluation)
    demands, dra = Demands(evaluation.state), evaluation.decoded.device_objects
    failing = []
    for job in map(statuses.current, suspects):
        diagnosis = scheduled.diagnose(job)
        if not _fails(diagnosis):
            continue
        why = job_report(diagnosis)
        if job.kind == "Pod":
            why = _as_bare_pod(why, job, evaluation)
        if not is_brief:
            why = replace(why, timeline=job_timeline(evaluation, evaluation.owners, job, why))
        failing.append(
            FailingJob(
                why=why,
                holds=demands.of(pod for pod in job.pods if has_devices(pod, dra)),
                pods=tuple(pod.key for pod in job.pods if not runs_well(pod)),
                created=created(job.pods),
            )
        )
    return tuple(sorted(failing, key=_most_devices_first))


def _fails(diagnosis: Diagnosis) -> bool:
    if diagnosis.stall or diagnosis.cause.verdict is Verdict.NEVER:
        return True
    # A missed progress deadline is not enough: many models load for longer than its default.
    return diagnosis.delay is not None and diagnosis.delay.is_failing


def _as_bare_pod(why: JobWhy, job: SelectedJob, evaluation: Evaluation) -> JobWhy:
    """A pod without a controller is its own job, whose answer must not speak of "its pod"."""
    if [pod.name for pod in job.pods] != [job.name]:
        return why
    step = evaluation.steps.next(job.pods[0], PodPrediction())
    return replace(why, answer=f"It {step.text}.") if isinstance(step, Delay) else why


def _most_devices_first(job: FailingJob) -> tuple[int, str]:
    devices = sum(item.pods * item.amount for item in job.holds if item.resource != CPU)
    return -devices, job.why.job
