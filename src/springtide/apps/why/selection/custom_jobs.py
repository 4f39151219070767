"""Finds the stored objects of kinds that are not modelled, as jobs."""

from collections.abc import Container, Iterator

from springtide.model.pod import Pod
from springtide.model.step import Stall
from springtide.state.evaluation import Evaluation
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey, namespace_of


def custom_entries(decoded: DecodedInput, kinds: Container[str]) -> Iterator[WorkloadEntry]:
    """Yield the stored objects of these kinds."""
    for item in decoded.custom_objects:
        resource, metadata = item.resource, item.resource.metadata
        if resource.kind in kinds and metadata.uid:
            key = WorkloadKey(item.group, resource.kind, namespace_of(metadata), metadata.name)
            yield WorkloadEntry(key, resource, item.source, metadata.uid)


def custom_entry(
    decoded: DecodedInput, kind: str, namespace: str, name: str
) -> WorkloadEntry | None:
    entries = custom_entries(decoded, {kind})
    return next((item for item in entries if item.key[2:] == (namespace, name)), None)


def custom_stall(evaluation: Evaluation, kind: str, namespace: str, name: str) -> Stall | None:
    """Return the step of the operator of such an object, which has no pods."""
    entry = custom_entry(evaluation.decoded, kind, namespace, name)
    if entry is None:
        return None
    from springtide.wire.k8s.dormant import is_dormant  # noqa: PLC0415 - rarely needed

    assert isinstance(entry.workload, schema.CustomResource)
    step = None if is_dormant(entry.workload) else evaluation.steps.workloads.create(entry)
    return step if isinstance(step, Stall) else None


def descendant_pods(decoded: DecodedInput, entry: WorkloadEntry) -> list[Pod]:
    """Return the pods that an object owns at any depth, with those that its children lack."""
    objects = [item.workload.metadata for item in decoded.workloads.values()]
    objects += (item.resource.metadata for item in decoded.custom_objects)
    links = [(owner.uid, item.uid) for item in objects for owner in item.owner_references]
    links += ((pod.owner.uid, pod.uid) for pod in decoded.pods if pod.owner)
    uids = {entry.uid}
    while children := {uid for owner, uid in links if owner in uids and uid not in uids}:
        uids |= children
    return [
        pod for pod in (*decoded.pods, *decoded.manifests) if pod.owner and pod.owner.uid in uids
    ]
