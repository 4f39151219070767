"""Extracts gang references from a pod's fields, labels and annotations.

A pod may have several, for example after a scheduler migration. All are kept, in order of
precedence.
"""

from collections.abc import Iterator
from typing import Final

from springtide.model.gang import GangApi
from springtide.model.pod import GangLink, Owner, Pod
from springtide.wire.k8s import schema

GANG_ANNOTATION: Final = "springtide.io/gang"
GANG_SIZE_ANNOTATION: Final = "springtide.io/gang-min-size"
GANG_MARK: Final = "springtide.io/workload-gang"
"""`v1/MINIMUM/NAME`, written by `gang run`. The minimum is that of the pods that have not ended."""
COSCHEDULING_LABELS: Final = (
    "scheduling.x-k8s.io/pod-group",
    # Used before Kubernetes 1.25.
    "pod-group.scheduling.sigs.k8s.io",
    # Used without a PodGroup, together with the label of the minimum.
    "pod-group.scheduling.sigs.k8s.io/name",
)
COSCHEDULING_SIZE_LABEL: Final = "pod-group.scheduling.sigs.k8s.io/min-available"
VOLCANO_ANNOTATIONS: Final = (
    "scheduling.k8s.io/group-name",
    "scheduling.volcano.sh/group-name",
)
VOLCANO_SIZE_ANNOTATION: Final = "scheduling.volcano.sh/group-min-member"
QUEUE_ANNOTATION: Final = "scheduling.volcano.sh/queue-name"
VOLCANO_TASK: Final = "volcano.sh/task-spec"
SIZE_DIGITS_MAX: Final = 9
_ANNOTATIONS: Final = (GANG_ANNOTATION, GANG_MARK, VOLCANO_SIZE_ANNOTATION, *VOLCANO_ANNOTATIONS)


def gang_links(
    metadata: schema.Metadata, spec: schema.PodSpec, owner: Owner | None
) -> tuple[GangLink, ...]:
    """Return the pod's gang references; most pods have none."""
    has_fields = spec.workload_ref is not None or spec.scheduling_group is not None
    if (
        not has_fields
        and metadata.labels.keys().isdisjoint(COSCHEDULING_LABELS)
        and metadata.annotations.keys().isdisjoint(_ANNOTATIONS)
    ):
        return ()
    return tuple(
        link
        for link in (
            *_marked_links(metadata),
            *_workload_links(spec),
            *_coscheduling_links(metadata),
            *_volcano_links(metadata, owner),
            *_own_links(metadata),
        )
        if link.name
    )


def role_of(pod: Pod) -> str:
    """Return the name of the pod template within its job, or ''."""
    task = next((link.task for link in pod.gang_links if link.task), "")
    return task or pod.facts.fixed_role


def parse_size(text: str) -> int:
    """Return the value of a minimum's annotation, or 0 if it is unreadable."""
    return int(text) if text.isascii() and text.isdigit() and len(text) <= SIZE_DIGITS_MAX else 0


def inline_name(workload: str, group: str) -> str:
    """Return the name of a pod group defined inline in a Workload."""
    return f"{workload}/{group}"


def format_gang_mark(name: str, minimum: int) -> str:
    return f"v1/{minimum}/{name}"


def _marked_links(metadata: schema.Metadata) -> Iterator[GangLink]:
    if mark := metadata.annotations.get(GANG_MARK):
        # The minimum of another version does not parse, so its gang is unknown.
        minimum, _, name = mark.removeprefix("v1/").partition("/")
        yield GangLink(api=GangApi.ANNOTATION, name=name or mark, minimum=minimum, is_mark=True)


def _workload_links(spec: schema.PodSpec) -> Iterator[GangLink]:
    if spec.scheduling_group is not None:
        yield GangLink(api=GangApi.WORKLOAD, name=spec.scheduling_group.pod_group_name)
    reference = spec.workload_ref
    if reference is not None and reference.name:
        name = inline_name(reference.name, reference.pod_group)
        replica = reference.pod_group_replica_key
        yield GangLink(api=GangApi.WORKLOAD, name=name, replica=replica)


def _coscheduling_links(metadata: schema.Metadata) -> Iterator[GangLink]:
    for label in COSCHEDULING_LABELS:
        if label in metadata.labels:
            minimum = metadata.labels.get(COSCHEDULING_SIZE_LABEL, "")
            yield GangLink(api=GangApi.COSCHEDULING, name=metadata.labels[label], minimum=minimum)
            return


def _volcano_links(metadata: schema.Metadata, owner: Owner | None) -> Iterator[GangLink]:
    annotations = metadata.annotations
    minimum = annotations.get(VOLCANO_SIZE_ANNOTATION, "")
    name = next((annotations[key] for key in VOLCANO_ANNOTATIONS if annotations.get(key)), "")
    if not name and minimum and owner is not None:
        # Volcano generates a PodGroup with this name for pods that specify none.
        name = f"podgroup-{owner.uid}"
    if name:
        task = annotations.get(VOLCANO_TASK) or metadata.labels.get(VOLCANO_TASK, "")
        yield GangLink(api=GangApi.VOLCANO, name=name, task=task, minimum=minimum)


def _own_links(metadata: schema.Metadata) -> Iterator[GangLink]:
    annotations = metadata.annotations
    if GANG_ANNOTATION in annotations:
        minimum = annotations.get(GANG_SIZE_ANNOTATION, "")
        yield GangLink(api=GangApi.ANNOTATION, name=annotations[GANG_ANNOTATION], minimum=minimum)
