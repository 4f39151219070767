"""Diagnoses the jobs that wait for no node, and so need no plan."""

from springtide.apps.why.causes.base import Diagnosis
from springtide.apps.why.causes.job_status import JobStatuses
from springtide.apps.why.causes.job_steps import JobSteps
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.model.problem import InputProblem
from springtide.state.evaluation import Evaluation
from springtide.wire.k8s import schema


class ScheduledJobs:
    def __init__(self, evaluation: Evaluation) -> None:
        self._decoded = evaluation.decoded
        self._owners = evaluation.owners
        self._steps = evaluation.steps
        self._statuses = JobStatuses(evaluation)
        self._job_steps = JobSteps(evaluation)

    def diagnose(self, job: SelectedJob) -> Diagnosis:
        """The job's own objects say as much about it as the whole cluster would."""
        stopped = self._statuses.cause(job)
        observed = self._job_steps.observe(job, stopped or self._statuses.scheduled(job), None, ())
        return Diagnosis(
            job=job.label,
            cause=stopped or self._statuses.with_suspension(observed.cause, job),
            size=len(job.pods),
            surplus=0,
            pending=(),
            starting=0,
            admissions=(),
            doubt=observed.doubt or self._unread_pods(job),
            delay=observed.delay,
            stall=observed.stall,
            pod=observed.pod,
            failure=observed.failure,
            news=observed.news,
        )

    def _unread_pods(self, job: SelectedJob) -> InputProblem | None:
        """Child workloads know their own pods, even if their parent's runtime was not read."""
        entry = self._owners.stored(job.kind, job.namespace, job.name)
        is_custom = entry is not None and isinstance(entry.workload, schema.CustomResource)
        if entry and is_custom and not self._steps.timelines.children(entry):
            for problem in self._decoded.problems:
                if problem.object == job.label and (problem.is_blocking or problem.prevents_pods):
                    return problem
        return None
