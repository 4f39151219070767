"""Keeps the scale-ups of gangs in the status ConfigMap, and finds the nodes of the failed ones."""

from collections import defaultdict
from collections.abc import Mapping

from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents
from springtide.apps.autoscaler.nodes import is_used
from springtide.apps.autoscaler.simulation_types import Simulation
from springtide.apps.autoscaler.status import StatusPublisher
from springtide.edge.cluster import ClusterError
from springtide.engine.autoscaler.gang_scale_ups import GangScaleUps
from springtide.engine.autoscaler.registry import ClusterRegistry, NodeStatus
from springtide.wire.autoscaler_status import decode_gang_scale_ups, encode_gang_scale_ups
from springtide.wire.errors import DocumentError


class GangRelease:
    def __init__(
        self,
        context: AutoscalerContext,
        registry: ClusterRegistry,
        status: StatusPublisher,
        events: AutoscalerEvents,
    ) -> None:
        self._context = context
        self._status = status
        self._events = events
        self._scale_ups = GangScaleUps(registry)

    def restore(self) -> None:
        """Take over the scale-ups of the previous leader."""
        try:
            stored = decode_gang_scale_ups(self._status.gang_scale_ups, "the status ConfigMap")
            self._scale_ups.restore(stored)
        except DocumentError as error:
            self._context.log("status_replaced", level="warning", message=str(error))

    async def reconcile(self, simulation: Simulation, nodes: Mapping[str, NodeStatus]) -> set[str]:
        """Store the planned scale-ups, and return the empty nodes that may be removed at once."""
        context, scale_ups = self._context, self._scale_ups
        now_s = context.wall_clock.unix_s()
        waiting = simulation.waiting_gangs
        # A real gang that has gone may have started. A request says so, and only its name has a colon.
        ended = {entry.gang for entry in scale_ups.save() if ":" in entry.gang}
        abandoned = ended.difference(waiting, simulation.booked_gangs)
        for entry in scale_ups.update(waiting, abandoned, now_s):
            gang = entry.gang.partition("/")[2].partition(":")[0]
            message = (
                f"The scale-up for {gang} cannot be completed. "
                f"The new nodes of group {entry.group} that nothing needs are released."
            )
            self._events.record("ScaleUpReleased", message, is_warning=True)
            context.metrics.released_scale_ups.labels(entry.group).inc()
        empty, groups = defaultdict(list), scale_ups.failed_groups
        for node in nodes.values() if groups else ():
            if node.group in groups and not is_used(context.informers.cache, node.name):
                empty[node.group].append(node)
        released = scale_ups.release(empty)
        for increase in simulation.increases if context.may_write else ():
            scale_ups.record(increase.gangs, increase.group, now_s)
        try:
            await self._status.save_gang_scale_ups(encode_gang_scale_ups(scale_ups.save()))
        except ClusterError as error:
            # Only a crash would lose them, and the usual scale-down then removes the nodes.
            context.metrics.errors.labels("apiCallError").inc()
            context.log("gang_scale_ups_not_written", level="warning", message=str(error))
        return released
