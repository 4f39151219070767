"""The pods that should exist in each hour of a simulation: daily profiles and background jobs."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.clock import Rng
from springtide.model.gang_job import Job
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.policies.gang.multilevel import LEVELS_ANNOTATION
from springtide.policies.gang.registry import POLICIES, policy_name
from springtide.state.inputs import InvalidInputError
from springtide.wire.ascend.keys import POLICY_ANNOTATION
from springtide.wire.ascend.values import is_integer
from springtide.wire.k8s.gang_links import QUEUE_ANNOTATION

PROFILE_ANNOTATION: Final = "springtide.io/daily-replicas"
DAY_HOURS: Final = 24
_BACKGROUND_HOURS: Final = (1, 2, 3)
# Creation times sort as text. Background pods are younger than every workload.
_EARLIER, _LATER = "9998", "9999"
_DRAWS: Final = 1_000_000
_ALLOCATION: Final = re.compile(r"huawei\.com/(Ascend|npu).*|hami\.io/.*(allocated?|-node|-phase)")


def workload_demand(jobs: Sequence[Job], hours: int) -> list[list[Pod]]:
    """Return the pods of the jobs by hour, unbound. Jobs scale in from their highest rank."""
    day: list[list[Pod]] = [[] for _ in range(DAY_HOURS)]
    for job in jobs:
        pods, profile = [_unbound(task.pod) for task in job.tasks], _profile(job)
        for hour, hourly in enumerate(day):
            hourly.extend(pods[: profile[hour * len(profile) // DAY_HOURS]])
    return [day[hour % DAY_HOURS] for hour in range(hours)]


def background_demand(
    jobs: Sequence[Job], nodes: Sequence[Node], hours: int, *, churn: float, rng: Rng
) -> list[list[Pod]]:
    """Return short-lived pods by hour: on average `churn` for each node that a job can use."""
    demand: list[list[Pod]] = [[] for _ in range(hours)]
    probability = churn * len(_BACKGROUND_HOURS) / sum(_BACKGROUND_HOURS)
    for index, template in enumerate(_background_templates(jobs, nodes)):
        for hour in range(hours):
            if rng.choice_index(_DRAWS) >= probability * _DRAWS:
                continue
            # No real pod has a name with a colon.
            name = f"background:{hour}:{index}"
            preferences = replace(template.preferences, images=(name,))
            pod = replace(
                template,
                name=name,
                uid=name,
                created=f"{_LATER}/{hour:04}",
                preferences=preferences,
            )
            lifetime = _BACKGROUND_HOURS[rng.choice_index(len(_BACKGROUND_HOURS))]
            for hourly in demand[hour : hour + lifetime]:
                hourly.append(pod)
    return demand


def _profile(job: Job) -> list[int]:
    size = len(job.tasks)
    counts = [
        count.strip() for count in job.annotations.get(PROFILE_ANNOTATION, str(size)).split(",")
    ]
    if len(counts) > DAY_HOURS or not all(
        is_integer(count) and int(count) <= size for count in counts
    ):
        raise InvalidInputError(
            f"{job.key}: {PROFILE_ANNOTATION} must be up to {DAY_HOURS} comma-separated counts from "
            f"0 to {size}. For a higher peak, raise the workload's replicas."
        )
    return [int(count) for count in counts]


def _unbound(pod: Pod) -> Pod:
    annotations = {
        key: text for key, text in pod.annotations.items() if not _ALLOCATION.fullmatch(key)
    }
    return replace(
        pod,
        node_name="",
        nominated_node="",
        phase="Pending",
        created=pod.created or _EARLIER,
        annotations=annotations,
    )


def _background_templates(jobs: Sequence[Job], nodes: Sequence[Node]) -> Iterator[Pod]:
    """Yield for each node a single pod like those of the lowest-priority job that selects it."""
    ordered = sorted(jobs, key=lambda job: (job.priority, PROFILE_ANNOTATION in job.annotations))
    for node in nodes:
        resources = dict(node.allocatable)
        for job in ordered:
            pod = job.tasks[-1].pod
            if job.resource in resources and node.labels.items() >= set(pod.spec.node_selector):
                annotations = {QUEUE_ANNOTATION: job.queue, LEVELS_ANNOTATION: "level1=1"}
                if (policy := policy_name(job)) in POLICIES:
                    annotations[POLICY_ANNOTATION] = policy
                yield replace(
                    _unbound(pod),
                    labels=job.labels,
                    annotations=annotations,
                    owner=None,
                    gang_links=(),
                )
                break
