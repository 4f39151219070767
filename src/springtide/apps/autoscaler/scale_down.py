"""Carries out scale-down: cooldowns, the drains in progress, and the taints of group nodes.

Taints are reconciled in each loop, which also cleans up after a failed drain or a crash. In companion
mode a drained node is handed over: it stays tainted until the other autoscaler removes it.
"""

import asyncio
from collections.abc import (
    Awaitable,
    Callable,
    Collection,
    Container,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents
from springtide.apps.autoscaler.drain import DrainError, NodeDrain
from springtide.apps.autoscaler.nodes import is_used
from springtide.apps.autoscaler.simulation_types import Simulation
from springtide.base.taints import CANDIDATE_TAINT, DELETION_TAINT, Taint
from springtide.edge.cluster import (
    ClusterError,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    node_ref,
)
from springtide.edge.json_log import log_exception
from springtide.engine.autoscaler.registry import NodeStatus
from springtide.engine.scaledown.backoff import BACKOFF_ANNOTATION, DrainBackoff
from springtide.engine.scaledown.drainability import HANDOVER_TAINT
from springtide.engine.scaledown.results import NodeRemoval
from springtide.engine.scaledown.unneeded import UnneededNodes
from springtide.engine.scaledown.zone_balance import ZoneBalance
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.pod import Pod
from springtide.model.provider import ProviderGroup

OUTAGE_S_MAX: Final = 60.0
"""Drains wait this long for the provider or the API server, and are then cancelled."""

_ALL_GROUPS: Final = ""


class _FailedDeletion(msgspec.Struct, frozen=True, kw_only=True):
    """A call for the instances `ids` at this `target`. No call has made progress `since_s`."""

    target: int
    ids: frozenset[str]
    since_s: float

    def may_repeat(self, group: ProviderGroup) -> bool:
        """Return whether the instances that have gone explain the group's target.

        Otherwise the call may have been applied to all of them. Another would lower it again.
        """
        return self.target - len(self.ids - group.alive) <= group.target <= self.target


class ScaleDownActuator:
    """Runs each drain as a task, and calls `wake` when one ends. `drains` is keyed by node name."""

    def __init__(
        self,
        context: AutoscalerContext,
        events: AutoscalerEvents,
        wake: Callable[[], None],
        *,
        is_companion: bool,
        consolidates_after_s: Callable[[Node], float],
    ) -> None:
        self.drains: dict[str, NodeDrain] = {}
        self._tasks: dict[str, asyncio.Task[str]] = {}
        self._context = context
        self._events = events
        self._wake = wake
        self._is_companion = is_companion
        self._consolidates_after_s = consolidates_after_s
        self._taint_key = HANDOVER_TAINT if is_companion else DELETION_TAINT
        self._cooldowns_until_s: dict[str, float] = {}
        self._paused_s: float | None = None
        self._failed_deletions: dict[str, _FailedDeletion] = {}
        self._unwritten_backoffs: dict[str, tuple[Node, DrainBackoff]] = {}
        self._had_leftover = False
        self._is_restored = False
        self._logged: set[str] = set()

    @property
    def unfinished(self) -> set[str]:
        """Return the nodes whose drain is still running."""
        return {name for name, drain in self.drains.items() if not drain.is_empty}

    def on_pod(self, pod: Pod) -> None:
        """Pass a pod event on to the drains."""
        for drain in self.drains.values():
            drain.on_pod(pod)

    def delay(self, seconds: float, group: str) -> None:
        """Start no drain for this long: in this group if delays are local, or else in any."""
        key = group if self._context.settings.is_delay_local else _ALL_GROUPS
        until_s = self._context.wall_clock.unix_s() + seconds
        self._cooldowns_until_s[key] = max(self._cooldowns_until_s.get(key, 0.0), until_s)

    def pause(self, reason: str) -> None:
        """Hold back evictions while there is a reason, and cancel the drains if it lasts."""
        now_s = self._context.wall_clock.unix_s()
        self._paused_s = (self._paused_s or now_s) if reason else None
        if self._paused_s is not None and now_s > self._paused_s + OUTAGE_S_MAX:
            self.cancel(self.drains, reason)

    def start(
        self,
        planner: UnneededNodes,
        now_s: float,
        groups: Iterable[str] = (),
        released: Collection[str] = (),
        frozen: Iterable[str] = (),
        *,
        may_evict: bool = True,
    ) -> None:
        """Start to drain the unneeded nodes that have waited for long enough or are `released`."""
        context = self._context
        paused = {group for group, until_s in self._cooldowns_until_s.items() if now_s < until_s}
        paused.update(frozen)
        context.metrics.cooldown.set(_ALL_GROUPS in paused)
        if _ALL_GROUPS in paused:
            if not released:
                return
            paused.update(groups)
        # A node that only waits for its pods to terminate, or to be deleted, leaves room for a drain.
        in_progress = [
            replace(drain.removal, pods=()) if drain.is_moved else drain.removal
            for drain in self.drains.values()
        ]
        removals = planner.deletable(now_s, in_progress, paused, released)
        if not may_evict:
            # The nodes of an atomic group go together or not at all.
            busy = {item.group for item in removals if item.pods and item.is_atomic}
            removals = [item for item in removals if not item.pods and item.group not in busy]
        for removal in removals:
            if context.may_remove and removal.node not in self._unwritten_backoffs:
                self._start(removal)
            elif context.settings.is_dry_run and removal.node not in self._logged:
                context.log(
                    "would_remove", node=removal.node, group=removal.group, pods=len(removal.pods)
                )
        self._logged = {removal.node for removal in removals}

    def drained(
        self, group: NodeGroup, listed: ProviderGroup, spare: int, zones: ZoneBalance
    ) -> list[NodeDrain]:
        """Return at most `spare` nodes of a group to delete, and give up the drains that failed."""
        names = [name for name, drain in self.drains.items() if drain.removal.group == group.name]
        done: list[NodeDrain] = []
        ended = [self.drains[name] for name in names if self._tasks[name].done()]
        for drain in zones.in_turn(ended, lambda drain: drain.node.provider_id):
            name, instance = drain.node.name, drain.node.provider_id
            error = self._tasks[name].result() or drain.late_blocker() or self._twin_reason(drain)
            failed = self._failed_deletions.get(name)
            if failed and not error and not failed.may_repeat(listed):
                if self._context.wall_clock.unix_s() <= failed.since_s + OUTAGE_S_MAX:
                    continue
                error = "its deletion failed, and the size of its group has changed since"
            if not (error or zones.allows(instance)):
                if len(ended) < len(names):
                    continue  # A node of a fuller zone may be about to go.
                error = "AWS would rebalance the zones of its group without it"
            if len(done) >= spare:
                error = error or "its group has reached the minimum size"
            if error and group.is_zero_or_max:
                self.fail(names, f"{name}: {error}")
                return []
            if error:
                self.fail([name], error)
            else:
                done.append(drain)
                zones.remove(instance)
        return [] if group.is_zero_or_max and len(done) < len(names) else done

    def retry_deletion(
        self, drains: Iterable[NodeDrain], target: int, ids: Iterable[str], reason: str
    ) -> None:
        """Keep drained nodes for another attempt, unless their deletion has failed for too long."""
        now_s = self._context.wall_clock.unix_s()
        failed = _FailedDeletion(target=target, ids=frozenset(ids), since_s=now_s)
        for name in (drain.node.name for drain in drains):
            last = self._failed_deletions.get(name, failed)
            since_s = now_s if target < last.target else last.since_s
            self._failed_deletions[name] = replace(failed, since_s=since_s)
            if now_s > since_s + OUTAGE_S_MAX:
                self.fail([name], reason)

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
            self.delay(self._context.settings.delay_after_delete_s, drain.removal.group)

    def drop_departed(self, statuses: Mapping[str, NodeStatus]) -> None:
        """End the drains of nodes that have left their group, which is a success if they are empty."""
        nodes = self._context.informers.cache.nodes
        for name, drain in list(self.drains.items()):
            status = statuses.get(name)
            if status and status.group == drain.removal.group and nodes[name].uid == drain.node.uid:
                continue
            if drain.is_empty:
                self.finish([drain])
            else:
                self.cancel([name], "it has left its group")

    def reconsider(self, simulation: Simulation, drifted: Container[str]) -> bool:
        """Cancel the drains that are forbidden or would end in a purchase. Return whether any were."""
        count = len(self.drains)
        for name, reason in simulation.forbidden_drains.items():
            self.cancel(self.drains.keys() & {name}, reason)
        for name, drain in list(self.drains.items()):
            if not drain.node.is_ready or not (drain.removal.pods or self._is_companion):
                continue
            pending = (pod for increase in simulation.increases for pod in increase.pods)
            is_wanted = name not in drifted and any(
                step.group == drain.removal.group for step in simulation.increases
            )
            if pod := simulation.stranded.get(name) or next(
                filter(drain.is_replaced_by, pending), None
            ):
                self.fail([name], f"pod {pod.key} fits on no other node any more")
            elif is_wanted and (not drain.evicted or (self._is_companion and drain.is_empty)):
                self.cancel([name], "pending pods need a node of its group")
        return len(self.drains) < count

    def cancel(self, names: Iterable[str], reason: str) -> None:
        """Stop to drain these nodes, for a reason that is not theirs."""
        for name in list(names):
            message = f"Scale-down: failed to remove node {name}: {reason}"
            self._events.record("ScaleDownFailed", message, self.drains[name].node, is_warning=True)
            self._forget(name)

    def fail(self, names: Sequence[str], reason: str) -> None:
        """Stop to drain these nodes, and put them in backoff."""
        context = self._context
        for name in names:
            node = self.drains[name].node
            self._unwritten_backoffs[name] = (
                node,
                DrainBackoff.of(node).after_failure(
                    context.settings.delay_after_failure_s, context.wall_clock.unix_s()
                ),
            )
        self.cancel(names, reason)

    async def release_nodes(self, group_of: Mapping[str, str]) -> bool:
        """Remove the drain's taint where none is running. Returns True in the first such loop."""
        cluster, nodes = self._context.cluster, self._context.informers.cache.nodes
        for name, (node, backoff) in list(self._unwritten_backoffs.items()):
            with self._best_effort():
                if name in nodes and nodes[name].uid == node.uid:
                    change = MetadataPatch({BACKOFF_ANNOTATION: backoff.encode()})
                    await cluster.patch(node_ref(name, uid=node.uid), change)
                del self._unwritten_backoffs[name]
        leftover = [
            (name, taint)
            for name in group_of
            for taint in nodes[name].taints
            if taint.key in {self._taint_key, HANDOVER_TAINT}
            and name not in self.drains
            and not self._resume_handover(name, group_of[name], taint)
        ]
        for name, taint in leftover:
            with self._best_effort():
                await cluster.untaint(node_ref(name, uid=nodes[name].uid), taint)
                # Cluster Autoscaler cordons what it drains, but so may an operator have.
                if nodes[name].is_unschedulable:
                    message = (
                        f"Node {name} stays cordoned after an abandoned scale-down. If Cluster "
                        f"Autoscaler cordoned it, run: kubectl uncordon {name}"
                    )
                    self._events.record("NodeLeftCordoned", message, nodes[name], is_warning=True)
        is_new = bool(leftover) and not self._had_leftover
        self._had_leftover, self._is_restored = bool(leftover), True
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

    def _twin_reason(self, drain: NodeDrain) -> str:
        """An instance that has registered again under another name still has its old node."""
        cache = self._context.informers.cache
        for name, node in cache.nodes.items():
            is_twin = node.provider_id == drain.node.provider_id and name != drain.node.name
            if is_twin and is_used(cache, name):
                return f"node {name} has the same providerID and runs pods"
        return ""

    def _resume_handover(self, name: str, group: str, taint: Taint) -> bool:
        """Keep waiting for the removal of a node that the previous leader has emptied."""
        context = self._context
        if self._is_restored or not (self._is_companion and context.settings.consolidates):
            return False
        if is_used(context.informers.cache, name) or not taint.value.isdecimal():
            return False
        drain = self._add(NodeRemoval(node=name, group=group))
        drain.is_moved = drain.is_empty = True
        self._tasks[name] = asyncio.create_task(
            self._run(partial(self._hand_over, drain, float(taint.value)))
        )
        return True

    def _start(self, removal: NodeRemoval) -> None:
        name, pods = removal.node, removal.pods
        self._tasks[name] = asyncio.create_task(self._run(partial(self._drain, self._add(removal))))
        if pods:
            message = f"Scale-down: removing node {name}, pods to reschedule: {len(pods)}"
            self._events.record("ScaleDown", message)
        else:
            self._events.record("ScaleDownEmpty", f'Scale-down: removing empty node "{name}"')

    def _add(self, removal: NodeRemoval) -> NodeDrain:
        node = self._context.informers.cache.nodes[removal.node]
        drain = self.drains[node.name] = NodeDrain(removal, node, self._context, self._events)
        self._context.metrics.deleting.set(len(self.drains))
        return drain

    def _forget(self, name: str) -> None:
        del self.drains[name]
        self._failed_deletions.pop(name, None)
        self._tasks.pop(name).cancel()
        self._context.metrics.deleting.set(len(self.drains))

    def _may_evict(self, drain: NodeDrain) -> bool:
        """The nodes of an atomic group wait until all have passed their checks."""
        return self._paused_s is None and (
            not drain.removal.is_atomic
            or all(
                other.is_checked
                for other in self.drains.values()
                if other.removal.group == drain.removal.group
            )
        )

    async def _drain(self, drain: NodeDrain) -> None:
        await drain.run(self._taint_key, partial(self._may_evict, drain))
        if self._is_companion:
            await self._hand_over(drain, self._context.wall_clock.unix_s())

    async def _hand_over(self, drain: NodeDrain, since_s: float) -> None:
        """Wait for the other autoscaler. The task is cancelled when the node goes."""
        timeout_s = self._context.settings.drain.handover_s + self._consolidates_after_s(drain.node)
        self._wake()
        while self._context.wall_clock.unix_s() < since_s + timeout_s:
            await asyncio.sleep(self._context.settings.scan_s)
            if reason := drain.late_blocker():
                raise DrainError(reason)
        raise DrainError(
            f"the other autoscaler has not removed it within {timeout_s:g} s; check that its "
            "scale-down is enabled and that the group is above its minimum size"
        )

    async def _run(self, work: Callable[[], Awaitable[None]]) -> str:
        """Return why the drain failed, or an empty string."""
        try:
            await work()
        except (DrainError, ClusterError) as error:
            return str(error)
        except Exception as error:  # noqa: BLE001 - the top of a task
            log_exception(self._context.log, "drain", error)
            return repr(error)
        finally:
            self._wake()
        return ""
