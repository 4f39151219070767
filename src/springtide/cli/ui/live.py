"""Connects `springtide ui` to a live cluster."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.reports import PageStatus, ReportBuilder
from springtide.apps.ui.watch import ClusterWatcher
from springtide.cli import cluster_input
from springtide.cli.options import ClusterOptions
from springtide.cli.output.progress import open_reporter
from springtide.cli.serving import ServerLogger, run_server
from springtide.edge import kube
from springtide.edge.json_log import Log
from springtide.edge.machine import MachineWallClock
from springtide.runtime.service import freeze_heap_after
from springtide.state.informers import ClusterInformers, watched_resources
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.api_resources import REPORT_RESOURCES, ApiResource, planning_resources
from springtide.wire.k8s.pool_kinds import POOL_KINDS

if TYPE_CHECKING:
    from springtide.apps.usage.samples.reader import PrometheusReader

_WATCH_PAUSE_S: Final = 0.1
_WORKLOADS_NOTE: Final = (
    "The live view omits workloads that have no pods yet, unless they wait in Kueue; "
    "--export and 'springtide plan' include them."
)


def serve_cluster(
    cluster: ClusterOptions,
    files: DecodedInput,
    builder: ReportBuilder,
    serve: Callable[[ReportFeed, Log], Awaitable[None]],
    verbosity: int,
    *,
    prometheus: "PrometheusReader | None",
) -> None:
    """Keep a feed current until `serve` returns."""
    # Informers retry forever, so one list first reports bad credentials and finds readable kinds.
    with open_reporter(verbosity) as reporter:
        probe = replace(cluster_input.read(cluster, _resources(), reporter=reporter), sources=())
    notes = (*files.notes, *cluster_input.notes(probe), _WORKLOADS_NOTE)
    files = replace(files, notes=notes, forbidden_kinds=probe.forbidden_kinds)
    status = PageStatus(source=probe.name, read_s=MachineWallClock().unix_s(), is_live=True)
    options = replace(
        cluster_input.connection_options(cluster),
        log=ServerLogger(verbosity),
        watch_pause_s=_WATCH_PAUSE_S,
    )

    async def main(log: Log) -> None:
        async with await kube.connect(options) as connection:
            builder.wall_clock = connection.clock
            informers = ClusterInformers(
                kube.KubeCluster(connection, waiting=kube.machine_timing()),
                files,
                log=log,
                policies=builder.policies,
                resources=probe.listed,
                with_preferences=True,
                with_queued_pods=True,
            )
            feed = ReportFeed(builder, status)
            watcher = ClusterWatcher(informers, files, feed, cluster.autoscaler_namespace)
            async with asyncio.TaskGroup() as group:
                coroutines = informers.run(), watcher.run(log), freeze_heap_after(informers.synced)
                tasks = [group.create_task(coroutine) for coroutine in coroutines]
                if prometheus:
                    tasks.append(group.create_task(watcher.measure(prometheus.read)))
                await serve(feed, log)
                for task in tasks:
                    task.cancel()

    run_server(main)


def _resources() -> list[ApiResource]:
    """Return what informers watch by default, and what the reports read besides workloads."""
    watched = (*watched_resources(), *REPORT_RESOURCES)
    return [
        resource
        for resource in planning_resources()
        if resource in watched
        or (resource.group, resource.kind) in POOL_KINDS
        or resource.kind == "ConfigMap"
    ]
