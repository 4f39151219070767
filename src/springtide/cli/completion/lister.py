"""The process that `name_lookup` starts. It prints names as JSON, and may fail in any way."""

import asyncio
import os
import sys
from typing import Final

import msgspec

from springtide.apps.why.selection.job_names import is_kind, namespace_of, parse_kind
from springtide.apps.why.selection.pod_names import is_pod_kind
from springtide.cli.cluster_input import is_namespace
from springtide.edge import kube
from springtide.edge.kube.kubeconfig import context_names
from springtide.edge.kube.request_limit import CONCURRENCY_MAX
from springtide.edge.kube.transport import ApiRequest
from springtide.wire.k8s.api_resources import resources_of
from springtide.wire.k8s.kinds import API_KINDS
from springtide.wire.k8s.schema.meta import Metadata

_OBJECTS_MAX: Final = 500
_OK: Final = 200
_METADATA_ONLY: Final = (
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
)
_WORKLOADS: Final = frozenset(
    k.name for k in API_KINDS if k.field == "workloads" and k.is_namespaced
)


class _Query(msgspec.Struct, frozen=True, kw_only=True):
    """What to list, and the parameters that are on the command line."""

    subject: str
    incomplete: str
    kubeconfig: str = ""
    context: str = ""
    namespace: str = ""
    as_user: str = ""
    as_group: tuple[str, ...] = ()
    arguments: tuple[str, ...] = ()


class _Item(msgspec.Struct, frozen=True):
    metadata: Metadata


class _Page(msgspec.Struct, frozen=True):
    items: list[_Item] | None = None


async def _names(query: _Query, path: str) -> list[str]:
    if query.subject == "contexts":
        return context_names(path, os.environ)
    user = kube.Impersonation(user=query.as_user, groups=query.as_group)
    options = kube.ConnectionOptions(kubeconfig=path, context=query.context, acts_as=user)
    async with await kube.connect(options) as connection:
        if query.subject == "namespaces":
            return [item.name for item in await _list(connection, "Namespace", "")]
        default = query.namespace or kube.context_namespace(path, query.context, os.environ)
        return await _jobs(connection, query, default)


async def _jobs(connection: kube.KubeConnection, query: _Query, default: str) -> list[str]:
    """Return the names in the form that the word has begun, such as `job/` or `team-a/`."""
    name = query.incomplete
    typed = name[: name.rfind("/") + 1]
    if query.arguments and is_kind(query.arguments[0]):
        name = f"{query.arguments[0]}/{name}"
    kind = ""
    if "/" in name and is_pod_kind(name.partition("/")[0]):
        kind, name = "Pod", name.partition("/")[2]
    elif "/" in name and (parsed := parse_kind(name)):
        kind = parsed[0]
    namespace = namespace_of(name, default)
    if not is_namespace(namespace):
        return []
    if kind:
        return [typed + item.name for item in await _list(connection, kind, namespace)]
    workloads = await _workloads(connection, namespace)
    names = [f"{kind.lower()}/{name}" for kind, name in workloads]
    # An empty word would be offered each job twice.
    if query.incomplete:
        names += (typed + name for _, name in workloads)
    return names


async def _workloads(connection: kube.KubeConnection, namespace: str) -> list[tuple[str, str]]:
    """Return the kinds and names of the workloads that are not part of another."""
    slots, found = asyncio.Semaphore(CONCURRENCY_MAX), []

    async def add(kind: str) -> None:
        async with slots:
            for item in await _list(connection, kind, namespace):
                owners = {owner.kind for owner in item.owner_references}
                if owners.isdisjoint(_WORKLOADS):
                    found.append((kind, item.name))

    # The old ReplicaSets of each Deployment would make the longest list.
    await asyncio.gather(*map(add, _WORKLOADS - {"ReplicaSet"}))
    return found


async def _list(connection: kube.KubeConnection, kind: str, namespace: str) -> list[Metadata]:
    """Return the first objects of a kind, or none if it is forbidden or not served."""
    objects: list[Metadata] = []
    for (resource,) in (resources_of(item) for item in API_KINDS if item.name == kind):
        for version in resource.versions:
            request = ApiRequest(
                method="GET",
                path=resource.path(version, namespace),
                query=[("limit", str(_OBJECTS_MAX))],
                headers={"Accept": _METADATA_ONLY},
            )
            response = await connection.send(request)
            if response.status == _OK:
                page = msgspec.json.decode(response.body, type=_Page)
                objects += (item.metadata for item in page.items or ())
                break
    return objects


def main() -> None:
    query = msgspec.json.decode(sys.argv[1], type=_Query)
    # The shell has not expanded the words yet.
    path = os.path.expanduser(os.path.expandvars(query.kubeconfig))  # noqa: PTH111 - keeps '' empty
    sys.stdout.buffer.write(msgspec.json.encode(asyncio.run(_names(query, path))))


if __name__ == "__main__":
    main()
