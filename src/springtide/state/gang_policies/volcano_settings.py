"""Reports the settings of Volcano that the gang scheduler does not honor, or cannot read."""

from collections.abc import Iterable, Iterator
from math import inf
from typing import Final

from springtide.engine.gang_scheduler.min_run_time import COOLDOWN, cooldown_of, duration_s
from springtide.engine.gang_scheduler.starvation import WAITING_TIME
from springtide.model.gang_job import CHECKPOINT_ANNOTATION, Job
from springtide.model.problem import InputProblem
from springtide.model.queue import Queue

_IGNORED: Final = "the gang scheduler does not honor this setting"
_REMEDIES: Final = {
    f"volcano.sh/{name}": remedy
    for names, remedy in (
        (("jdb-min-available", "jdb-max-unavailable"), "use a PodDisruptionBudget"),
        (("numa-topology-policy",), "rely on the kubelet's topology manager"),
        (
            ("task-topology-affinity", "task-topology-anti-affinity", "task-topology-task-order"),
            "use pod affinity",
        ),
        (("task-priority",), "use minTaskMember"),
        (("revocable-zone",), "use taints and priorities"),
        (("resource-strategy-scoring-type", "resource-strategy-weight"), "use node affinity"),
    )
    for name in names
} | {"scheduling.volcano.sh/queue-allocation-gate": "the gate must be removed by Volcano"}


def ignored_settings(jobs: Iterable[Job], queues: Iterable[Queue]) -> Iterator[InputProblem]:
    """Yield a problem for each such setting of a queue, a PodGroup or a job's first pod."""
    for queue in queues:
        for field in queue.ignored_fields:
            message = f"{_IGNORED}; remove it."
            yield InputProblem(
                source="", object=f"Queue/{queue.name}", field=field, message=message
            )
    for job in jobs:
        if job.group and job.group.has_soft_topology:
            name, message = f"PodGroup/{job.key}", f"{_IGNORED}; use the mode hard."
            yield InputProblem(
                source="", object=name, field="spec.networkTopology", message=message
            )
        for key, message in _job_settings(job) if job.tasks else ():
            yield InputProblem(
                source="",
                object=f"PodGroup/{job.key}" if job.group else f"Pod/{job.tasks[0].pod.key}",
                field=f'metadata.{"labels" if key in job.labels else "annotations"}["{key}"]',
                message=message,
            )


def _job_settings(job: Job) -> Iterator[tuple[str, str]]:
    for marks in (job.annotations, job.labels):
        for key in sorted(_REMEDIES.keys() & marks.keys()):
            if marks[key] not in {"", "none", "false"}:
                yield key, f"{_IGNORED}; {_REMEDIES[key]}."
    if 0 in job.checkpoints_s:
        remedy = "use one such as 2026-01-31T12:00:00Z"
        yield CHECKPOINT_ANNOTATION, f"the value is not a time, so it is ignored; {remedy}."
    for key, text, effect in (
        (COOLDOWN, cooldown_of(job, job.tasks[0].pod), "the job is never preempted"),
        (WAITING_TIME, job.annotations.get(WAITING_TIME), "the job reserves no nodes"),
    ):
        if text is not None and duration_s(text) == inf:
            yield key, f"the value is not a duration, so {effect}; use one such as 30m."
