"""Collects Kueue's objects. A malformed one is reported, and spoils only what depends on it."""

from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Set
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from springtide.model.kueue import KueueConfig, KueueObjects, Workload
from springtide.model.problem import InputProblem, Reach
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.admission_input import AdmissionObjects
from springtide.wire.k8s.controllers.fields import to_field
from springtide.wire.k8s.controllers.missing import MissingPods
from springtide.wire.k8s.custom_objects import CustomObject
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.kueue import queues
from springtide.wire.k8s.kueue.workloads import WorkloadConverter, job_of
from springtide.wire.k8s.schema import CustomResource
from springtide.wire.k8s.workloads import namespace_of

COHORT_DEPTH_MAX: Final = 64
_CONVERTERS: Final[Mapping[str, Callable[[CustomResource], object]]] = {
    "ClusterQueue": queues.to_cluster_queue,
    "LocalQueue": queues.to_local_queue,
    "Cohort": queues.to_cohort,
    "ResourceFlavor": queues.to_flavor,
    "Topology": queues.to_levels,
    "WorkloadPriorityClass": queues.to_priority,
    "AdmissionCheck": queues.to_check,
}
_CONFLICT: Final = "there is another one of this name with a different spec. Remove one of them."


class KueueReader:
    """Decodes `objects`, with a warning in `problems` for each that is malformed."""

    def __init__(
        self,
        items: Iterable[CustomObject],
        decode_cache: DecodeCache,
        admission: AdmissionObjects,
        config: KueueConfig | None,
    ) -> None:
        self.problems: list[InputProblem] = []
        self._converter = WorkloadConverter(decode_cache, admission, config)
        self._records: dict[str, dict[Any, Any]] = {kind: {} for kind in _CONVERTERS}
        self._workloads: list[tuple[CustomObject, Workload]] = []
        self._malformed: dict[str, tuple[CustomObject, str]] = {}
        self._has_changes = False
        self._items = self._merge_duplicates(items)
        for name, item in self._items.items():
            try:
                if name not in self._malformed:
                    self._add(item)
            except MalformedObjectError as error:
                self._reject(item, error)
        self.objects = self._objects()

    def missing_pods(
        self, uids: Set[str], names: Container[tuple[str, str, str]]
    ) -> Iterator[MissingPods]:
        """Yield the pods of waiting Workloads whose job has none of these UIDs and names.

        A name is a kind, a namespace and a name.
        """
        for item, workload in self._workloads:
            name = workload.job_kind, workload.namespace, workload.job
            is_represented = name in names or not uids.isdisjoint(workload.owner_uids)
            if workload.is_active and not (workload.is_admitted or is_represented):
                missing = self._converter.missing_pods(item, workload)
                if missing.roles:
                    yield missing

    def held_workloads(self) -> dict[str, Workload]:
        """Return, by the UID of its job, each Workload whose rejection by Kueue stands.

        Only a change to the queues overrides it, or new nodes for a flavor with a topology.
        """
        objects = self.objects
        if objects.has_changes:
            return {}
        with_topology = {name for name, flavor in objects.flavors.items() if flavor.topology}
        needs_room = {
            key
            for key, local in objects.local_queues.items()
            if (queue := objects.cluster_queues.get(local.cluster_queue))
            and not with_topology.isdisjoint(queue.flavors)
        }
        counts = Counter(workload.owner_uids[0] for workload in objects.workloads)
        return {
            uid: workload
            for workload in objects.workloads
            if workload.message and not workload.has_quota
            if (uid := workload.owner_uids[0]) and counts[uid] == 1
            if (workload.namespace, workload.queue) not in needs_room
        }

    def lost_demand(self, uids: Container[str]) -> Iterator[InputProblem]:
        """Yield a blocking problem for each malformed, waiting Workload whose job is absent too."""
        for name, (item, _) in self._malformed.items():
            owners = item.resource.metadata.owner_references
            if (
                item.resource.kind == "Workload"
                and "Admitted" not in item.conditions("True")
                and not any(owner.uid in uids for owner in owners)
            ):
                message = "its pods are not planned for, because it is malformed."
                yield InputProblem(
                    source=item.source,
                    object=name,
                    message=message,
                    is_blocking=True,
                    reach=Reach(is_stored=not item.is_manifest),
                )

    def _merge_duplicates(self, items: Iterable[CustomObject]) -> dict[str, CustomObject]:
        """Return the objects by name. A manifest replaces the spec of a stored object."""
        by_name: dict[str, CustomObject] = {}
        for item in items:
            old = by_name.setdefault(item.name, item)
            if old is item:
                continue
            if old.is_manifest != item.is_manifest:
                stored, manifest = (item, old) if old.is_manifest else (old, item)
                resource = replace(stored.resource, spec=manifest.resource.spec)
                by_name[item.name] = replace(manifest, resource=resource)
                self._has_changes = True
            elif item.is_manifest and old.spec != item.spec:
                self._reject(item, MalformedObjectError("", _CONFLICT))
        return by_name

    def _add(self, item: CustomObject) -> None:
        kind, metadata = item.resource.kind, item.resource.metadata
        if kind != "Workload" and kind not in _CONVERTERS:
            return
        if not metadata.name:
            raise MalformedObjectError("metadata.name", f"the {kind} has no name; set one.")
        if kind != "Workload":
            key = (namespace_of(metadata), metadata.name) if kind == "LocalQueue" else metadata.name
            self._records[kind][key] = _CONVERTERS[kind](item.resource)
        elif workload := self._converter.convert(item):
            self._workloads.append((item, workload))

    def _reject(self, item: CustomObject, error: MalformedObjectError) -> None:
        self._malformed[item.name] = item, f"{item.name} is malformed: {error}"
        self.problems.append(
            InputProblem(
                source=item.source, object=item.name, field=error.field, message=error.reason
            )
        )

    def _objects(self) -> KueueObjects:
        records = self._records
        unusable_queues = self._unusable_queues()
        # Among stored objects, a manifest is a change that Kueue has not seen.
        origins = {
            item.is_manifest for item in self._items.values() if item.resource.kind in _CONVERTERS
        }
        return KueueObjects(
            cluster_queues=records["ClusterQueue"],
            local_queues=records["LocalQueue"],
            cohorts={
                name: cohort
                for name, cohort in records["Cohort"].items()
                if self._root(name) is not None
            },
            flavors=records["ResourceFlavor"],
            topologies=records["Topology"],
            priorities=records["WorkloadPriorityClass"],
            checks=records["AdmissionCheck"],
            workloads=tuple(workload for _, workload in self._workloads),
            malformed={name: problem for name, (_, problem) in self._malformed.items()},
            unusable_queues=unusable_queues,
            unusable_jobs={
                owner.uid: problem
                for item, problem in self._malformed.values()
                if item.resource.kind == "Workload"
                for owner in (
                    job_of(item.resource.metadata),
                    *item.resource.metadata.owner_references,
                )
            },
            has_changes=self._has_changes or len(origins) > 1,
        )

    def _unusable_queues(self) -> dict[str, str]:
        """Return the ClusterQueues that share a tree with a malformed object, or a cycle."""
        for name in self._records["Cohort"]:
            if self._root(name) is None and (cycle := self._cycle(name)):
                reason = f"{cycle}; change the parent of one of them."
                item = self._items[f"Cohort/{name}"]
                self._reject(item, MalformedObjectError("spec.parentName", reason))
        spoiled: dict[str | None, str] = {}
        for item, problem in self._malformed.values():
            if member := self._tree_member(item):
                spoiled.setdefault(self._tree(member), problem)
        names = (name for name in self._items if name.startswith("ClusterQueue/"))
        return {
            name.partition("/")[2]: cause
            for name in (names if spoiled else ())
            if (cause := spoiled.get(self._tree(name)))
        }

    def _tree_member(self, item: CustomObject) -> str:
        """Return the ClusterQueue or Cohort whose quota a malformed object affects, or ''."""
        if item.resource.kind in {"ClusterQueue", "Cohort"}:
            return item.name
        if item.resource.kind == "LocalQueue":
            return self._queue_with_waiting(item)
        if item.resource.kind != "Workload":
            return ""
        key = namespace_of(item.resource.metadata), _text(item, "spec.queueName")
        local_queue = self._records["LocalQueue"].get(key)
        name = _text(item, "status.admission.clusterQueue")
        if not name and local_queue:
            name = local_queue.cluster_queue
        return f"ClusterQueue/{name}" if name else ""

    def _queue_with_waiting(self, local_queue: CustomObject) -> str:
        """Return a LocalQueue's ClusterQueue if Workloads wait in it, which may take quota, or ''."""
        metadata = local_queue.resource.metadata
        waiting = {(w.namespace, w.queue) for _, w in self._workloads if not w.has_quota}
        name = _text(local_queue, "spec.clusterQueue")
        if name and (namespace_of(metadata), metadata.name) in waiting:
            return f"ClusterQueue/{name}"
        return ""

    def _ancestors(self, name: str) -> list[str]:
        """Return a ClusterQueue or Cohort and the cohorts above it, up to the limit."""
        path = [name]
        while len(path) <= COHORT_DEPTH_MAX and (parent := self._parent(path[-1])):
            path.append(f"Cohort/{parent}")
        return path

    def _parent(self, name: str) -> str:
        kind, _, key = name.partition("/")
        if record := self._records[kind].get(key):
            return str(record.parent if kind == "Cohort" else record.cohort)
        item, paths = self._items.get(name), ("spec.parentName", "spec.cohortName", "spec.cohort")
        return "" if item is None else next(filter(None, (_text(item, p) for p in paths)), "")

    def _root(self, cohort: str) -> str | None:
        path = self._ancestors(f"Cohort/{cohort}")
        return path[-1] if len(path) < COHORT_DEPTH_MAX else None

    def _tree(self, name: str) -> str | None:
        """Return a name for the tree of an object; None for all trees that are too deep."""
        path = self._ancestors(name)
        if len(path) < COHORT_DEPTH_MAX:
            return path[-1]
        return min(path[path.index(path[-1]) :]) if path.count(path[-1]) > 1 else None

    def _cycle(self, cohort: str) -> str:
        """Return what is wrong with a cohort that has no root; '' if it only hangs off a cycle."""
        names = [name.partition("/")[2] for name in self._ancestors(f"Cohort/{cohort}")]
        if cohort in names[1:]:
            return f"the cohorts form a cycle ({' > '.join(names[: names.index(cohort, 1) + 1])})"
        is_deep = len(set(names)) == len(names)
        return f"the cohorts are nested {COHORT_DEPTH_MAX} deep or more" if is_deep else ""


def _text(item: CustomObject, path: str) -> str:
    """Return a string field of a malformed object, if that much of it can be read."""
    with suppress(MalformedObjectError):
        return to_field(item.resource)[path].text()
    return ""
