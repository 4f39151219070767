"""Finds, for each node group, the nodes that are on their way and the scale-up that has failed."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from springtide.apps.groups.assumptions import BLOCKED, Assumptions
from springtide.base import quantity
from springtide.base.formatting import format_age
from springtide.base.patterns import lazy_pattern
from springtide.base.timestamps import format_timestamp, parse_timestamp
from springtide.engine.templates.builder import group_nodes
from springtide.model.accelerators import accelerator_family, has_accelerators, labelled_count
from springtide.model.event import InputEvent
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup, pool_name
from springtide.model.node_labels import INSTANCE_TYPE, KARPENTER_POOL
from springtide.model.scale_up_status import NodeClaim, ScaleUpStatus
from springtide.model.step import Step
from springtide.state.autoscaler_statuses import autoscaler_statuses
from springtide.state.present import present_s
from springtide.state.timeline.device_plugins import installing_nodes
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import DocumentError

if TYPE_CHECKING:
    from springtide.wire.autoscaler_status import AutoscalerStatus
    from springtide.wire.pools.autoscaler_status import GroupStatus

STARTUP_S: Final = Step.JOIN.normal_s
_INSTANCE_TYPE: Final = lazy_pattern(
    r"\b[a-z][a-z0-9-]*\.(?:[0-9]*x?large|medium|metal[-a-z0-9]*)\b"
)
STOCK_OUT_S: Final = 3 * 60
"""Karpenter avoids an offering for this long after the cloud had none."""
_UNASSIGNED: Final = "Nodes that the autoscaler has already requested count as new nodes"
_DEVICES_ASSUMED: Final = 8
_UNCOUNTED: Final = f"A starting node is assumed to have {_DEVICES_ASSUMED} devices"
_NO_STATUS: Final = ScaleUpStatus()


def with_scale_ups(decoded: DecodedInput) -> DecodedInput:
    """Return the input with `scale_ups`. A group whose last launch failed adds no node."""
    now_s = present_s(decoded)
    # The first nodes of a cluster are no scale-up, and a hand-written input gives all the same age.
    first = min((node.created for node in decoded.nodes), default="")
    since = max(first, format_timestamp(max(0, now_s - STARTUP_S)))
    young = {node.name for node in decoded.nodes if node.created > since}
    installing = installing_nodes(decoded, now_s)
    young.update(installing)
    has_backoff = any(group.is_in_backoff for group in decoded.groups)
    if not (young or has_backoff or decoded.node_claims or decoded.pool_objects or decoded.events):
        return decoded
    decoded = _with_own_groups(decoded, installing)
    members = {group.name: group_nodes(group, decoded.nodes) for group in decoded.groups}
    karpenter, autoscaler = _Karpenter(decoded, now_s), _Autoscaler(decoded, members, now_s)
    assumptions, groups, statuses = Assumptions(), [], {}
    for group in decoded.groups:
        nodes = members[group.name]
        pool = _karpenter_pool(group, nodes)
        status = autoscaler.status(group)
        if pool and status == _NO_STATUS:
            status = karpenter.status(group, pool, nodes)
        status = autoscaler.with_pool_failure(status, group)
        status = replace(status, young=tuple(node.name for node in nodes if node.name in young))
        if group.size is not None:
            status = ScaleUpStatus(failure=status.failure, retry_s=status.retry_s)
        if status != _NO_STATUS:
            statuses[group.name] = status
        is_new = nodes and len({*status.young, *dict(status.stalled)}) == len(nodes)
        updated = _with_expected_devices(group, nodes) if is_new else group
        if is_new and nodes[0].name in installing and not _has_devices(updated, nodes):
            updated = _with_awaited_devices(updated, nodes[0], installing, assumptions)
        if status.failure and not group.scale_up_blocked_by:
            assumptions.add(BLOCKED.format(status.failure), group.name)
            updated = replace(updated, scale_up_blocked_by=status.failure)
        groups.append(updated)
    assumptions.add(_UNASSIGNED, *autoscaler.unassigned())
    return assumptions.added_to(replace(decoded, groups=tuple(groups), scale_ups=statuses))


def _with_own_groups(decoded: DecodedInput, installing: Collection[str]) -> DecodedInput:
    """Give a group to each of these nodes that has none, because only groups have upcoming nodes."""
    nodes = [node for node in decoded.nodes if node.name in installing]
    taken = {node.name for group in decoded.groups for node in group_nodes(group, nodes)}
    taken.update(group.name for group in decoded.groups)
    own = [
        NodeGroup(
            name=node.name,
            node_names=frozenset({node.name}),
            min_size=1,
            max_size=1,
            scale_up_blocked_by="its node is in no node group",
            is_discovered=True,
        )
        for node in nodes
        if node.name not in taken
    ]
    return replace(decoded, groups=(*decoded.groups, *own))


def _karpenter_pool(group: NodeGroup, nodes: Sequence[Node]) -> str:
    samples = (*nodes[:1], group.template)
    return next(filter(None, (node.labels.get(KARPENTER_POOL) for node in samples if node)), "")


def _with_expected_devices(group: NodeGroup, nodes: Sequence[Node]) -> NodeGroup:
    """Describe a group whose first nodes advertise no devices yet by their instance type."""
    if _has_devices(group, nodes):
        return group
    from springtide.wire import catalog  # noqa: PLC0415 - rarely needed

    node = nodes[0]
    instance = catalog.instance_type(node.labels.get(INSTANCE_TYPE, ""))
    devices = {
        name: quantity.from_int(int(count))
        for name, count in (instance.capacity() if instance else {}).items()
        if accelerator_family(name)
    }
    if instance is None or not devices:
        return group
    return replace(group, template=_template(group, node, devices), instance_type=instance.name)


def _with_awaited_devices(
    group: NodeGroup, node: Node, resources: Mapping[str, str], assumptions: Assumptions
) -> NodeGroup:
    """Describe a group by its first node, of no known type, whose device plugin is starting."""
    resource = resources[node.name]
    count = labelled_count(node, resource)
    if not count:
        count = _DEVICES_ASSUMED
        assumptions.add(_UNCOUNTED, group.name)
        # A guess is good enough to wait for a node, but not to buy one.
        reason = group.scale_up_blocked_by or "its nodes have not advertised their devices yet"
        group = replace(group, scale_up_blocked_by=reason)
    return replace(group, template=_template(group, node, {resource: quantity.from_int(count)}))


def _has_devices(group: NodeGroup, nodes: Sequence[Node]) -> bool:
    return any(has_accelerators(node) for node in (*nodes, group.template) if node)


def _template(group: NodeGroup, node: Node, devices: dict[str, quantity.Quantity]) -> Node:
    return replace(
        node,
        name=f"{group.name}-template",
        labels={**node.labels, **(group.template.labels if group.template else {})},
        capacity=tuple(sorted((dict(node.capacity) | devices).items())),
        allocatable=tuple(sorted((dict(node.allocatable) | devices).items())),
    )


class _Karpenter:
    """Reads NodeClaims, their events and the health of NodePools."""

    def __init__(self, decoded: DecodedInput, now_s: float) -> None:
        self._decoded = decoded
        self._now_s = now_s
        self._claims: dict[str, list[NodeClaim]] = {}
        for claim in decoded.node_claims:
            self._claims.setdefault(claim.labels.get(KARPENTER_POOL, ""), []).append(claim)
        registered = {node.provider_id for node in decoded.nodes if node.provider_id}
        registered.update(node.name for node in decoded.nodes)
        awaited = [c for c in decoded.node_claims if c.awaited and not c.is_terminating]
        self._unregistered = [
            claim
            for claim in awaited
            if claim.is_launched
            and now_s - claim.created_s < STARTUP_S
            and registered.isdisjoint((claim.node, claim.provider_id))
        ]
        # Karpenter counts on a registered node however long it takes, and launches no other.
        names = {node.provider_id: node.name for node in decoded.nodes if node.provider_id}
        self._stalled = {
            claim.node or names.get(claim.provider_id, ""): claim.awaited
            for claim in awaited
            if claim.is_given_up or now_s - claim.created_s >= STARTUP_S
        }

    def status(self, group: NodeGroup, pool: str, nodes: Sequence[Node]) -> ScaleUpStatus:
        """Return the status of a group. A claim counts for the first group that selects it."""
        claims = [
            c for c in self._unregistered if group.selector and group.selector.matches(c.labels)
        ]
        self._unregistered = [claim for claim in self._unregistered if claim not in claims]
        types = {group.instance_type, *(node.labels.get(INSTANCE_TYPE, "") for node in nodes)} - {
            ""
        }
        failure, retry_s = self._launch_failure(pool, types)
        if not failure and (failure := self._registration_failure(pool)):
            # Karpenter replaces a claim that does not register, so there is always a young one.
            claims = []
        # What else blocks the group remains after a retry.
        return ScaleUpStatus(
            requested=len(claims),
            claims=tuple(claim.name for claim in claims),
            stalled=tuple(
                (n.name, self._stalled[n.name]) for n in nodes if n.name in self._stalled
            ),
            failure="" if group.scale_up_blocked_by else failure,
            retry_s=None if group.scale_up_blocked_by else retry_s,
        )

    def _launch_failure(self, pool: str, types: Set[str]) -> tuple[str, float | None]:
        """Return the failure of these instance types, and the time to a retry.

        One that names only other types does not count, nor one before a launch that succeeded.
        """

        def concerns(named: Collection[str]) -> bool:
            return not (named and types and types.isdisjoint(named))

        claims = self._claims.get(pool, ())
        launched_s = max((claim.created_s for claim in claims if claim.is_launched), default=-1.0)
        failed = [
            claim
            for claim in claims
            if claim.error and claim.created_s >= launched_s and concerns(claim.instance_types)
        ]
        if failed:
            claim = max(failed, key=lambda claim: (claim.created_s, claim.name))
            return f"NodeClaim {claim.name} was not launched ({claim.error})", None
        # After a stock-out Karpenter deletes the claim, so that only its event is left.
        for event in self._stock_outs.get(f"NodeClaim/{pool}", ()):
            left_s = event.seen_s + STOCK_OUT_S - self._now_s
            error = event.message.partition(" event: ")[2] or event.message
            if left_s > 0 and event.seen_s > launched_s and concerns(_INSTANCE_TYPE.findall(error)):
                return f"the cloud has no capacity for NodePool {pool} ({error})", left_s
        return "", None

    @cached_property
    def _stock_outs(self) -> dict[str, list[InputEvent]]:
        """Return the events by the name of their claim, without its random suffix."""
        by_pool: dict[str, list[InputEvent]] = {}
        for label, events in sorted(self._decoded.events.items()):
            for event in events:
                if event.reason == "InsufficientCapacityError":
                    by_pool.setdefault(label.rpartition("-")[0], []).append(event)
        return by_pool

    def _registration_failure(self, pool: str) -> str:
        """Karpenter sets this condition after several failures, and keeps it until a node joins."""
        for kind, value, _ in self._decoded.pool_objects:
            # The reader of NodePools reports one that is malformed.
            with suppress(KeyError, TypeError):
                if kind != "NodePool" or value["metadata"]["name"] != pool:
                    continue
                for item in value["status"]["conditions"]:
                    if (item["type"], item["status"]) == ("NodeRegistrationHealthy", "False"):
                        cause = ": ".join(filter(None, (item.get("reason"), item.get("message"))))
                        return f"the last nodes of NodePool {pool} did not join ({cause})"
        return ""


class _Autoscaler:
    """Reads the status ConfigMap of Cluster Autoscaler, or of ours."""

    def __init__(
        self, decoded: DecodedInput, members: Mapping[str, Sequence[Node]], now_s: float
    ) -> None:
        self._decoded = decoded
        self._members = members
        self._now_s = now_s
        self._statuses: Mapping[str, Sequence[GroupStatus]] = {}
        if any(kind == "ConfigMap" for kind, _, _ in decoded.pool_objects):
            from springtide.apps.groups.pool_status import statuses_by_group  # noqa: PLC0415

            self._statuses = statuses_by_group(decoded, members)
        self._sharing = Counter(item for items in self._statuses.values() for item in items)

    def status(self, group: NodeGroup) -> ScaleUpStatus:
        statuses = self._statuses.get(group.name, ())
        is_own = all(self._sharing[status] == 1 for status in statuses)
        running = sum(not node.is_stopped for node in self._members[group.name])
        requested = self._requested(statuses, running) if is_own else 0
        for document in self._documents if group.scale_up_blocked_by and not self._is_stale else ():
            if backoff := document.backoffs.get(group.name):
                error = ": ".join(filter(None, (backoff.error_code, backoff.error_message)))
                return ScaleUpStatus(
                    requested=requested,
                    failure=f"the autoscaler reports {group.name} in backoff ({error})",
                    retry_s=max(0.0, backoff.until - self._written_s(document)),
                )
        reasons = [status.blocked_by for status in statuses]
        failure = min(reasons, default="") if group.scale_up_blocked_by else ""
        if group.is_in_backoff:
            failure = failure or group.scale_up_blocked_by
        if failure and self._is_stale:
            failure = f"the autoscaler's status is {self._age} old, and still has it blocked"
        is_growing = not self._is_stale and any(s.scale_up.status == "InProgress" for s in statuses)
        return ScaleUpStatus(requested=requested, is_growing=is_growing, failure=failure)

    def with_pool_failure(self, status: ScaleUpStatus, group: NodeGroup) -> ScaleUpStatus:
        """Add that a companion pauses the group's pool, or waits for its trial node."""
        for document in self._documents:
            if not document.pool_failures or self._is_stale:
                continue
            from springtide.wire.autoscaler_status import decode_pool_failures  # noqa: PLC0415

            node = next(iter(self._members[group.name]), group.template)
            pool = (pool_name(node, None) if node else "") or group.name
            with suppress(DocumentError):
                if failed := decode_pool_failures(document, "").get(pool):
                    return replace(
                        status,
                        failure=f"new nodes of {pool} get no devices, so the autoscaler tries one at a time",
                        retry_s=max(0.0, failed.until - self._written_s(document)),
                    )
        return status

    def unassigned(self) -> Iterator[str]:
        """Yield the scaling groups that are growing, but whose nodes may be of several groups."""
        for status, count in self._sharing.items():
            groups = (name for name, statuses in self._statuses.items() if status in statuses)
            size = sum(len(self._members[name]) for name in groups)
            if count > 1 and (requested := self._requested([status], size)):
                yield f"{status.pool_name} ({size} → {size + requested})"

    def _requested(self, statuses: Sequence[GroupStatus], size: int) -> int:
        if self._is_stale or all(status.scale_up.status != "InProgress" for status in statuses):
            return 0
        return max(0, sum(status.health.cloud_provider_target for status in statuses) - size)

    def _written_s(self, document: AutoscalerStatus) -> float:
        return max(self._now_s, parse_timestamp(document.cluster_wide.health.last_probe_time))

    @cached_property
    def _age(self) -> str:
        times = (item.cluster_wide.health.last_probe_time for item in self._documents)
        return format_age(self._now_s - max(map(parse_timestamp, times)))

    @cached_property
    def _is_stale(self) -> bool:
        if not self._documents:
            return False
        from springtide.wire.autoscaler_status import is_stale  # noqa: PLC0415 - rarely needed

        dated = [item for item in self._documents if item.cluster_wide.health.last_probe_time]
        return bool(dated) and all(is_stale(item, self._now_s) for item in dated)

    @cached_property
    def _documents(self) -> list[AutoscalerStatus]:
        return autoscaler_statuses(self._decoded)
