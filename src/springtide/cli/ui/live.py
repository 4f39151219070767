"""Connects `springtide ui` to a live cluster."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import AsyncExitStack, aclosing
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.reports import PageStatus, ReportBuilder
from springtide.apps.ui.watch import ClusterWatcher
from springtide.cli import cluster_input
from springtide.cli.input import default_namespace
from springtide.cli.mirrored_input import MirroredInput, deployment_resources, event_resources
from springtide.cli.options import ClusterOptions
from springtide.cli.output.progress import open_reporter
from springtide.cli.serving import ServerLogger, run_server
from springtide.edge import kube
from springtide.edge.json_log import Log
from springtide.edge.kube.connection import KubeConnection
from springtide.edge.kube.mirror import ObjectMirror
from springtide.edge.machine import MachineWallClock
from springtide.runtime.service import freeze_heap_after
from springtide.wire.documents import DecodedInput, InputDecoder
from springtide.wire.k8s.api_resources import EVENTS, ApiResource, planning_resources
from springtide.wire.k8s.input_events import ALL_EVENTS
from springtide.wire.source import InputSource

if TYPE_CHECKING:
    from springtide.apps.usage.samples.reader import PrometheusReader

_WATCH_PAUSE_S: Final = 0.1
EVENT_NAMESPACES_MAX: Final = 20
"""The most namespaces whose events are watched one by one."""


def serve_cluster(
    cluster: ClusterOptions,
    files: Sequence[InputSource],
    builder: ReportBuilder,
    serve: Callable[[ReportFeed, Log], Awaitable[None]],
    verbosity: int,
    *,
    prometheus: PrometheusReader | None,
) -> None:
    """Keep a feed current until `serve` returns."""
    options = replace(
        cluster_input.connection_options(cluster),
        log=ServerLogger(verbosity),
        watch_pause_s=_WATCH_PAUSE_S,
    )

    async def main(log: Log) -> None:
        async with AsyncExitStack() as stack:
            with open_reporter(verbosity) as reporter, cluster_input.translate_errors():
                reporter.progress.begin("Reading the cluster")
                connection = await stack.enter_async_context(await kube.connect(options))
                mirror = await stack.enter_async_context(aclosing(ObjectMirror(retries=True)))
                source = PageInput(mirror, connection, cluster, files)
                await source.open()
            builder.wall_clock = connection.clock
            read_s = MachineWallClock().unix_s()
            status = PageStatus(source=connection.name, read_s=read_s, is_live=True)
            feed = ReportFeed(builder, status, source.read_with)
            watcher = ClusterWatcher(mirror, source, feed, cluster.autoscaler_namespace)
            async with asyncio.TaskGroup() as group:
                coroutines = watcher.run(log), freeze_heap_after(watcher.has_read)
                tasks = [group.create_task(coroutine) for coroutine in coroutines]
                if prometheus:
                    tasks.append(group.create_task(watcher.measure(prometheus.read)))
                await serve(feed, log)
                for task in tasks:
                    task.cancel()

    run_server(main)


class PageInput(MirroredInput):
    """All that `why` reads when it is asked about the whole cluster."""

    def __init__(
        self,
        mirror: ObjectMirror,
        connection: KubeConnection,
        cluster: ClusterOptions,
        files: Sequence[InputSource],
    ) -> None:
        namespace = default_namespace(cluster)
        super().__init__(mirror, cluster, files, namespace=namespace, with_preferences=True)
        self._connection = connection
        self._event_namespaces: set[str] = set()

    async def open(self) -> None:
        """Make the first lists. Raises `ClusterError`."""
        others = *self._deployments(self._files), *event_resources(ALL_EVENTS)
        await self._mirror.follow(self._connection, [*planning_resources(), *others])

    async def read_with(self, manifest: InputSource) -> DecodedInput:
        """Return the latest input with one more file. Raises `ClusterError` and `DocumentError`."""
        assert self._latest is not None
        copy, dump = self._latest, self._latest.dump
        # The file may update a Deployment, and those are watched only in some namespaces.
        wanted = await asyncio.to_thread(self._deployments, [manifest])
        async with aclosing(ObjectMirror()) as once:
            await once.follow(self._connection, [api for api in wanted if api not in dump.listed])
            more = once.dump()
        dump = replace(
            dump,
            sources=(*dump.sources, *more.sources),
            listed=(*dump.listed, *more.listed),
            denied=(*dump.denied, *more.denied),
        )
        files = [*self._files, manifest]
        return await asyncio.to_thread(self._finish, copy._replace(dump=dump), files)

    async def follow_events(self, namespaces: Collection[str]) -> None:
        """A user who may not list all events may be allowed those of a namespace."""
        errors = (error for api, error in self._mirror.unread.items() if api.kind == EVENTS.kind)
        if not any(isinstance(error, kube.ForbiddenError) for error in errors):
            return
        new = sorted(filter(cluster_input.is_namespace, set(namespaces) - self._event_namespaces))
        del new[EVENT_NAMESPACES_MAX - len(self._event_namespaces) :]
        self._event_namespaces.update(new)
        queries = [(namespace, fields) for namespace in new for _, fields in ALL_EVENTS]
        await self._mirror.follow(self._connection, event_resources(queries))

    def _deployments(self, files: Sequence[InputSource]) -> list[ApiResource]:
        decoder = InputDecoder(namespace=self._namespace)
        decoder.reader.read(files)
        return deployment_resources(decoder.deployment_namespaces)
