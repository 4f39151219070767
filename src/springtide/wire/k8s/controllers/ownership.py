"""Finds the pods and child objects of each workload, so that no pod is counted twice.

Dumps often lack the objects between a workload and its pods. The labels and names that controllers
generate therefore count as well as owner references.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from springtide.model.pod import Owner, Pod
from springtide.model.workload import HASH_LABEL
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.metadata import to_owner
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_DEPTH_MAX: Final = 8
_ROLLOUT_HASH_LABEL: Final = "rollouts-pod-template-hash"
_NAMING_ROWS: Final = tuple(row for row in TABLE if row.named_children)


class Ownership:
    """The `ancestors` of each workload, and the `pods` that it controls at any depth."""

    def __init__(self, workloads: Mapping[WorkloadKey, WorkloadEntry], pods: Iterable[Pod]) -> None:
        self._by_uid = {entry.uid: key for key, entry in workloads.items() if entry.uid}
        self._by_name: dict[tuple[str, str, str], list[WorkloadKey]] = defaultdict(list)
        for key in workloads:
            self._by_name[key[1:]].append(key)
        kinds = {key.kind for key in workloads}
        self._rows = [row for row in TABLE if row.owns_indirectly and row.kind in kinds]
        self._parents = {
            key: set(self._find(key.namespace, to_owner(metadata), metadata.labels))
            for key, entry in workloads.items()
            for metadata in (entry.workload.metadata,)
        }
        reached = {key: self._closure(parents) for key, parents in self._parents.items()}
        # Objects that own each other in a cycle are treated as independent.
        self.ancestors = {
            key: {ancestor for ancestor in ancestors if key not in reached[ancestor]}
            for key, ancestors in reached.items()
        }
        siblings: dict[tuple[str, Owner | str], list[Pod]] = defaultdict(list)
        for pod in pods:
            siblings[pod.namespace, pod.owner or pod.name].append(pod)
        self.pods: dict[WorkloadKey, list[Pod]] = defaultdict(list)
        for group in siblings.values():
            pod = group[0]
            for key in self._closure(set(self._find(pod.namespace, pod.owner, pod.labels))):
                self.pods[key].extend(group)

    def _closure(self, keys: set[WorkloadKey]) -> set[WorkloadKey]:
        for _ in range(_DEPTH_MAX):
            expanded = keys.union(*[self._parents[key] for key in keys])
            if len(expanded) == len(keys):
                break
            keys = expanded
        return keys

    def _find(
        self, namespace: str, owner: Owner | None, labels: Mapping[str, str]
    ) -> Iterator[WorkloadKey]:
        # Each run of a CronJob is a job of its own.
        if owner is None or (owner.kind == "CronJob" and owner.uid != _new_uid(owner, namespace)):
            return
        for row in self._rows:
            yield from self._by_name.get((row.kind, namespace, row.name_in(labels)), ())
        if owner.uid in self._by_uid:
            yield self._by_uid[owner.uid]
        elif named := self._by_name.get((owner.kind, namespace, owner.name)):
            yield from (key for key in named if not _is_other_job(key, labels))
        else:
            for kind, name in implied_owners(owner, labels):
                yield from self._by_name.get((kind, namespace, name), ())


def _new_uid(owner: Owner, namespace: str) -> str:
    """Return the UID by which planned pods refer to a workload that is not stored."""
    return f"{owner.kind}/{namespace}/{owner.name}"


def _is_other_job(key: WorkloadKey, labels: Mapping[str, str]) -> bool:
    """Return whether the labels rule out this Job: Kubernetes and Volcano share the kind's name."""
    other = "volcano.sh/job-name" if key.group == "batch" else "batch.kubernetes.io/job-name"
    return key.kind == "Job" and other in labels


def implied_owners(owner: Owner, labels: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the kinds and names of the workloads that would give a child this name."""
    if owner.kind == "ReplicaSet" and HASH_LABEL in labels:
        yield "Deployment", owner.name.removesuffix(f"-{labels[HASH_LABEL]}")
    elif owner.kind == "ReplicaSet" and _ROLLOUT_HASH_LABEL in labels:
        yield "Rollout", owner.name.removesuffix(f"-{labels[_ROLLOUT_HASH_LABEL]}")
    for row in _NAMING_ROWS:
        if owner.kind in row.named_children and (name := row.parent_name(owner)):
            yield row.kind, name
