"""Tracks scale-ups, health and backoff of node groups, as Cluster Autoscaler's state registry does.

All times are Unix seconds and are passed in.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from typing import Final

import msgspec

from springtide.base.durations import format_duration
from springtide.model.pool_failure import PoolFailure
from springtide.model.provider import InstanceState, ProviderGroup, ScaleUpFailure

TIMEOUT: Final = "timeout"
DEVICE_TIMEOUT: Final = "deviceRegistrationTimeout"
_MESSAGES_MAX: Final = 3


class RegistryOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Timeouts and thresholds, with Cluster Autoscaler's defaults."""

    provision_s: float = 900.0
    startup_s: float = 900.0
    unready_count_ok: int = 3
    unready_pct_max: float = 45.0
    backoff_s_initial: float = 300.0
    backoff_s_max: float = 1800.0
    backoff_reset_s: float = 10_800.0

    def next_backoff_s(self, last_s: float, until_s: float, now_s: float) -> float:
        """Return the duration after another failure, which doubles if the last backoff is over."""
        return min(2 * last_s, self.backoff_s_max) if until_s < now_s else last_s


class NodeState(StrEnum):
    """The state of a node, or of an instance without one. The values are metric labels."""

    READY = "ready"
    UNREADY = "unready"
    NOT_STARTED = "notStarted"
    SUSPENDED = "suspended"
    DELETED = "beingDeleted"
    UNREGISTERED = "unregistered"
    LONG_UNREGISTERED = "longUnregistered"


class NodeStatus(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A registered node. `waiting_for` is set while it is not ready.

    `created_s` is when it entered its group, if its Node is older than that.
    A node that `has_started` is not upcoming again when it fails, however young it is.
    """

    name: str
    provider_id: str
    group: str
    created_s: float
    is_ready: bool
    is_deleted: bool = False
    is_suspended: bool = False
    waiting_for: str = ""
    has_started: bool = False


class GroupBackoff(msgspec.Struct, frozen=True, kw_only=True):
    """The latest failure of a group, which is not scaled up until `until_s`."""

    failure: ScaleUpFailure
    duration_s: float
    until_s: float


class FailedScaleUp(msgspec.Struct, frozen=True, kw_only=True):
    """`count` nodes did not arrive. `reason` and `message` are those of the Kubernetes event."""

    group: str
    count: int
    code: str
    reason: str
    message: str
    late: Sequence[str] = ()
    """The nodes that have joined, but have not started in time."""


class IncorrectSize(msgspec.Struct, frozen=True):
    """The registered nodes have differed from the target since `since_s`."""

    current: int
    expected: int
    since_s: float


class GroupState:
    """One group at the latest update. `overdue` are instances that did not register in time."""

    def __init__(self, provider_group: ProviderGroup) -> None:
        self.provider_group = provider_group
        self.target = provider_group.target
        self.counts: Counter[NodeState] = Counter()
        self.registered = 0
        self.starting: list[NodeStatus] = []
        self.overdue: list[str] = []
        self.failed = {
            instance.id: instance.failure
            for instance in provider_group.instances
            if instance.failure is not None and instance.state is InstanceState.CREATING
        }
        self.incorrect_size: IncorrectSize | None = None

    @property
    def provisioned(self) -> int:
        """Return the number of nodes that are past their start-up and not being deleted."""
        return self.registered - len(self.starting) - self.counts[NodeState.DELETED]

    @property
    def missing(self) -> int:
        """Return how many nodes of the target may still arrive."""
        return max(0, self.target - self.provisioned - len(self.overdue))


class _Request(msgspec.Struct):
    count: int
    since_s: float


class ClusterRegistry:
    """The state of all groups. `counts` covers the whole cluster."""

    def __init__(self, options: RegistryOptions) -> None:
        self.options = options
        self.groups: dict[str, GroupState] = {}
        self.counts: Counter[NodeState] = Counter()
        self.registered = 0
        self.backoffs: dict[str, GroupBackoff] = {}
        self.pool_failures: dict[str, PoolFailure] = {}
        self.unregistered_since_s: dict[str, float] = {}
        self._requests: dict[str, _Request] = {}
        self._previous: dict[str, GroupState] = {}

    def register_scale_up(self, group: str, count: int, now_s: float) -> None:
        """Expect more nodes, which restarts the timeout, or fewer with a negative count."""
        request = self._requests.setdefault(group, _Request(0, now_s))
        request.count += count
        if count > 0:
            request.since_s = now_s
        if request.count <= 0:
            del self._requests[group]

    def back_off(self, group: str, failure: ScaleUpFailure, now_s: float) -> None:
        """Block scale-ups of a group. A failure after an expired backoff doubles its duration."""
        last = self.backoffs.get(group)
        duration_s = self.options.backoff_s_initial
        if last is not None:
            duration_s = self.options.next_backoff_s(last.duration_s, last.until_s, now_s)
        self.backoffs[group] = GroupBackoff(
            failure=failure, duration_s=duration_s, until_s=now_s + duration_s
        )

    def update(
        self, nodes: Sequence[NodeStatus], groups: Iterable[ProviderGroup], now_s: float
    ) -> list[FailedScaleUp]:
        """Take the current nodes and groups, and return the scale-ups that have failed since."""
        self._previous, self.groups = (
            self.groups,
            {group.name: GroupState(group) for group in groups},
        )
        self._count_nodes(nodes, now_s)
        self._count_instances({node.provider_id for node in nodes}, now_s)
        self.backoffs = {
            name: backoff
            for name, backoff in self.backoffs.items()
            if backoff.until_s - backoff.duration_s + self.options.backoff_reset_s >= now_s
        }
        self._requests = {
            name: request for name, request in self._requests.items() if self.is_scaling_up(name)
        }
        failures = []
        for name in self.groups:
            failures += [*self._expire(name, now_s), *self._creation_failures(name, now_s)]
            self._check_size(name, now_s)
        return failures

    def adopt_scale_ups(self, now_s: float) -> None:
        """Expect nodes that this process has not requested, for example before its restart."""
        for name, group in self.groups.items():
            before = self._previous.get(name)
            if name in self._requests or group.missing <= (before.missing if before else 0):
                continue
            self.register_scale_up(name, group.missing - len(group.failed), now_s)
            for failure in group.failed.values():
                self.back_off(name, failure, now_s)

    def back_off_unready(
        self, nodes: Mapping[str, NodeStatus], now_s: float
    ) -> list[FailedScaleUp]:
        """Block the groups whose new node has had its time, or each such node would cause another."""
        failures = []
        for name in self._previous.keys() & self.groups.keys():
            before = (nodes.get(node.name) for node in self._previous[name].starting)
            late = [
                node.name
                for node in before
                if node
                and not node.has_started
                and self._state_of(node, now_s) is NodeState.UNREADY
            ]
            if late and not self.backoff(name, now_s):
                message = (
                    f"Node {late[0]} of group {name} is not ready after --max-node-startup-time"
                )
                self.back_off(name, ScaleUpFailure(code=TIMEOUT, message=message), now_s)
                failures.append(
                    FailedScaleUp(
                        group=name,
                        count=len(late),
                        code=TIMEOUT,
                        reason="ScaleUpTimedOut",
                        message=message,
                        late=late,
                    )
                )
        return failures

    @property
    def is_cluster_healthy(self) -> bool:
        """Return whether few enough nodes are unready for autoscaling to make sense."""
        return self._is_tolerable(self.counts[NodeState.UNREADY], self.registered)

    def is_healthy(self, name: str) -> bool:
        """Return whether a group has about as many ready nodes as it should have by now."""
        group, request = self.groups[name], self._requests.get(name)
        counts = group.counts
        due = group.target - len(group.overdue) - (request.count if request else 0)
        if not counts:
            return group.target == 0 or due == 0
        lacking = due - counts[NodeState.READY] - counts[NodeState.SUSPENDED]
        return self._is_tolerable(lacking, group.registered - counts[NodeState.DELETED])

    def is_scaling_up(self, name: str) -> bool:
        """Return whether a group has an open request."""
        group = self.groups.get(name)
        return name in self._requests and group is not None and group.missing > 0

    def backoff(self, name: str, now_s: float) -> GroupBackoff | None:
        """Return the active backoff of a group."""
        backoff = self.backoffs.get(name)
        return backoff if backoff is not None and backoff.until_s >= now_s else None

    def upcoming(self, name: str, now_s: float) -> int:
        """Return the number of upcoming nodes as Cluster Autoscaler counts it: none in backoff."""
        is_expected = name in self._requests and self.backoff(name, now_s) is None
        return self.groups[name].missing if is_expected else 0

    def arriving(self, name: str, now_s: float) -> int:
        """Return how many nodes to plan with. After a partial stock-out, the rest still arrive."""
        group = self.groups[name]
        booting = len(group.starting) + group.counts[NodeState.UNREGISTERED]
        count = self.upcoming(name, now_s) or (booting if name in self._requests else 0)
        return max(0, min(count, group.missing - len(group.failed)))

    def unfulfilled(self, name: str) -> int:
        """Return the part of the target that has no instance and is no longer waited for."""
        group = self.groups[name]
        if name in self._requests or group.target <= group.registered:
            return 0
        # Instances that are being deleted count too, in case the target lags behind them.
        return max(
            0,
            group.target
            - max(len(group.provider_group.instances), group.provider_group.group.min_size),
        )

    def _is_tolerable(self, unready: int, total: int) -> bool:
        options = self.options
        return unready <= max(options.unready_count_ok, options.unready_pct_max / 100 * total)

    def _provision_s(self, group: GroupState) -> float:
        return group.provider_group.options.provision_s or self.options.provision_s

    def _count_nodes(self, nodes: Sequence[NodeStatus], now_s: float) -> None:
        by_state: dict[tuple[str, NodeState], list[NodeStatus]] = defaultdict(list)
        for node in nodes:
            by_state[node.group, self._state_of(node, now_s)].append(node)
        self.counts, self.registered = Counter(), len(nodes)
        for (name, state), members in by_state.items():
            self.counts[state] += len(members)
            if group := self.groups.get(name):
                group.counts[state] = len(members)
                group.registered += len(members)
                if state is NodeState.NOT_STARTED:
                    group.starting = members

    def _state_of(self, node: NodeStatus, now_s: float) -> NodeState:
        if node.is_deleted:
            return NodeState.DELETED
        if node.is_suspended:
            return NodeState.SUSPENDED
        if node.is_ready:
            return NodeState.READY
        is_young = node.created_s + self.options.startup_s > now_s
        return NodeState.NOT_STARTED if is_young and not node.has_started else NodeState.UNREADY

    def _count_instances(self, registered: set[str], now_s: float) -> None:
        previous, self.unregistered_since_s = self.unregistered_since_s, {}
        for group in self.groups.values():
            for instance in group.provider_group.instances:
                if (
                    instance.id in registered
                    or instance.failure
                    or instance.state is InstanceState.DELETING
                ):
                    continue
                since_s = self.unregistered_since_s[instance.id] = previous.get(instance.id, now_s)
                state = NodeState.UNREGISTERED
                if since_s + self._provision_s(group) < now_s:
                    state = NodeState.LONG_UNREGISTERED
                    group.overdue.append(instance.id)
                group.counts[state] += 1
                self.counts[state] += 1

    def _expire(self, name: str, now_s: float) -> Iterator[FailedScaleUp]:
        group, request = self.groups[name], self._requests.get(name)
        if request is None or request.since_s + self._provision_s(group) >= now_s:
            return
        del self._requests[name]
        waited = format_duration(round(now_s - request.since_s) * 10**9)
        cause = next(
            (f": {node.name}: {node.waiting_for}" for node in group.starting if node.waiting_for),
            "",
        )
        code = DEVICE_TIMEOUT if cause else TIMEOUT
        message = f"Scale-up timed out for node group {name} after {waited}{cause}"
        self.back_off(name, ScaleUpFailure(code=code, message=message), now_s)
        yield FailedScaleUp(
            group=name,
            count=request.count,
            code=code,
            reason="ScaleUpTimedOut",
            message=f"Nodes added to group {name} failed to register within {waited}{cause}",
            late=[node.name for node in group.starting],
        )

    def _creation_failures(self, name: str, now_s: float) -> Iterator[FailedScaleUp]:
        failed = self.groups[name].failed
        before = self._previous[name].failed if name in self._previous else {}
        new = Counter(
            _kind(failure)
            for key, failure in failed.items()
            if key not in before or _kind(before[key]) != _kind(failure)
        )
        for kind in dict.fromkeys(map(_kind, failed.values())):
            if not (count := new[kind]) or not self.is_scaling_up(name):
                continue
            distinct = list(
                dict.fromkeys(failure for failure in failed.values() if _kind(failure) == kind)
            )
            messages = ", ".join(failure.message for failure in distinct[:_MESSAGES_MAX])
            messages += ", ..." if len(distinct) > _MESSAGES_MAX else ""
            self.register_scale_up(name, -count, now_s)
            self.back_off(name, msgspec.structs.replace(distinct[0], message=messages), now_s)
            yield FailedScaleUp(
                group=name,
                count=count,
                code=distinct[0].code,
                reason="ScaleUpFailed",
                message=f"Failed adding {count} nodes to group {name} due to {kind}; "
                f"source errors: {messages}",
            )

    def _check_size(self, name: str, now_s: float) -> None:
        group = self.groups[name]
        if not group.counts or group.registered <= group.target <= group.counts.total():
            return
        last = self._previous[name].incorrect_size if name in self._previous else None
        sizes = group.registered, group.target
        is_same = last is not None and (last.current, last.expected) == sizes
        group.incorrect_size = last if is_same else IncorrectSize(*sizes, now_s)


def _kind(failure: ScaleUpFailure) -> str:
    return f"{'OutOfResource' if failure.is_out_of_resources else 'Other'}.{failure.code}"
