"""Lists a whole cluster once, several kinds at a time, without decoding.

Nodes and pods can be consumed page by page, while the server prepares the next page. Forbidden and
unserved resources are reported and skipped, unless they are essential. Any other error cancels the
remaining requests.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from importlib import import_module
from types import ModuleType
from typing import Final

import msgspec

from springtide.base.verbosity import NullLogger, VerboseLogger
from springtide.edge.cluster.errors import (
    ApiServerError,
    ClusterError,
    ForbiddenError,
    NotServedError,
    UnauthorizedError,
)
from springtide.edge.kube.connection import ConnectionOptions, KubeConnection
from springtide.edge.kube.discovery import ApiDiscovery
from springtide.edge.kube.pagination import iter_bodies, list_pages
from springtide.edge.kube.read_ahead import reading_ahead
from springtide.edge.kube.request_limit import RequestLimit
from springtide.edge.kube.retry import ApiBackoff
from springtide.edge.kube.session import ClusterSession, run_connected
from springtide.edge.kube.transport import ApiGet
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.source import InputSource

PAGES_AHEAD_MAX: Final = 2
"""Pages of one resource that wait to be consumed."""

ProgressCallback = Callable[[str], None]
"""Receives the name of each kind once it is listed."""
PageConsumer = Callable[[InputSource], None]
NamespaceChooser = Callable[[ApiGet], Awaitable[Collection[str]]]
"""Returns the namespaces in which to list the local resources, or none for all."""
_Outcome = list[bytes] | ClusterError

_NULL_LOGGER: Final = NullLogger()


class ClusterDump(msgspec.Struct, frozen=True, kw_only=True):
    """The list pages in resource order, and which resources could or could not be listed.

    `read_at_s` is the API server's time at the end, in Unix seconds. If there are
    `only_namespaces`, the local resources were listed in no others.
    """

    name: str
    read_at_s: float = 0.0
    sources: tuple[InputSource, ...] = ()
    denied: tuple[ApiResource, ...] = ()
    unserved: tuple[ApiResource, ...] = ()
    listed: tuple[ApiResource, ...] = ()
    only_namespaces: frozenset[str] = frozenset()

    @property
    def forbidden_kinds(self) -> frozenset[str]:
        return frozenset(resource.kind for resource in self.denied)


def dump_cluster(
    access: ConnectionOptions | ClusterSession,
    resources: Sequence[ApiResource],
    *,
    patience: ApiBackoff,
    progress: ProgressCallback,
    tell: VerboseLogger = _NULL_LOGGER,
    consume: PageConsumer | None = None,
    preload: Sequence[str] = (),
    choose: NamespaceChooser | None = None,
) -> ClusterDump:
    """List these resources. A session logs as its options say, not to `tell`. Raises `ClusterError`.

    `consume` receives the pages of the essential resources in order, and the result omits them. As
    those lists cannot be restarted, the caller gets a `GoneError` if one expires. The local
    resources wait for `choose`, while the others are listed.

    A thread imports the modules in `preload` while the server responds. Two threads that import at
    once can deadlock, so it starts after the login, and ends before `consume` or the caller runs.
    """
    if isinstance(access, ConnectionOptions):
        access = msgspec.structs.replace(access, log=tell)

    async def dump(connection: KubeConnection) -> ClusterDump:
        with ThreadPoolExecutor(max_workers=1) as importer:
            imports = [importer.submit(import_module, name) for name in preload]
            lister = _Lister(connection, patience, progress, choose)
            return await lister.dump(resources, consume, imports)

    return run_connected(access, dump)


class _Lister:
    def __init__(
        self,
        connection: KubeConnection,
        backoff: ApiBackoff,
        progress: ProgressCallback,
        choose: NamespaceChooser | None,
    ) -> None:
        self._connection = connection
        self._backoff = backoff
        self._progress = progress
        self._choose = choose
        self._limit = RequestLimit(connection)
        self._discovery = ApiDiscovery(self._limit.get, backoff)

    async def dump(
        self,
        resources: Sequence[ApiResource],
        consume: PageConsumer | None,
        imports: Sequence[Future[ModuleType]],
    ) -> ClusterDump:
        essential = [resource for resource in resources if resource.is_essential]
        queues = {
            resource: asyncio.Queue[bytes](PAGES_AHEAD_MAX) for resource in essential if consume
        }
        try:
            async with asyncio.TaskGroup() as group:
                chosen = group.create_task(self._namespaces())
                tasks = [
                    group.create_task(self._list(resource, chosen, queues.get(resource)))
                    for resource in resources
                ]
                for module in imports:
                    await asyncio.wrap_future(module)
                for resource, queue in queues.items():
                    while consume and (page := await queue.get()):
                        # Lets the next request leave before the consumer blocks the loop.
                        await asyncio.sleep(0)
                        consume(_source(self._connection.name, resource, page))
        except ExceptionGroup as errors:
            first = errors.exceptions[0]
            raise first from first.__cause__
        dump = _collect(self._connection, resources, [task.result() for task in tasks])
        return msgspec.structs.replace(dump, only_namespaces=chosen.result())

    async def _namespaces(self) -> frozenset[str]:
        return frozenset(await self._choose(self._limit.get)) if self._choose else frozenset()

    async def _list(
        self,
        resource: ApiResource,
        chosen: Awaitable[frozenset[str]],
        queue: asyncio.Queue[bytes] | None,
    ) -> _Outcome:
        """Return the pages, or put them into `queue`, followed by an empty one."""
        versions = await self._discovery.versions(resource)
        if not versions:
            return NotServedError(f"The cluster does not serve {resource.name}.")
        namespaces = [resource.namespace]
        if resource.is_local and not resource.namespace:
            namespaces = sorted(await chosen) or namespaces
        pages: list[bytes] = []
        try:
            for namespace in namespaces:
                part = msgspec.structs.replace(resource, versions=versions, namespace=namespace)
                async with reading_ahead(self._limit.send) as get:
                    if queue is None:
                        pages += await list_pages(get, part, backoff=self._backoff)
                        continue
                    async for page in iter_bodies(get, part, versions[0], backoff=self._backoff):
                        await queue.put(page)
            if queue is not None:
                await queue.put(b"")
        except NotServedError as error:
            if resource.is_essential:
                remedy = "Check that the kubeconfig points to an API server."
                raise NotServedError(f"{error} {remedy}") from error
            return error
        except UnauthorizedError:
            raise
        except ForbiddenError as error:
            if resource.is_essential:
                raise ForbiddenError(essential_message(resource, error)) from error
            return error
        except ApiServerError as error:
            if not resource.is_dispensable:
                raise
            return error
        self._progress(resource.name)
        return pages


def _source(cluster: str, resource: ApiResource, page: bytes) -> InputSource:
    return InputSource(f"cluster {cluster}, {resource.name}", page)


def essential_message(resource: ApiResource, error: ForbiddenError) -> str:
    return (
        f"{error} Listing {resource.name} is required: request cluster-wide RBAC permission to "
        "list them, or use a dump instead."
    )


def is_unserved(resource: ApiResource, outcome: object) -> bool:
    """Return whether the server has failed to provide a resource that it should have."""
    if isinstance(outcome, ApiServerError):
        return resource.is_dispensable
    return isinstance(outcome, NotServedError) and not resource.is_optional


def _collect(
    connection: KubeConnection, resources: Sequence[ApiResource], outcomes: Sequence[_Outcome]
) -> ClusterDump:
    pairs = list(zip(resources, outcomes, strict=True))
    return ClusterDump(
        name=connection.name,
        read_at_s=connection.clock.unix_s(),
        sources=tuple(
            _source(connection.name, resource, page)
            for resource, outcome in pairs
            if not isinstance(outcome, ClusterError)
            for page in outcome
        ),
        listed=tuple(resource for resource, outcome in pairs if isinstance(outcome, list)),
        denied=tuple(
            resource for resource, outcome in pairs if isinstance(outcome, ForbiddenError)
        ),
        unserved=tuple(resource for resource, outcome in pairs if is_unserved(resource, outcome)),
    )
