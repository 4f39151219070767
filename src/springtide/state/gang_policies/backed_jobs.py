"""Finds the nodes on which a job's extended resources come from DRA, and need a ResourceClaim."""

from collections.abc import Collection

from msgspec.structs import replace

from springtide.engine.scheduler.dra.extended_resources import (
    backed_classes,
    classes_by_resource,
    extended_names,
)
from springtide.model.gang_job import GangInput, Job
from springtide.model.node import Node
from springtide.model.resource_claims import DraObjects
from springtide.wire.documents import DecodedInput


def nodes_needing_claims(job: Job, nodes: Collection[Node], objects: DraObjects) -> frozenset[str]:
    """Return the names of the nodes on which a DeviceClass would serve a pending pod's request."""
    backing = classes_by_resource(objects.classes.values())
    specs = {extended_names(t.pod.spec).intersection(backing): t.pod.spec for t in job.pending}
    names: set[str] = set()
    for requested, spec in specs.items():
        if requested:
            names.update(node.name for node in nodes if backed_classes(spec, node, backing))
    return frozenset(names)


def behind_volcano(gang_input: GangInput, decoded: DecodedInput) -> GangInput:
    """Return the input as Volcano can serve it: only device plugins supply extended resources."""
    jobs = list(gang_input.jobs)
    reason = "no device plugin offers its devices, and Volcano needs a resource claim for DRA"
    for index, job in enumerate(jobs):
        names = job.pending and nodes_needing_claims(job, decoded.nodes, decoded.device_objects)
        if names:
            jobs[index] = replace(job, excluded=(*job.excluded, (names, reason)))
    return replace(gang_input, jobs=tuple(jobs), is_behind_volcano=True)
