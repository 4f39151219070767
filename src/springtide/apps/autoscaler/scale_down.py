"""Carries out scale-down: cooldowns, the drains in progress, and the taints of group nodes.

Taints are reconciled in each loop, which also cleans up after a failed drain or a crash.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Final

from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents
from springtide.apps.autoscaler.drain import DrainError, NodeDrain
from springtide.base.taints import Taint
from springtide.edge.cluster import ClusterError, ConflictError, NotFoundError, node_ref
from springtide.edge.json_log import log_exception
from springtide.engine.scaledown import NodeRemoval, ScaleDownPlanner
from springtide.engine.scaledown.drainability import DELETION_TAINT
from springtide.model.node_group import NodeGroup

CANDIDATE_TAINT: Final = "DeletionCandidateOfClusterAutoscaler"


class ScaleDownActuator:
    """Runs each drain as a task, and calls `wake` when one ends. `drains` is keyed by node name."""

    def __init__(
        self, context: AutoscalerContext, events: AutoscalerEvents, wake: Callable[[], None]
    ) -> None:
        self.drains: dict[str, NodeDrain] = {}
        self._tasks: dict[str, asyncio.Task[str]] = {}
        self._context = context
        self._events = events
        self._wake = wake
        self._cooldown_until_s = 0.0
        self._had_leftover = False
        self._logged: set[str] = set()

    def delay(self, seconds: float) -> None:
        """Start no drain for this long."""
        until_s = self._context.wall_clock.unix_s() + seconds
        self._cooldown_until_s = max(self._cooldown_until_s, until_s)

    def start(self, planner: ScaleDownPlanner, now_s: float) -> None:
        """Start to drain the nodes that have been unneeded for long enough."""
        context = self._context
        context.metrics.cooldown.set(now_s < self._cooldown_until_s)
        if now_s < self._cooldown_until_s:
            return
        removals = planner.deletable(now_s, [drain.removal for drain in self.drains.values()])
        for removal in removals:
            if context.may_remove:
                self._start(removal)
            elif context.settings.is_dry_run and removal.node not in self._logged:
                context.log(
                    "would_remove", node=removal.node, group=removal.group, pods=len(removal.pods)
                )
        self._logged = {removal.node for removal in removals}

    def drained(self, group: NodeGroup, spare: int) -> list[NodeDrain]:
        """Return at most `spare` finished drains of a group, and give up those that have failed."""
        names = [name for name, drain in self.drains.items() if drain.removal.group == group.name]
        done: list[NodeDrain] = []
        for name in (name for name in names if self._tasks[name].done()):
            error = self._tasks[name].result() or self.drains[name].late_blocker()
            if len(done) >= spare:
                error = error or "its group has reached the minimum size"
            if error and group.is_zero_or_max:
                self.abort(names, f"{name}: {error}")
                return []
            if error:
                self.abort([name], error)
            else:
                done.append(self.drains[name])
        return [] if group.is_zero_or_max and len(done) < len(names) else done

    def finish(self, drains: Iterable[NodeDrain]) -> None:
        """Record that the instances of these nodes have been deleted."""
        for drain in drains:
            self._forget(drain.node.name)
            reason = "underutilized" if drain.removal.pods else "empty"
            self._context.metrics.scaled_down.labels(
                reason if drain.node.is_ready else "unready"
            ).inc()
            self._events.record(
                "ScaleDown", f"Scale-down: node {drain.node.name} removed", drain.node
            )
            self.delay(self._context.settings.delay_after_delete_s)

    def abort(self, names: Iterable[str], reason: str) -> None:
        """Stop to drain these nodes."""
        for name in list(names):
            message = f"Scale-down: failed to remove node {name}: {reason}"
            self._events.record("ScaleDownFailed", message, self.drains[name].node, is_warning=True)
            self._forget(name)
            self.delay(self._context.settings.delay_after_failure_s)

    async def release_nodes(self, names: Iterable[str]) -> bool:
        """Remove the deletion taint where no drain is running. Returns True in the first such loop."""
        nodes = self._context.informers.cache.nodes
        leftover = [
            (node_ref(name, uid=nodes[name].uid), taint)
            for name in names
            for taint in nodes[name].taints
            if taint.key == DELETION_TAINT and name not in self.drains
        ]
        for target, taint in leftover:
            with self._best_effort():
                await self._context.cluster.untaint(target, taint)
        is_new = bool(leftover) and not self._had_leftover
        self._had_leftover = bool(leftover)
        return is_new

    async def mark_candidates(self, names: Collection[str], unneeded: Mapping[str, float]) -> None:
        """Keep a soft taint on exactly the unneeded nodes, so that the scheduler avoids them."""
        cluster, nodes = self._context.cluster, self._context.informers.cache.nodes
        marked = {
            name: taint
            for name in names
            for taint in nodes[name].taints
            if taint.key == CANDIDATE_TAINT
        }
        mismatched = sorted((marked.keys() ^ unneeded.keys()) - self.drains.keys())
        for name in mismatched[: self._context.settings.soft_taints_max]:
            target = node_ref(name, uid=nodes[name].uid)
            with self._best_effort():
                if name in marked:
                    await cluster.untaint(target, marked[name])
                else:
                    since = str(int(unneeded[name]))
                    taint = Taint(key=CANDIDATE_TAINT, value=since, effect="PreferNoSchedule")
                    await cluster.taint(target, taint)

    @contextmanager
    def _best_effort(self) -> Iterator[None]:
        """Leave a failed change of taints to the next loop."""
        try:
            with suppress(ConflictError, NotFoundError):
                yield
        except ClusterError as error:
            self._context.metrics.errors.labels("apiCallError").inc()
            self._context.log("taint_failed", is_fault=True, message=str(error))

    def _start(self, removal: NodeRemoval) -> None:
        name, pods = removal.node, removal.pods
        node = self._context.informers.cache.nodes[name]
        self.drains[name] = NodeDrain(removal, node, self._context, self._events)
        self._tasks[name] = asyncio.create_task(self._run(self.drains[name]))
        self._context.metrics.deleting.set(len(self.drains))
        if pods:
            message = f"Scale-down: removing node {name}, pods to reschedule: {len(pods)}"
            self._events.record("ScaleDown", message)
        else:
            self._events.record("ScaleDownEmpty", f'Scale-down: removing empty node "{name}"')

    def _forget(self, name: str) -> None:
        del self.drains[name]
        self._tasks.pop(name).cancel()
        self._context.metrics.deleting.set(len(self.drains))

    async def _run(self, drain: NodeDrain) -> str:
        """Return why the drain failed, or an empty string."""
        try:
            await drain.run()
        except (DrainError, ClusterError) as error:
            return str(error)
        except Exception as error:  # noqa: BLE001 - the top of a task
            log_exception(self._context.log, "drain", error)
            return repr(error)
        finally:
            self._wake()
        return ""
