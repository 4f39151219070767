"""Gives a node pool one node at a time after its new nodes have joined but never got their devices.

A driver, an image or a device plugin belongs to the pool. In companion mode a pool may have
hundreds of groups, so their own backoffs would only move each batch to the next instance type.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerEvents
from springtide.apps.autoscaler.simulation_types import Simulation
from springtide.base.timestamps import format_timestamp
from springtide.edge.providers.companion import CompanionGroup
from springtide.engine.autoscaler.registry import DEVICE_TIMEOUT, ClusterRegistry, NodeStatus
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.pool_failure import PoolFailure
from springtide.model.provider import ErrorClass, ScaleUpFailure
from springtide.model.rejection import Rejection
from springtide.wire.autoscaler_status import Problem, Scope

SAME_BATCH_S: Final = 300.0
"""A good node speaks for its pool unless it joined longer than this before the bad one."""
HEAD_START_S: Final = 60.0
"""The groups without a bad node reopen this much earlier, as the fault may be one instance type's."""
GROUPS_TRIED_MAX: Final = 3
"""After that many have failed, the head start would only lead to ever dearer types."""


class FailingPools:
    """Keeps the registry's `pool_failures`, and applies them to plans."""

    def __init__(self, registry: ClusterRegistry, events: AutoscalerEvents) -> None:
        self._registry = registry
        self._failures = registry.pool_failures
        self._events = events
        self._pool_of: dict[str, str] = {}
        self._newest_good_s: dict[str, float] = {}
        self._growing: set[str] = set()

    def update(
        self,
        groups: Mapping[str, CompanionGroup],
        *,
        good: Collection[NodeStatus],
        late: Collection[NodeStatus],
        now_s: float,
    ) -> None:
        """Take all nodes that have their devices, and those whose time has just run out."""
        registry = self._registry
        self._pool_of = {name: group.pool for name, group in groups.items()}
        self._growing = {
            pool
            for name, pool in self._pool_of.items()
            if registry.arriving(name, now_s) or registry.groups[name].starting
        }
        newest = {pool: self._newest_good_s.get(pool, -inf) for pool in self._pool_of.values()}
        for node in good:
            pool = self._pool_of[node.group]
            newest[pool] = max(newest[pool], node.created_s)
        self._newest_good_s = newest

        for pool, failure in list(self._failures.items()):
            is_old = now_s > failure.until + registry.options.backoff_reset_s
            if self._has_good_node(pool, failure.since):
                self._recover(pool, good, now_s)
            elif is_old and pool not in self._growing:
                del self._failures[pool]
        for node in late:
            if node.group and not self._has_good_node(self._pool_of[node.group], node.created_s):
                self._pause(node, now_s)

    def blocker(self, group: str, now_s: float) -> Rejection | None:
        """Return why a group of a failing pool gets no node now."""
        if not self._is_failing(group):
            return None
        pool = self._pool_of[group]
        failure = self._failures[pool]
        is_later = group in failure.groups or len(failure.groups) >= GROUPS_TRIED_MAX
        until_s = failure.until + (HEAD_START_S if is_later else 0)
        if now_s > until_s and pool not in self._growing:
            return None
        reason = f"in backoff while new nodes of {pool} get no devices; one is tried at a time"
        return Rejection(rule=LIMIT, reasons=(reason,))

    def limit(self, simulation: Simulation) -> Simulation:
        """Reduce a plan to one trial node for each failing pool. A gang gets its trial too."""
        if not self._failures:
            return simulation
        trials, others, waiting_gangs = {}, [], set[str]()
        for increase in simulation.increases:
            if not self._is_failing(increase.group):
                others.append(increase)
                continue
            waiting_gangs.update(increase.gangs)
            group = self._registry.groups[increase.group].provider_group.group
            if (pool := self._pool_of[group.name]) not in trials:
                count = increase.count if group.is_zero_or_max else 1
                trials[pool] = replace(increase, count=count, gangs=())
        # The next loop plans the other pools again, without the gangs' nodes in this one.
        if any(not waiting_gangs.isdisjoint(increase.gangs) for increase in others):
            others = [increase for increase in others if not increase.gangs]
        unused = simulation.unused
        if simulation.unhelped or simulation.waiting_gangs:
            # No plan uses the trial node of a gang, which must not be withdrawn for that.
            unused = {name: count for name, count in unused.items() if not self._is_failing(name)}
        return replace(simulation, increases=[*others, *trials.values()], unused=unused)

    def problems(self) -> Iterator[Problem]:
        for pool, failure in self._failures.items():
            message = _describe(failure)
            yield Problem(
                scope=Scope.NODE_POOL, name=pool, error_class=ErrorClass.FAILED, message=message
            )

    def _is_failing(self, group: str) -> bool:
        return self._pool_of.get(group) in self._failures

    def _has_good_node(self, pool: str, since_s: float) -> bool:
        return self._newest_good_s.get(pool, -inf) >= since_s - SAME_BATCH_S

    def _recover(self, pool: str, good: Iterable[NodeStatus], now_s: float) -> None:
        failure = self._failures.pop(pool)
        self._events.record("NodePoolRecovered", f"A new node of {pool} has its devices.")
        # The pods that still wait go to the instance type that works, not back to one that failed.
        working = {node.group for node in good if node.created_s >= failure.since - SAME_BATCH_S}
        cause = ScaleUpFailure(code=DEVICE_TIMEOUT, message="Its last new node got no devices")
        for group in set(failure.groups) - working:
            self._registry.back_off(group, cause, now_s)

    def _pause(self, node: NodeStatus, now_s: float) -> None:
        pool, options = self._pool_of[node.group], self._registry.options
        since_s, seconds, groups = node.created_s, options.backoff_s_initial, {node.group}
        if last := self._failures.get(pool):
            since_s, seconds = last.since, options.next_backoff_s(last.seconds, last.until, now_s)
            groups.update(last.groups)
        failure = self._failures[pool] = PoolFailure(
            since=since_s,
            until=now_s + seconds,
            seconds=seconds,
            groups=tuple(sorted(groups)),
            cause=f"Node {node.name} of group {node.group} got no devices in time.",
        )
        if last is None or last.until < now_s:
            message = f"Node pool {pool}: {_describe(failure)}"
            self._events.record("NodePoolFailing", message, is_warning=True)


def _describe(failure: PoolFailure) -> str:
    return (
        f"{failure.cause} The pool gets one node at a time, and none before "
        f"{format_timestamp(failure.until)}. Check its image, driver and device plugin."
    )
