"""Finds the Indexed Jobs that are no gang behind Volcano, so that an eviction may split them.

Volcano generates a Job's PodGroup once, with the minimum in the Job's own annotation or else 1.
"""

from collections.abc import Iterable, Iterator, Mapping

import msgspec

from springtide.engine.gang_scheduler.victims import is_protected
from springtide.model.gang import VOLCANO_GENERATED_PREFIX, VOLCANO_SCHEDULER
from springtide.model.gang_job import Job
from springtide.wire.k8s import schema
from springtide.wire.k8s.gang_links import VOLCANO_SIZE_ANNOTATION, parse_size
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey


class SplitJob(msgspec.Struct, frozen=True, kw_only=True):
    """A Job whose minimum is below its `size`. If the minimum `is_stated`, that may be meant."""

    label: str
    job: Job
    size: int
    is_stated: bool

    @property
    def message(self) -> str:
        return (
            f"Volcano's PodGroup needs only {self.job.minimum} of the Job's {self.size} pods, "
            "so an eviction can take some ranks and leave the others waiting."
        )

    @property
    def remedy(self) -> str:
        return (
            f'Create the Job again with {VOLCANO_SIZE_ANNOTATION}: "{self.size}" in its own '
            'metadata.annotations. If its pods are independent, set "1".'
        )


def indexed_jobs(workloads: Mapping[WorkloadKey, WorkloadEntry]) -> dict[str, schema.Job]:
    """Return Volcano's Jobs that run all their indexes at once, by the name of their PodGroup."""
    jobs = {}
    for entry in workloads.values():
        obj = entry.workload
        if not isinstance(obj, schema.Job) or obj.spec.completion_mode != "Indexed":
            continue
        is_parallel = 1 < (obj.spec.completions or 0) <= obj.spec.parallelism
        if is_parallel and obj.spec.template.spec.scheduler_name == VOLCANO_SCHEDULER:
            jobs[f"{VOLCANO_GENERATED_PREFIX}{entry.uid}"] = obj
    return jobs


def split_jobs(jobs: Iterable[Job], indexed: Mapping[str, schema.Job]) -> Iterator[SplitJob]:
    """Yield those of the `indexed` Jobs that use accelerators and can lose single pods."""
    for job in jobs:
        if job.group is None or job.group.name not in indexed or not job.resource or job.error:
            continue
        obj = indexed[job.group.name]
        size = obj.spec.completions or 0
        stated = parse_size(obj.metadata.annotations.get(VOLCANO_SIZE_ANNOTATION, ""))
        if job.minimum >= size or stated == 1 or all(is_protected(job, t) for t in job.tasks):
            continue
        label = f"Job/{job.group.namespace}/{obj.metadata.name}"
        yield SplitJob(label=label, job=job, size=size, is_stated=stated == job.minimum)
