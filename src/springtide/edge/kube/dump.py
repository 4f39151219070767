"""A whole cluster, read once: several kinds at a time, nothing written, nothing decoded.

What is not served or may not be listed is reported and left out, unless there is no answer without
it. The first fault that concerns the server as a whole ends everything that is on its way.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from springtide.base.verbosity import LogLevel, NullLogger, VerboseLogger
from springtide.edge.cluster.errors import (
    ClusterError,
    ForbiddenError,
    NotServedError,
    UnauthorizedError,
)
from springtide.edge.kube.connection import ConnectionOptions, connect
from springtide.edge.kube.discovery import ApiDiscovery
from springtide.edge.kube.pagination import list_pages
from springtide.edge.kube.retry import ApiBackoff
from springtide.edge.kube.transport import ApiGet, ApiResponse, Query
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.source import InputSource

CONCURRENCY_MAX: Final = 6

ProgressCallback = Callable[[str], None]
"""Told the name of each kind that has been read."""


_NULL_LOGGER: Final = NullLogger()


class ClusterDump(msgspec.Struct, frozen=True, kw_only=True):
    """What came: pages in the order of the resources, and the resources that did not come."""

    name: str
    sources: tuple[InputSource, ...] = ()
    denied: tuple[ApiResource, ...] = ()
    unserved: tuple[ApiResource, ...] = ()


def dump_cluster(
    access: ConnectionOptions,
    resources: Sequence[ApiResource],
    *,
    patience: ApiBackoff,
    progress: ProgressCallback,
    tell: VerboseLogger = _NULL_LOGGER,
) -> ClusterDump:
    """Return what the cluster has of these resources, or raise ClusterFault."""
    return asyncio.run(_dump(access, resources, patience, progress, tell))


async def _dump(
    access: ConnectionOptions,
    resources: Sequence[ApiResource],
    patience: ApiBackoff,
    progress: ProgressCallback,
    tell: VerboseLogger,
) -> ClusterDump:
    async with await connect(access) as connection:
        turns = asyncio.Semaphore(CONCURRENCY_MAX)
        get = _with_logging(connection.get, tell)
        discovery = ApiDiscovery(get, patience)
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [
                    group.create_task(
                        _list_resource(get, each, patience, progress, turns, discovery=discovery)
                    )
                    for each in resources
                ]
        except* ClusterError as faults:
            raise _first(faults) from None
        return _collect(connection.name, resources, [task.result() for task in tasks])


async def _list_resource(
    get: ApiGet,
    resource: ApiResource,
    patience: ApiBackoff,
    progress: ProgressCallback,
    turns: asyncio.Semaphore,
    *,
    discovery: ApiDiscovery,
) -> list[bytes] | ClusterError:
    async with turns:
        versions = await discovery.versions(resource)
        if not versions:
            return NotServedError(f"The cluster does not serve {resource.name}.")
        served = msgspec.structs.replace(resource, versions=versions)
        try:
            found = await list_pages(get, served, patience=patience)
        except NotServedError as fault:
            return fault
        except UnauthorizedError:
            raise
        except ForbiddenError as fault:
            if resource.is_essential:
                raise ForbiddenError(_essential(resource, fault)) from fault
            return fault
        progress(resource.name)
        return found


def _with_logging(get: ApiGet, tell: VerboseLogger) -> ApiGet:
    """Return what asks and tells it; neither credentials nor bodies are told."""
    if not tell.hears(LogLevel.REQUEST):
        return get

    async def telling(path: str, query: Query) -> ApiResponse:
        answer = await get(path, query)
        size = len(answer.body)
        tell(LogLevel.REQUEST, "cluster_asked", path=path, status=answer.status, bytes=size)
        return answer

    return telling


def _first(faults: BaseExceptionGroup[ClusterError]) -> ClusterError:
    fault = faults.exceptions[0]
    return fault if isinstance(fault, ClusterError) else _first(fault)


def _essential(resource: ApiResource, fault: ForbiddenError) -> str:
    return (
        f"{fault} Without {resource.name} there is no answer: have somebody grant the right to list "
        "them in the whole cluster, or give a dump that somebody else has made."
    )


def _collect(
    name: str, resources: Sequence[ApiResource], outcomes: Sequence[list[bytes] | ClusterError]
) -> ClusterDump:
    pairs = list(zip(resources, outcomes, strict=True))
    return ClusterDump(
        name=name,
        sources=tuple(
            InputSource(f"cluster {name}, {resource.name}", page)
            for resource, outcome in pairs
            if not isinstance(outcome, ClusterError)
            for page in outcome
        ),
        denied=tuple(
            resource for resource, outcome in pairs if isinstance(outcome, ForbiddenError)
        ),
        unserved=tuple(
            resource
            for resource, outcome in pairs
            if isinstance(outcome, NotServedError) and not resource.is_optional
        ),
    )
