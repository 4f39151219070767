"""Collects the workloads of an input, their runtimes, and the workloads that are not supported."""

import re
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.table import RUNTIME_KINDS
from springtide.wire.k8s.dormant import is_dormant
from springtide.wire.k8s.kinds import DECODERS, group_of
from springtide.wire.k8s.metadata import to_owner
from springtide.wire.k8s.workloads import (
    Replicated,
    WorkloadEntry,
    WorkloadKey,
    kind_of,
    namespace_of,
)

_GROUPS = {kind: group for group, kind in DECODERS}
_NAMESPACE = re.compile(r"[a-z0-9-]*")
CONFLICT = "duplicate object with a different spec; the first one is used. Remove one of them."


class WorkloadCollector:
    def __init__(self) -> None:
        self.entries: dict[WorkloadKey, WorkloadEntry] = {}
        self.stored: dict[WorkloadKey, WorkloadEntry] = {}
        self.runtimes: dict[WorkloadKey, schema.CustomResource] = {}
        self.unsupported: list[tuple[str, schema.CustomResource]] = []

    def add(
        self,
        obj: Replicated | schema.CustomResource,
        source: str,
        stands_for: tuple[str, str] | None = None,
    ) -> bool:
        """Keep an object and return False for a duplicate; raises MalformedObjectError.

        A manifest updates the stored workload of the same name, whichever is read first.
        `stands_for` is the group and kind under which to keep it, if not its own.
        """
        kind, metadata = kind_of(obj), obj.metadata
        group, kind = stands_for or (group_of(obj.api_version) or _GROUPS[kind], kind)
        if not metadata.name:
            raise MalformedObjectError("metadata.name", f"the {kind} has no name; set one.")
        if not _NAMESPACE.fullmatch(metadata.namespace):
            reason = "this is not a valid namespace; use lower-case letters, digits and dashes."
            raise MalformedObjectError("metadata.namespace", reason)
        key = WorkloadKey(group, kind, namespace_of(metadata), metadata.name)
        if isinstance(obj, schema.CustomResource) and (group, kind) in RUNTIME_KINDS:
            return self.runtimes.setdefault(key, obj) is obj
        new = WorkloadEntry(key, obj, source, metadata.uid)
        old = self.entries.setdefault(key, new)
        if not new.is_manifest:
            self.stored.setdefault(key, new)
        if old.is_manifest != new.is_manifest:
            self.entries[key] = replace(old if old.is_manifest else new, uid=old.uid or new.uid)
            return True
        if old is not new and old.is_manifest and old.workload.spec != obj.spec:
            raise MalformedObjectError("", CONFLICT)
        return old is new

    def dropped(
        self, pods: Iterable[Pod], queued: Iterable[str] = ()
    ) -> Iterator[tuple[str, schema.CustomResource]]:
        """Yield the unsupported workloads that no pod, child or parent in the input represents.

        Those with a UID in `queued` are represented by a Workload of Kueue.
        """
        others = [entry.workload.metadata for entry in self.entries.values()]
        others += [obj.metadata for _, obj in self.unsupported]
        uids = {meta.uid for meta in others}
        owners = {pod.owner.uid for pod in pods if pod.owner is not None}.union(queued)
        owners |= {owner.uid for meta in others for owner in meta.owner_references}
        for source, obj in self.unsupported:
            uid, parent = obj.metadata.uid, to_owner(obj.metadata)
            has_parent = parent is not None and (parent.uid in uids or parent.kind == "Pod")
            if not uid or not (uid in owners or has_parent or is_dormant(obj)):
                yield source, obj


def unsupported_kind(kind: str) -> MalformedObjectError:
    """Return the error for a workload whose kind is not supported."""
    return MalformedObjectError(
        "kind",
        f"{kind} runs pods, but is not a supported workload kind; "
        "pass its pod template as a Job or Deployment instead.",
    )
