"""Finds device annotations that have no effect, so that a pod may get a device that it excludes."""

from collections.abc import Iterable, Iterator, Mapping

from springtide.base.formatting import join_truncated
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.standard import ignored_annotations
from springtide.model.pod import Pod
from springtide.wire.k8s import schema
from springtide.wire.k8s.workloads import WorkloadEntry


def annotation_notes(
    pending: Iterable[Pod], workloads: Iterable[WorkloadEntry], families: Mapping[str, DeviceFamily]
) -> Iterator[str]:
    """Yield one note for each annotation that is ignored, or is on a workload but not on its pods."""
    objects: dict[tuple[str, str], list[str]] = {}
    ignored = ignored_annotations(families.values())
    for pod in pending:
        for key in ignored.keys() & pod.annotations.keys() if pod.annotations else ():
            objects.setdefault((key, ignored[key]), []).append(f"Pod/{pod.key}")
    relevant = {key for family in families.values() for key in family.relevant_annotations()}
    for entry in workloads:
        for key in _missing_from_template(entry) & relevant:
            remedy = "move it to spec.template.metadata.annotations"
            objects.setdefault((key, remedy), []).append(entry.key.label)
    for (key, remedy), labels in sorted(objects.items()):
        yield f"The annotation {key} has no effect on {join_truncated(sorted(labels))}; {remedy}."


def _missing_from_template(entry: WorkloadEntry) -> set[str]:
    workload = entry.workload
    # An operator may pass annotations on, and a Deployment copies its own to its ReplicaSets.
    if isinstance(workload, schema.CustomResource) or workload.metadata.owner_references:
        return set()
    return workload.metadata.annotations.keys() - workload.spec.template.metadata.annotations.keys()
