"""The nodes that are on their way, and the jobs for which they were requested."""

from collections import defaultdict
from collections.abc import Mapping, Sequence

import msgspec
from msgspec.structs import replace

from springtide.apps.groups.growing import growing_excerpt
from springtide.apps.groups.node_requests import NodeRequest, NodeRequests, RequestedNodes
from springtide.apps.groups.published import is_foreign_status
from springtide.apps.groups.scale_ups import with_scale_ups
from springtide.apps.ui.autoscaler import AutoscalerState
from springtide.engine.devices.family import DeviceFamily
from springtide.model.pod import Pod
from springtide.state.assemble import assemble
from springtide.state.pod_owners import workload_name
from springtide.wire.autoscaler_status import AutoscalerStatus, is_stale
from springtide.wire.documents import DecodedInput


class NewNodes(msgspec.Struct, kw_only=True, rename="camel"):
    """The upcoming nodes of a group. `count` is None if nobody states it.

    `names` are those of the nodes and NodeClaims that exist. `detail` is in the autoscaler's words.
    """

    group: str
    count: int | None
    names: Sequence[str] = ()
    detail: str = ""
    jobs: Sequence[str] = ()


def node_requests(
    decoded: DecodedInput, autoscaler: AutoscalerState | None
) -> dict[str, NodeRequest]:
    """Return the autoscalers' requests by the key of their pod."""
    if not decoded.events:
        return {}
    requests, by_pod = NodeRequests(_without_foreign_statuses(decoded, autoscaler)), {}
    for pod in decoded.pods:
        if not pod.node_name and (request := requests.of(pod)):
            by_pod[pod.key] = request
    return by_pod


def new_nodes(
    decoded: DecodedInput,
    pending: Sequence[Pod],
    autoscaler: AutoscalerState | None,
    families: Mapping[str, DeviceFamily],
    *,
    requests: Mapping[str, NodeRequest],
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
    jobs_by_part = defaultdict(set)
    for pod in pending:
        if request := requests.get(pod.key):
            for part in request.parts:
                jobs_by_part[part].add(workload_name(pod))
    jobs: dict[str, set[str]] = defaultdict(set)
    for part, names in jobs_by_part.items():
        if row := growth.add_request(part):
            jobs[row.group] |= names
    return [replace(growth.rows[name], jobs=sorted(jobs[name])) for name in sorted(growth.rows)]


def _without_foreign_statuses(
    decoded: DecodedInput, autoscaler: AutoscalerState | None
) -> DecodedInput:
    """Any tenant of a live cluster can create a ConfigMap that claims or denies a scale-up."""
    if not decoded.is_live:
        return decoded
    namespace = autoscaler.namespace if autoscaler else ""
    trusted = [item for item in decoded.pool_objects if not is_foreign_status(item[1], namespace)]
    if len(trusted) == len(decoded.pool_objects):
        return decoded
    return with_scale_ups(replace(decoded, pool_objects=tuple(trusted), scale_ups={}))


class _Growth:
    """Collects one row for each group, which the sources may call by different names."""

    def __init__(self, decoded: DecodedInput, status: AutoscalerStatus) -> None:
        self._decoded = decoded
        self._status = status
        self._node_groups = NodeRequests(decoded).node_groups
        self._from_events: set[str] = set()
        self.rows: dict[str, NewNodes] = {}

    def add_upcoming(self, families: Mapping[str, DeviceFamily]) -> None:
        if (excerpt := growing_excerpt(self._decoded)) is None:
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

    def add_request(self, part: RequestedNodes) -> NewNodes | None:
        """Return the row of these nodes, if they are on their way. Call it once for each part."""
        for row in self.rows.values():
            if any(name in row.names for name in part.names):
                return row
        known = self._row(part.group)
        if known and not part.names and known.group not in self._from_events:
            return known
        if not part.coming:
            return None
        if known is None:
            detail = "" if part.names else f"Known only from an event: {part.message}"
            known = self._add(part.group, 0, detail)
            self._from_events.add(part.group)
        known.count = (known.count or 0) + part.coming
        known.names = (*known.names, *part.names)
        return known

    def _add(self, name: str, count: int | None, detail: str = "") -> NewNodes:
        self.rows[name] = NewNodes(group=name, count=count, detail=detail)
        return self.rows[name]

    def _row(self, name: str) -> NewNodes | None:
        if name in self.rows:
            return self.rows[name]
        return next(filter(None, map(self.rows.get, self._node_groups(name))), None)
