"""Takes the marks of some servers off every object, and deletes the pods that they have created."""

import asyncio
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.owners import scheduler_names
from springtide.base.annotations import ANCHOR_LABEL, SUSPENDED_LABEL, UNTRACKED_LABEL
from springtide.base.taints import Taint
from springtide.edge.cluster import (
    NODES,
    PODS,
    ClusterError,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    NotServedError,
    ObjectRef,
    TypedResource,
    WatchScope,
)
from springtide.edge.kube import KubeCluster
from springtide.model.gang import VOLCANO_SCHEDULER
from springtide.model.move import MOVE_ANNOTATION, MoveMark
from springtide.model.workload import HASH_LABEL
from springtide.state.marks import CREATED_PODS, MARKS, Mark, Server, removal
from springtide.state.shared_taints import ScaledNodes
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.eviction_terms import FIELD_MANAGER, SUSPENDED_RESOURCES
from springtide.wire.k8s.job_tracking import with_tracking
from springtide.wire.k8s.successors import FIRST_TO_GO
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.metadata import LiveObject

RESOURCES: Final = (
    # A placeholder can still buy a node, and a claim can still pass its marks on to one.
    PODS,
    ApiResource(kind="NodeClaim", plural="nodeclaims", group="karpenter.sh", is_optional=True),
    ApiResource(
        kind="Machine",
        plural="machines",
        group="cluster.x-k8s.io",
        versions=("v1beta2", "v1beta1"),
        is_optional=True,
    ),
    NODES,
)
_WRITERS: Final = 8
_ATTEMPTS: Final = 5


class _Spec(Schema, frozen=True):
    taints: list[dict[str, Any]] | None = None
    scheduler_name: str = ""
    node_name: str = ""


class _Status(Schema, frozen=True):
    conditions: list[dict[str, Any]] | None = None
    nominated_node_name: str = ""


class _Job(LiveObject, frozen=True):
    spec: dict[str, Any] = msgspec.field(default_factory=dict)


class _Object(LiveObject, frozen=True):
    spec: _Spec = _Spec()
    status: _Status = _Status()


class MarkRemover(msgspec.Struct, kw_only=True):
    """One error stops nothing else. `doubtful` has the taints, by key and node, that may not be ours.

    `node_taints` has the taints that each node had, whoever has set them.
    """

    cluster: KubeCluster
    servers: Collection[Server]
    scheduler_name: str
    scaled: ScaledNodes
    report: Callable[[str], None]
    errors: list[str] = []
    doubtful: set[tuple[str, str]] = set()
    node_taints: dict[str, list[Taint]] = {}

    async def run(self) -> None:
        kinds = {kind for mark in MARKS if mark.server in self.servers for kind in mark.kinds}
        for resource in RESOURCES:
            try:
                if resource.kind in kinds or (resource == NODES and Server.GANG in self.servers):
                    await self._clean_all(resource)
            except ClusterError as error:
                self.errors.append(str(error))
        for resource in SUSPENDED_RESOURCES if Server.GANG in self.servers else ():
            try:
                with suppress(NotServedError):  # Its operator has been uninstalled too.
                    await self._resume_all(resource)
            except ClusterError as error:
                self.errors.append(str(error))

    async def _resume_all(self, resource: ApiResource) -> None:
        served = await self.cluster.discover(resource)
        if served is None:
            return
        for item in await self.cluster.list_objects(
            served, _Job, WatchScope(labels=SUSPENDED_LABEL)
        ):
            if self.scheduler_name not in scheduler_names({"spec": item.spec}):
                continue
            meta = item.metadata
            ref = ObjectRef(resource=served, namespace=meta.namespace, name=meta.name, uid=meta.uid)
            with suppress(NotFoundError):
                await self.cluster.apply(ref, {}, manager=FIELD_MANAGER)
                # The apply leaves the label on a user's copy of a suspended job.
                await self.cluster.patch(ref, MetadataPatch(labels={SUSPENDED_LABEL: None}))
                self.report(f"Resumed {ref}.")

    async def _clean_all(self, resource: ApiResource) -> None:
        served = await self.cluster.discover(resource) if resource.is_optional else resource
        if served is None:
            return
        items = await self.cluster.list_objects(served, _Object)
        if resource == NODES:
            for node in items:
                taints = msgspec.convert(node.spec.taints or [], list[Taint])
                self.node_taints[node.metadata.name] = taints
        # A filler without its anchor would buy a node.
        for is_anchor in (False, True):
            queue = (item for item in items if (ANCHOR_LABEL in item.metadata.labels) == is_anchor)
            await asyncio.gather(*(self._work(served, queue) for _ in range(_WRITERS)))

    async def _work(self, resource: ApiResource, queue: Iterator[_Object]) -> None:
        for item in queue:
            try:
                with suppress(NotFoundError):
                    await self._retry(resource, item)
            except ClusterError as error:
                self.errors.append(str(error))

    async def _retry(self, resource: ApiResource, item: _Object) -> None:
        """A write holds only for the version that was read, so a user's new value is never lost."""
        name, namespace = item.metadata.name, item.metadata.namespace
        for _ in range(_ATTEMPTS - 1):
            with suppress(ConflictError):
                return await self._clean(resource, item)
            typed = TypedResource(resource, msgspec.json.Decoder(_Object).decode)
            item = await self.cluster.read(typed, name, namespace=namespace)
        return await self._clean(resource, item)

    async def _clean(self, resource: ApiResource, item: _Object) -> None:
        meta, spec = item.metadata, item.spec
        ref = ObjectRef(resource=resource, namespace=meta.namespace, name=meta.name, uid=meta.uid)
        if resource == PODS and any(
            own.include(meta.name, meta.labels)
            and self._is_gone(own.server, meta.labels[own.label])
            for own in CREATED_PODS
        ):
            await self.cluster.delete(ref, grace_s=0)
            self.report(f"Deleted {ref}.")
            return
        move = MoveMark.of(meta.annotations)
        is_extra = HASH_LABEL not in meta.labels and not meta.deletion_timestamp
        if move and is_extra and self._is_gone(Server.GANG, spec.scheduler_name):
            await self._undo(move, replace(ref, version=meta.resource_version), item.status)
            return
        marks = [
            mark
            for mark in MARKS
            if resource.kind in mark.kinds and self._is_gone(mark.server, spec.scheduler_name)
        ]
        for taint in spec.taints or ():
            shared = [mark for mark in marks if mark.is_shared and mark.key == taint["key"]]
            if shared and not self.scaled.has_set(meta.name, taint.get("value", "")):
                marks.remove(*shared)
                self.doubtful.add((taint["key"], meta.name))
        patch, keys = _patch(marks, item)
        if keys:
            await self.cluster.patch_object(replace(ref, version=meta.resource_version), patch)
            self.report(f"Cleaned {ref}: {', '.join(keys)}.")
        # An autoscaler keeps a node for its nominee, and only the pod's scheduler would end that.
        is_nominee = item.status.nominated_node_name and not spec.node_name
        if is_nominee and self._is_gone(Server.GANG, spec.scheduler_name) and self._is_standalone:
            await self.cluster.patch_status(ref, {"nominatedNodeName": None})
            self.report(f"Cleaned {ref}: nominatedNodeName.")

    async def _undo(self, move: MoveMark, successor: ObjectRef, status: _Status) -> None:
        """End a move as the scheduler would: a successor that serves is left to its ReplicaSet."""
        if any((c["type"], c["status"]) == ("Ready", "True") for c in status.conditions or ()):
            annotations = {**FIRST_TO_GO, MOVE_ANNOTATION: None}
            await self.cluster.patch(
                successor, MetadataPatch(annotations, {HASH_LABEL: move.revision})
            )
        else:
            await self.cluster.delete(successor)
        self.report(f"Undid the move of {move.replica} to {successor}.")

    def _is_gone(self, server: Server, scheduler: str) -> bool:
        """A gang scheduler of another name may still run."""
        is_other = server is Server.GANG and scheduler != self.scheduler_name
        return server in self.servers and not is_other

    @property
    def _is_standalone(self) -> bool:
        return self.scheduler_name != VOLCANO_SCHEDULER


def _patch(marks: Collection[Mark], item: _Object) -> tuple[dict[str, Any], list[str]]:
    """Return the merge patch that undoes the marks, and the keys that it changes."""
    annotations = removal(marks, "annotation", item.metadata.annotations)
    labels = removal(marks, "label", item.metadata.labels)
    patch: dict[str, Any] = {"metadata": {"annotations": annotations, "labels": labels}}
    if UNTRACKED_LABEL in labels and not item.metadata.deletion_timestamp:
        patch["metadata"]["finalizers"] = with_tracking(item.metadata.finalizers)
    taints = item.spec.taints or []
    ours = [t for t in taints if removal(marks, "taint", {t["key"]: t.get("value", "")})]
    if ours:
        patch["spec"] = {"taints": [taint for taint in taints if taint not in ours]}
    return patch, [*annotations, *labels, *(taint["key"] for taint in ours)]
