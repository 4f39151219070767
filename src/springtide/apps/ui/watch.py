"""Counts a live cluster again after each change that matters."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final, Never

from msgspec.structs import replace

from springtide.apps.groups.published import with_published_groups
from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.node_reader import NodeReader
from springtide.apps.ui.reports import Reports
from springtide.apps.usage.samples.history import Measurement
from springtide.edge.json_log import Log, log_exception
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.rejection import Rejection
from springtide.state.informers import ClusterInformers
from springtide.state.kueue.jobs import workload_finder
from springtide.wire.documents import DecodedInput

PAUSE_S: Final = 0.4
"""Changes within this time are counted together."""
RECHECK_S: Final = 60.0
"""An autoscaler's status goes stale and a new node overdue without any event, so they are checked this often."""
MEASURE_S: Final = 1800.0
"""Reading the window again is costly for Prometheus."""
MEASURE_RETRY_S: Final = 300.0
_NO_TEMPLATE: Final = Rejection(rule="template", reasons=("counting needs no template",))


class ClusterWatcher:
    """Feeds a cluster and the objects in `files` to the page."""

    def __init__(
        self,
        informers: ClusterInformers,
        files: DecodedInput,
        feed: ReportFeed,
        autoscaler_namespace: str,
    ) -> None:
        self._informers = informers
        self._files = files
        self._feed = feed
        self._namespace = autoscaler_namespace
        self._nodes = NodeReader(informers.cache)
        self._grouped: tuple[object, DecodedInput] | None = None
        self._pods: Sequence[Pod] = ()
        self._has_pods = asyncio.Event()
        informers.read_node = self._nodes.read
        for node in files.nodes:
            informers.cache.set_node(node.name, node)
        for pod in files.pods:
            informers.cache.set_pod(pod.key, pod)

    async def run(self, log: Log) -> Never:
        """Update the feed until cancelled."""
        informers, feed = self._informers, self._feed
        counted, simulated = None, None
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(RECHECK_S):
                    await informers.changed.wait()
            read_s, now_s = MachineWallClock().unix_s(), feed.builder.wall_clock.unix_s()
            decoded, stale = self._read(), informers.stale_reason
            has_status = any(kind == "ConfigMap" for kind, _, _ in decoded.pool_objects)
            has_scale_ups = self._grouped is not None and bool(self._grouped[1].scale_ups)
            period = (has_status or has_scale_ups) and now_s // RECHECK_S
            current = decoded, period, feed.builder.measurement
            if informers.synced.is_set() and current != counted:
                self._pods = decoded.pods
                self._has_pods.set()
                try:
                    decoded, counts = await asyncio.to_thread(self._count, decoded, now_s, period)
                    essence = (
                        _without_times(decoded),
                        counts["autoscaler"] and counts["autoscaler"].activity,
                        # New samples can change what is wasted in a cluster that is unchanged.
                        counts["counted"].basis,
                    )
                    feed.update(decoded, counts, read_s=read_s, is_new=essence != simulated)
                    counted, simulated = current, essence
                except Exception as error:  # noqa: BLE001 - the next change may repair the cause
                    log_exception(log, "reports", error)
                    stale = f"The reports could not be updated: {error}"
            feed.set_stale(stale)
            await asyncio.sleep(PAUSE_S)

    async def measure(self, read: Callable[[Sequence[Pod]], Awaitable[Measurement]]) -> Never:
        """Keep the measured use current until cancelled."""
        while True:
            await self._has_pods.wait()
            measurement = self._feed.builder.measurement = await read(self._pods)
            self._informers.changed.set()
            await asyncio.sleep(MEASURE_RETRY_S if measurement.error else MEASURE_S)

    def _read(self) -> DecodedInput:
        decoded = self._informers.flush().input()
        self._nodes.forget_deleted()
        unreadable = (
            InputProblem(source="the cluster", object=name, message=message, is_blocking=True)
            for name, message in self._informers.unreadable.items()
        )
        return replace(
            decoded,
            manifests=(*self._files.manifests, *self._queued_pods(decoded)),
            notes=self._files.notes,
            forbidden_kinds=self._files.forbidden_kinds,
            problems=(*decoded.problems, *unreadable),
            has_all_kinds=False,
            is_live=True,
        )

    def _queued_pods(self, decoded: DecodedInput) -> Sequence[Pod]:
        """Return the pods that Kueue's suspended jobs will have. Gated pods exist already."""
        manifests = self._informers.queued.manifests
        if not manifests or decoded.kueue is None:
            return ()
        find = workload_finder(decoded)
        gated = {id(find(pod)) for pod in self._informers.cache.unbound.values()} - {id(None)}
        return [pod for pod in manifests if id(find(pod)) not in gated]

    def _count(
        self, decoded: DecodedInput, now_s: float, period: float
    ) -> tuple[DecodedInput, Reports]:
        builder = self._feed.builder
        # Of all pods, only the unscheduled ones affect which groups are discovered.
        unbound = tuple(self._informers.cache.unbound.values())
        basis = replace(decoded, pods=unbound if _chooses_types(decoded) else ()), period
        if self._grouped is None or self._grouped[0] != basis:
            published = with_published_groups(decoded, self._namespace, now_s)
            self._grouped = basis, builder.with_groups(replace(published, read_at_s=now_s))
        decoded = replace(self._grouped[1], pods=decoded.pods, read_at_s=now_s)
        groups = [
            SizedGroup(group=group, size=0, template=_NO_TEMPLATE) for group in decoded.groups
        ]
        with self._informers.cache.open(clock=MachineClock(), groups=groups) as state:
            problems = tuple(dict.fromkeys((*decoded.problems, *state.problems)))
            return decoded, builder.count(
                decoded,
                replace(state, problems=problems),
                autoscaler_namespace=self._namespace,
            )


def _chooses_types(decoded: DecodedInput) -> bool:
    return any(kind != "ConfigMap" for kind, _, _ in decoded.pool_objects)


def _without_times(decoded: DecodedInput) -> DecodedInput:
    """Drop the present, and the autoscaler's ConfigMap, whose times change in every loop.

    The passing of time alone is no reason to simulate again. The ConfigMap's groups remain.
    """
    objects = tuple(entry for entry in decoded.pool_objects if entry[0] != "ConfigMap")
    return replace(decoded, pool_objects=objects, read_at_s=0.0)
