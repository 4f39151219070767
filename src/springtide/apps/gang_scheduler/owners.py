"""Reads the workload that owns a pod or a PodGroup, and finds the object to record Events on."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext
from springtide.base.labels import is_subdomain
from springtide.edge.cluster import ClusterError, NotFoundError, NotServedError, TypedResource
from springtide.model.event import ObjectReference
from springtide.model.gang import GangApi
from springtide.model.gang_job import Job
from springtide.model.pod import Owner, Pod
from springtide.wire.k8s.api_resources import QUEUED_WORKLOADS, ApiResource

_OPERATORS_DEFAULT: Final = "volcano"
"""The scheduler that operators give to the pods of a Volcano PodGroup if none is named."""
_GROUP_VERSIONS: Final[dict[str, str]] = {GangApi.COSCHEDULING: "v1alpha1"}
_DEPLOYMENTS: Final = ApiResource(kind="Deployment", plural="deployments", group="apps")
_TOLD_WORKLOADS: Final = (*QUEUED_WORKLOADS, _DEPLOYMENTS)
"""A Deployment is read only for its uid, which its pods do not have."""
_APPS_KINDS: Final = frozenset({"ReplicaSet", "StatefulSet"})


def is_readable(kind: str) -> bool:
    return any(resource.kind == kind for resource in QUEUED_WORKLOADS)


async def read_owner(
    context: GangContext,
    namespace: str,
    owner: Owner,
    resources: Sequence[ApiResource] = QUEUED_WORKLOADS,
) -> dict[str, Any] | None:
    """Return an owner's object, or None if it is gone or of another kind.

    An owner without a uid matches by its name. A failed request raises `ClusterError`.
    """
    # The name may come from a label, which can hold what no object is called.
    if not is_subdomain(owner.name):
        return None
    for resource in resources:
        if resource.kind != owner.kind:
            continue
        for version in resource.versions:
            kind = TypedResource[Any](replace(resource, versions=(version,)), msgspec.json.decode)
            try:
                obj: dict[str, Any] = await context.cluster.read(
                    kind, owner.name, namespace=namespace
                )
            except NotFoundError, NotServedError:
                continue
            if owner.uid in {"", obj["metadata"]["uid"]}:
                return obj
    return None


def group_or_pod(job: Job, pod: Pod) -> ObjectReference:
    """Return a job's stored PodGroup, or else the pod."""
    group = job.group
    if group is None or not group.uid:
        return ObjectReference(kind="Pod", name=pod.name, namespace=pod.namespace, uid=pod.uid)
    return ObjectReference(
        kind="PodGroup",
        name=group.name,
        namespace=group.namespace,
        uid=group.uid,
        api_version=f"{group.api}/{_GROUP_VERSIONS.get(group.api, 'v1beta1')}",
    )


async def users_object(context: GangContext, job: Job, pod: Pod) -> ObjectReference:
    """Return the object that a user made to get this pod, or the nearest one that is known.

    The reference has the object's uid, by which `kubectl describe` finds Events.
    """
    owner = pod.owner
    if owner is None:
        return group_or_pod(job, pod)
    kind, _, name = job.workload.split("/", 2)
    is_own = (kind, name) == (owner.kind, owner.name)
    workload = owner if is_own else Owner(kind=kind, name=name, uid="")
    with suppress(ClusterError):
        if obj := await read_owner(context, pod.namespace, workload, _TOLD_WORKLOADS):
            return _outer_reference(obj)
    return ObjectReference(
        kind=owner.kind,
        name=owner.name,
        namespace=pod.namespace,
        uid=owner.uid,
        api_version="apps/v1" if owner.kind in _APPS_KINDS else "",
    )


def _outer_reference(obj: dict[str, Any]) -> ObjectReference:
    """Return the controller of a workload, such as a CronJob or a TrainJob, or else the workload."""
    metadata = obj["metadata"]
    controllers = [item for item in metadata.get("ownerReferences", ()) if item.get("controller")]
    outer = controllers[0] if controllers else obj | metadata
    return ObjectReference(
        kind=outer["kind"],
        name=outer["name"],
        namespace=metadata["namespace"],
        uid=outer["uid"],
        api_version=outer["apiVersion"],
    )


def scheduler_names(owner: dict[str, Any]) -> set[str]:
    """Return the schedulers that a workload names for its pods."""
    return set(_scheduler_names(owner.get("spec"))) or {_OPERATORS_DEFAULT}


def _scheduler_names(value: object) -> Iterator[str]:
    if isinstance(value, dict):
        if isinstance(name := value.get("schedulerName"), str) and name:
            yield name
        value = list(value.values())
    for item in value if isinstance(value, list) else ():
        yield from _scheduler_names(item)
