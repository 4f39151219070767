"""Makes a running workload keep its count when the next manifest has no `spec.replicas`."""

from collections.abc import AsyncIterator
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.errors import SpringtideError
from springtide.edge.cluster.errors import ConflictError
from springtide.edge.cluster.kinds import ObjectRef, TypedResource, WatchScope
from springtide.edge.kube import KubeCluster
from springtide.replicas.wire.applied_counts import (
    LAST_APPLIED,
    WorkloadName,
    last_applied_without_count,
    release_without_count,
)
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.schema import ApiStruct

MANAGER: Final = "springtide-keep-count"
ATTEMPTS_MAX: Final = 10
"""A controller may write the workload between our read and our write."""
_KUBECTL_MANAGER: Final = "kubectl-client-side-apply"
_SECRETS: Final = ApiResource(kind="Secret", plural="secrets")
_RELEASE_NAME: Final = "meta.helm.sh/release-name"
_RELEASE_NAMESPACE: Final = "meta.helm.sh/release-namespace"


class CountNotKeptError(SpringtideError):
    """The next apply may still reset the count; the message gives the remedy."""


class _Metadata(ApiStruct, frozen=True):
    name: str
    uid: str
    resource_version: str
    annotations: dict[str, str] = msgspec.field(default_factory=dict)


class _Spec(ApiStruct, frozen=True):
    replicas: int


class _Workload(ApiStruct, frozen=True):
    metadata: _Metadata
    spec: _Spec


class _Secret(ApiStruct, frozen=True):
    metadata: _Metadata
    data: dict[str, str] = msgspec.field(default_factory=dict)


async def keep_count(cluster: KubeCluster, target: ObjectRef) -> AsyncIterator[str]:
    """Yield a sentence for each change. None of them touches a pod, and a second run makes none."""
    name = WorkloadName(target.resource.kind, target.namespace, target.name)
    # 1. A server-side apply resets a field that its last manager drops.
    await _add_manager(cluster, target)
    # 2. A client-side apply resets a field that the tool's copy of the last manifest has.
    if await _edit_last_applied(cluster, target, name):
        yield "Removed spec.replicas from the manifest that kubectl last applied."
    annotations = (await _read(cluster, target)).metadata.annotations
    if release := annotations.get(_RELEASE_NAME):
        namespace = annotations.get(_RELEASE_NAMESPACE, target.namespace)
        # Every revision, because a rollback applies an old one.
        for secret in await _list_revisions(cluster, namespace, release):
            if await _edit_revision(cluster, secret, namespace, name):
                yield f"Removed spec.replicas from Helm's revision {secret.metadata.name}."


async def _read(cluster: KubeCluster, target: ObjectRef) -> _Workload:
    kind = TypedResource(target.resource, msgspec.json.Decoder(_Workload).decode)
    return await cluster.read(kind, target.name, namespace=target.namespace)


def _as_read(target: ObjectRef, metadata: _Metadata) -> ObjectRef:
    return replace(target, uid=metadata.uid, version=metadata.resource_version)


async def _add_manager(cluster: KubeCluster, target: ObjectRef) -> None:
    for _ in range(ATTEMPTS_MAX):
        workload = await _read(cluster, target)
        fields = {"spec": {"replicas": workload.spec.replicas}}
        try:
            await cluster.apply(_as_read(target, workload.metadata), fields, manager=MANAGER)
        except ConflictError:
            continue
        return
    raise _keeps_changing(target)


async def _edit_last_applied(cluster: KubeCluster, target: ObjectRef, name: WorkloadName) -> bool:
    for _ in range(ATTEMPTS_MAX):
        metadata = (await _read(cluster, target)).metadata
        if not (old := metadata.annotations.get(LAST_APPLIED)):
            return False
        try:
            new = last_applied_without_count(old, name)
        except ValueError as error:
            message = (
                f"{target} has an unreadable {LAST_APPLIED} ({error}); remove that annotation."
            )
            raise CountNotKeptError(message) from error
        if new == old:
            return False
        patch = {"metadata": {"annotations": {LAST_APPLIED: new}}}
        try:
            # A later server-side apply takes over the fields of whoever manages this annotation.
            await cluster.patch_object(_as_read(target, metadata), patch, manager=_KUBECTL_MANAGER)
        except ConflictError:
            continue
        return True
    raise _keeps_changing(target)


def _keeps_changing(target: ObjectRef) -> CountNotKeptError:
    return CountNotKeptError(f"{target} keeps changing; try again once its rollout has ended.")


async def _list_revisions(cluster: KubeCluster, namespace: str, release: str) -> list[_Secret]:
    scope = WatchScope(namespace=namespace, labels=f"owner=helm,name={release}")
    if secrets := await cluster.list_objects(_SECRETS, _Secret, scope):
        return secrets
    raise CountNotKeptError(
        f"The namespace {namespace} has no Secret of the Helm release {release}. If Helm stores it "
        "elsewhere, drop the field only with Helm 4's --server-side=true, which now keeps the "
        f"count. If Helm no longer manages the workload, remove its annotation {_RELEASE_NAME}."
    )


async def _edit_revision(
    cluster: KubeCluster, secret: _Secret, namespace: str, name: WorkloadName
) -> bool:
    target = ObjectRef(resource=_SECRETS, namespace=namespace, name=secret.metadata.name)
    old = secret.data.get("release", "")
    try:
        new = release_without_count(old, name)
    except ValueError as error:
        message = f"{target} is not a readable Helm release ({error}); check `helm history`."
        raise CountNotKeptError(message) from error
    if new == old:
        return False
    try:
        await cluster.patch_object(_as_read(target, secret.metadata), {"data": {"release": new}})
    except ConflictError as error:
        raise CountNotKeptError(f"{target} has changed; try again once Helm has ended.") from error
    return True
