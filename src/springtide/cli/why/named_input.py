"""Reads no more namespaces of a live cluster than the answer on some names needs.

`state.other_namespaces` has the rule. A first look at the cluster only guesses what that rule will
ask for, so a wrong guess costs time, and changes no answer.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.why.selection.job_names import is_kind, namespace_of, parse_kind
from springtide.apps.why.selection.pod_names import (
    DEFAULT_NAMESPACE,
    PodSelection,
    UnknownNameError,
)
from springtide.base.labels import is_subdomain
from springtide.cli.cluster_input import is_namespace, new_backoff, translate_errors
from springtide.edge import kube
from springtide.edge.kube.pagination import list_pages
from springtide.edge.kube.request_limit import RequestLimit
from springtide.edge.kube.transport import ApiGet
from springtide.state.other_namespaces import OtherNamespacesError
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.api_resources import JOBS, PODS, RESOURCES, ApiResource
from springtide.wire.k8s.installation import DEPLOYMENTS

NAMES_MAX: Final = 8
NAMESPACES_MAX: Final = 4
"""With more names or namespaces, one list of the whole cluster takes fewer requests."""
_NOT_FOUND: Final = 404
_LIST_ERRORS: Final = (
    kube.ApiServerError,
    kube.ForbiddenError,
    kube.NotServedError,
    msgspec.ValidationError,
)
_NO_JOBS: Final = frozenset({"LimitRange", "LocalQueue", "PersistentVolumeClaim", "ResourceQuota"})
_LOCAL: Final = (*(resource for resource in RESOURCES if resource.is_local), DEPLOYMENTS)


class _Owner(msgspec.Struct, frozen=True):
    kind: str = ""
    name: str = ""


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    namespace: str = ""
    labels: dict[str, str] = {}
    owner_references: tuple[_Owner, ...] = ()


class _Object(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: msgspec.Raw = msgspec.Raw(b"{}")


class _Page(msgspec.Struct, frozen=True):
    items: tuple[_Object, ...] | None = None


def explain_named[AnswerT](
    selection: PodSelection,
    session: kube.ClusterSession,
    read: Callable[[kube.NamespaceChooser | None], DecodedInput],
    explain: Callable[[DecodedInput], AnswerT],
) -> AnswerT:
    """Return the answer on the smallest input that decides it. Raises the errors of both steps."""
    if not _is_worth_narrowing(selection):
        return explain(read(None))
    with suppress(OtherNamespacesError):
        decoded = read(partial(_first_look, selection))
        try:
            return explain(decoded)
        except UnknownNameError:
            if not decoded.only_namespaces:
                raise
            # The message suggests an object of that name in any namespace, or else a similar name
            # in its own. If that namespace is empty, it was probably not the one that was meant.
            others = _namespaces_of_namesakes(selection, decoded, session)
            if not others and _has_neighbours(selection, decoded):
                raise
        if 0 < len(others) <= NAMESPACES_MAX:
            return explain(read(partial(_given, others | decoded.only_namespaces)))
    return explain(read(None))


def _is_worth_narrowing(selection: PodSelection) -> bool:
    """No text but a valid name may become part of a request."""
    if len(selection.pods) > NAMES_MAX or len(selection.namespaces) > NAMESPACES_MAX:
        return False
    names = _object_names(selection)
    return all(map(is_subdomain, names)) and all(map(is_namespace, _own_namespaces(selection)))


def _object_names(selection: PodSelection) -> set[str]:
    """Return the names without their kinds and namespaces."""
    return {name.rpartition("/")[2] for name in _joined(selection)}


def _joined(selection: PodSelection) -> Sequence[str]:
    """Return `KIND A B` as `KIND/A KIND/B`."""
    first, *others = selection.pods
    return [f"{first}/{name}" for name in others] if others and is_kind(first) else selection.pods


def _own_namespaces(selection: PodSelection) -> set[str]:
    """Return the default namespace, and those in `KIND/NAMESPACE/NAME`."""
    named = (name.split("/")[-2] for name in selection.pods if name.count("/") > 1)
    return {selection.namespace or DEFAULT_NAMESPACE, *named}


def _likely_namespaces(selection: PodSelection) -> set[str]:
    return {namespace_of(name, selection.namespace) for name in _joined(selection)}


async def _given(namespaces: Collection[str], _get: ApiGet) -> Collection[str]:
    return namespaces


async def _first_look(selection: PodSelection, get: ApiGet) -> Collection[str]:
    """Return the namespaces in which the names may be, or none if one of them seems to wait."""
    # In `a/b`, `a` is a namespace or a kind.
    own = _own_namespaces(selection)
    doubtful = sorted(filter(is_namespace, selection.namespaces - own))
    unbound = replace(PODS, field_selector="spec.nodeName=")
    likely = sorted(filter(is_namespace, _likely_namespaces(selection)))
    pods, jobs, replies = await asyncio.gather(
        _list(get, (replace(unbound, namespace=name) for name in likely)),
        _list(get, _named_jobs(selection)),
        asyncio.gather(*(get(f"/api/v1/namespaces/{name}", ()) for name in doubtful)),
    )
    names = _object_names(selection)
    if any(not names.isdisjoint(_names_on(pod.metadata)) for pod in pods):
        return ()
    # A job in a queue has no pods yet.
    if any(b'"suspend":true' in bytes(job.spec) for job in jobs):
        return ()
    pairs = zip(doubtful, replies, strict=True)
    return own | {name for name, reply in pairs if reply.status != _NOT_FOUND}


def _named_jobs(selection: PodSelection) -> Iterator[ApiResource]:
    """Yield a list for each name. One without a kind is most likely a Job's."""
    for word in _joined(selection):
        name, namespace = word.rpartition("/")[2], namespace_of(word, selection.namespace)
        kind, group = parse_kind(word) or (JOBS.kind, JOBS.group)
        for resource in _LOCAL:
            if resource.kind == kind and group in {"", resource.group} and is_namespace(namespace):
                yield replace(resource, namespace=namespace, field_selector=f"metadata.name={name}")


def _names_on(pod: _Metadata) -> Iterator[str]:
    """Yield what a pod's job may be called. Nearly every operator puts that name into a label."""
    yield pod.name
    yield from pod.labels.values()
    for owner in pod.owner_references:
        yield owner.name.rpartition("-")[0] if owner.kind == "ReplicaSet" else owner.name


def _namespaces_of_namesakes(
    selection: PodSelection, decoded: DecodedInput, session: kube.ClusterSession
) -> set[str]:
    """Return the unread namespaces in which a pod or a workload has one of the names."""
    kinds = (decoded.listed_kinds | {DEPLOYMENTS.kind}) - _NO_JOBS
    lists = [
        replace(resource, field_selector=f"metadata.name={name}")
        for name in sorted(_object_names(selection))
        for resource in _LOCAL
        if resource.kind in kinds
    ]
    with translate_errors():
        found = session.run(lambda connection: _list(RequestLimit(connection).get, lists))
    namespaces = {item.metadata.namespace for item in found} - decoded.only_namespaces
    return set(filter(is_namespace, namespaces))


def _has_neighbours(selection: PodSelection, decoded: DecodedInput) -> bool:
    """Return whether the namespace of each name has any pod or workload."""
    used = {pod.namespace for pod in decoded.pods} | {key.namespace for key in decoded.workloads}
    return _likely_namespaces(selection) <= used


async def _list(get: ApiGet, resources: Iterable[ApiResource]) -> list[_Object]:
    """Return the objects of the lists that succeed. The read of the cluster reports the others."""

    async def objects(resource: ApiResource) -> list[_Object]:
        found: list[_Object] = []
        with suppress(*_LIST_ERRORS):
            for page in await list_pages(get, resource, backoff=new_backoff()):
                found += msgspec.json.decode(page, type=_Page).items or ()
        return found

    # Trying the versions in turn would cost a round trip for each that is not served.
    lists = (replace(item, versions=(version,)) for item in resources for version in item.versions)
    return list(chain.from_iterable(await asyncio.gather(*map(objects, lists))))
