"""The short-lived background pods of a simulation."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.gang.images import with_new_build
from springtide.apps.gang.workloads import HOUR_S, PROFILE_ANNOTATION, START_S, unbound, uniform
from springtide.base.clock import Rng
from springtide.base.timestamps import format_timestamp
from springtide.engine.placement.demand import Demands
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.model.gang_job import Job
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.model.resources import Amounts, amounts
from springtide.policies.gang.multilevel import LEVELS_ANNOTATION
from springtide.policies.gang.registry import POLICIES, policy_name
from springtide.wire.ascend.keys import POLICY_ANNOTATION
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.gang_links import QUEUE_ANNOTATION

_BACKGROUND_HOURS: Final = (1, 2, 3)


def background_demand(
    jobs: Sequence[Job], decoded: DecodedInput, hours: int, *, churn: float, rng: Rng
) -> list[list[Pod]]:
    """Return short-lived pods by hour: on average `churn` for each node that a job can use."""
    demand: list[list[Pod]] = [[] for _ in range(hours)]
    probability = churn * len(_BACKGROUND_HOURS) / sum(_BACKGROUND_HOURS)
    for index, template in enumerate(_background_templates(jobs, decoded)):
        for hour in range(hours):
            if uniform(rng, 0, 1) >= probability:
                continue
            # No real pod has a name with a colon.
            name = f"background:{hour}:{index}"
            created = format_timestamp(START_S + hour * HOUR_S + 1)
            pod = replace(with_new_build(template, name), name=name, uid=name, created=created)
            lifetime = _BACKGROUND_HOURS[rng.choice_index(len(_BACKGROUND_HOURS))]
            for hourly in demand[hour : hour + lifetime]:
                hourly.append(pod)
    return demand


def devices_by_node(nodes: Iterable[Node], objects: DraObjects) -> dict[str, Amounts]:
    """Return what each node offers, from its device plugins or else from its DRA drivers."""
    slices, offered = slices_by_node(objects.slices.values()), dict[str, Amounts]()
    for node in nodes:
        own = {item.name: item for item in slices.get(node.name, ())}
        published = Demands(replace(objects, slices=own)).published()
        advertised = amounts(node.allocatable)
        offered[node.name] = {**advertised, **(published | Counter(advertised))}
    return offered


def _background_templates(jobs: Sequence[Job], decoded: DecodedInput) -> Iterator[Pod]:
    """Yield for each node a single pod like those of the lowest-priority job that selects it."""
    ordered = sorted(jobs, key=lambda job: (job.priority, PROFILE_ANNOTATION in job.annotations))
    offered = devices_by_node(decoded.nodes, decoded.device_objects)
    for node in decoded.nodes:
        resources = offered[node.name]
        for job in ordered:
            pod = job.tasks[-1].pod
            if job.resource in resources and node.labels.items() >= set(pod.spec.node_selector):
                annotations = {QUEUE_ANNOTATION: job.queue, LEVELS_ANNOTATION: "level1=1"}
                if (policy := policy_name(job)) in POLICIES:
                    annotations[POLICY_ANNOTATION] = policy
                yield replace(
                    unbound(pod),
                    labels=job.labels,
                    annotations=annotations,
                    owner=None,
                    gang_links=(),
                )
                break
