"""The nodes that are on their way, and the jobs for which they were requested."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property
from operator import attrgetter
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.groups.pool_status import statuses_by_group
from springtide.apps.groups.published import is_foreign_status
from springtide.apps.groups.scale_ups import STARTUP_S, with_scale_ups
from springtide.apps.ui.autoscaler import AutoscalerState
from springtide.base.timestamps import parse_timestamp
from springtide.engine.autoscaler.readiness import is_initialized
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.scaleup.events import triggered_groups
from springtide.engine.templates.builder import group_nodes
from springtide.model.accelerators import accelerator_family
from springtide.model.event import InputEvent
from springtide.model.node import Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.pod import Pod
from springtide.model.scale_up_status import NodeClaim
from springtide.state.assemble import assemble
from springtide.state.gang_policies.scale_ups import is_request, read_scale_ups
from springtide.state.pod_owners import workload_name
from springtide.state.timeline.facts import NODE_CLAIM
from springtide.wire.autoscaler_status import AutoscalerStatus, is_stale, written_s
from springtide.wire.documents import DecodedInput

SAMPLE_NODES: Final = 5
"""This many usable nodes of a group show which devices a new one must get."""


class NewNodes(msgspec.Struct, kw_only=True, rename="camel"):
    """The upcoming nodes of a group. `count` is None if nobody states it.

    `names` are those of the nodes and NodeClaims that exist. `detail` is in the autoscaler's words.
    """

    group: str
    count: int | None
    names: Sequence[str] = ()
    detail: str = ""
    jobs: Sequence[str] = ()


def new_nodes(
    decoded: DecodedInput,
    pending: Sequence[Pod],
    autoscaler: AutoscalerState | None,
    families: Mapping[str, DeviceFamily],
    now_s: float,
) -> list[NewNodes]:
    """Return the growing groups. Each source adds only what the more exact ones before it lack."""
    status = AutoscalerStatus()
    if autoscaler and not (autoscaler.is_stale or is_stale(autoscaler.status, now_s)):
        status = autoscaler.status
    growth = _Growth(_without_foreign_statuses(decoded, autoscaler), status)
    # 1. The nodes that `why` counts on.
    growth.add_upcoming(families)
    # 2. The status also covers scaling groups that match no node group, or several.
    growth.add_status()
    # 3. Only events say for whom, and a managed autoscaler may publish nothing else.
    jobs = defaultdict(set)
    for pod, event in _requests(decoded, pending):
        for row in growth.add_request(event, is_recent=now_s - event.seen_s < STARTUP_S):
            jobs[row.group].add(workload_name(pod))
    return [replace(growth.rows[name], jobs=sorted(jobs[name])) for name in sorted(growth.rows)]


def _without_foreign_statuses(
    decoded: DecodedInput, autoscaler: AutoscalerState | None
) -> DecodedInput:
    """Any tenant of a live cluster can create a ConfigMap that claims a scale-up."""
    if not decoded.is_live or not any(status.requested for status in decoded.scale_ups.values()):
        return decoded
    namespace = autoscaler.namespace if autoscaler else ""
    trusted = [item for item in decoded.pool_objects if not is_foreign_status(item[1], namespace)]
    if len(trusted) == len(decoded.pool_objects):
        return decoded
    return with_scale_ups(replace(decoded, pool_objects=tuple(trusted), scale_ups={}))


def _requests(decoded: DecodedInput, pending: Sequence[Pod]) -> Iterator[tuple[Pod, InputEvent]]:
    """Yield the pods for which an autoscaler has requested a node, each with that event."""
    for pod in pending:
        named = decoded.events.get(f"Pod/{pod.key}", ())
        events = [event for event in named if event.uid in {"", pod.uid}]
        request = next(filter(is_request, events), None)
        if request and read_scale_ups(events).get(request.uid) is not None:
            yield pod, request
        # Karpenter's later events name the claim's node too, which may still be starting.
        elif nomination := next((e for e in events if e.reason == "Nominated"), None):
            yield pod, nomination


class _Growth:
    """Collects one row for each group, which the sources may call by different names."""

    def __init__(self, decoded: DecodedInput, status: AutoscalerStatus) -> None:
        self._decoded = decoded
        self._status = status
        self.rows: dict[str, NewNodes] = {}

    def add_upcoming(self, families: Mapping[str, DeviceFamily]) -> None:
        if (excerpt := self._excerpt()) is None:
            return
        for sized in assemble(excerpt, families).groups:
            if sized.upcoming:
                name = sized.group.name
                stalled = (f"{node}: {cause}" for node, cause in excerpt.scale_ups[name].stalled)
                self.rows[name] = NewNodes(
                    group=name,
                    count=sized.upcoming,
                    names=sized.upcoming_names,
                    detail=next(stalled, ""),
                )

    def add_status(self) -> None:
        for group in self._status.node_groups:
            activity = group.scale_up
            if activity.status != "InProgress":
                continue
            row = self._row(group.name) or self._add(group.name, activity.upcoming or None)
            row.detail = activity.waiting_for or row.detail

    def add_request(self, event: InputEvent, *, is_recent: bool) -> Iterator[NewNodes]:
        """Yield the rows that an event names."""
        for name, count in triggered_groups(event.message):
            if row := self._row(name):
                yield row
            elif is_recent and not self._has_ended(name, event):
                yield self._add(name, count or None, f"Known only from an event: {event.message}")
        named = NODE_CLAIM.search(event.message)
        if not named or (claim := self._claims.get(named[1])) is None:
            return
        for row in self.rows.values():
            if claim.name in row.names or claim.node in row.names:
                yield row
                return
        has_failed = claim.error or claim.is_given_up or claim.is_terminating
        is_awaited = not claim.is_launched or (claim.awaited and not claim.node)
        if is_recent and is_awaited and not has_failed:
            pool = claim.labels.get(KARPENTER_POOL, claim.name)
            row = self.rows.get(pool) or self._add(pool, 0)
            row.count, row.names = (row.count or 0) + 1, (*row.names, claim.name)
            yield row

    def _excerpt(self) -> DecodedInput | None:
        """Return the growing groups with few nodes, as all templates take too long for each change."""
        decoded, groups = self._decoded, []
        nodes: dict[str, Node] = {}
        for group in decoded.groups:
            status = decoded.scale_ups.get(group.name)
            if status is None or not (status.requested or status.young or status.stalled):
                continue
            groups.append(group)
            new, others = {*status.young, *dict(status.stalled)}, []
            for node in group_nodes(group, decoded.nodes):
                if node.name in new and not _seems_usable(node, group.ignored_taints):
                    nodes[node.name] = node
                else:
                    others.append(node)
            others.sort(key=attrgetter("is_ready", "created"))
            nodes.update((node.name, node) for node in others[-SAMPLE_NODES:])
        if not groups:
            return None
        return DecodedInput(
            groups=tuple(replace(group, min_size=0) for group in groups),
            scale_ups=decoded.scale_ups,
            nodes=tuple(nodes.values()),
            pods=tuple(pod for pod in decoded.pods if pod.node_name in nodes),
            profiles=decoded.profiles,
            device_objects=decoded.device_objects,
        )

    def _add(self, name: str, count: int | None, detail: str = "") -> NewNodes:
        self.rows[name] = NewNodes(group=name, count=count, detail=detail)
        return self.rows[name]

    def _row(self, name: str) -> NewNodes | None:
        if name in self.rows:
            return self.rows[name]
        return next(filter(None, map(self.rows.get, self._aliases.get(name, ()))), None)

    def _has_ended(self, name: str, event: InputEvent) -> bool:
        """Return whether a later status, a failure or a new node has overtaken a request."""
        is_listed = any(group.name == name for group in self._status.node_groups)
        if is_listed and written_s(self._status) > event.seen_s:
            return True
        for group in (name, *self._aliases.get(name, ())):
            status = self._decoded.scale_ups.get(group)
            if status and (status.failure or self._joined_s.get(group, 0) > event.seen_s):
                return True
        return False

    @cached_property
    def _members(self) -> dict[str, tuple[Node, ...]]:
        decoded = self._decoded
        return {group.name: group_nodes(group, decoded.nodes) for group in decoded.groups}

    @cached_property
    def _joined_s(self) -> dict[str, float]:
        return {
            name: parse_timestamp(max((node.created for node in nodes), default=""))
            for name, nodes in self._members.items()
        }

    @cached_property
    def _aliases(self) -> dict[str, list[str]]:
        """Return the node groups by the name that their scaling group has in the cloud."""
        aliases = defaultdict(list)
        for name, statuses in statuses_by_group(self._decoded, self._members).items():
            for status in statuses:
                aliases[status.name].append(name)
        return aliases

    @cached_property
    def _claims(self) -> dict[str, NodeClaim]:
        return {claim.name: claim for claim in self._decoded.node_claims}


def _seems_usable(node: Node, startup_taints: Collection[str]) -> bool:
    for name, amount in node.allocatable:
        if "/" in name and amount.nano and accelerator_family(name):
            return is_initialized(node, startup_taints)
    return False
