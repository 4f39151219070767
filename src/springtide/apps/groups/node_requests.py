"""Says whether a node is coming for a pod, by what its autoscaler has reported on that pod.

A managed autoscaler may publish nothing but these events. They change advice and never a plan,
because whoever owns a pod may be able to write its events.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import cached_property

import msgspec

from springtide.base.timestamps import parse_timestamp
from springtide.engine.scaleup.events import triggered_groups
from springtide.engine.templates.builder import group_nodes
from springtide.model.node import Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.pod import Pod
from springtide.model.scale_up_status import NodeClaim, ScaleUpStatus
from springtide.model.step import Step
from springtide.model.timeline import Fact, Mark, Stage
from springtide.state.autoscaler_statuses import autoscaler_statuses
from springtide.state.pod_owners import PodOwners
from springtide.state.timeline.events import PodEvents
from springtide.state.timeline.facts import NODE_CLAIM, Timelines
from springtide.wire.documents import DecodedInput


class RequestedNodes(msgspec.Struct, frozen=True, kw_only=True):
    """The part of a request for one `group`, as its autoscaler names that.

    `coming` nodes have yet to register. If it `is_counted`, a status or a NodeClaim shows them too,
    so plans rely on them already. `names` are those of its NodeClaim and node. The `message` tells
    it from other requests.
    """

    group: str
    message: str
    coming: int = 0
    names: tuple[str, ...] = ()
    is_counted: bool = False
    failure: str = ""


class NodeRequest(msgspec.Struct, frozen=True):
    """An autoscaler's event on a pod, and what has come of it."""

    fact: Fact
    parts: tuple[RequestedNodes, ...]

    @property
    def failure(self) -> str:
        """Return a clause if all parts have failed, or else ''."""
        return min((part.failure for part in self.parts), default="")


def uncounted_parts(requests: Iterable[NodeRequest | None]) -> set[RequestedNodes]:
    """Return the nodes that are coming although a plan would add them. Many pods share a request."""
    parts: set[RequestedNodes] = set()
    for request in filter(None, requests):
        parts.update(part for part in request.parts if part.coming and not part.is_counted)
    return parts


class NodeRequests:
    def __init__(self, decoded: DecodedInput) -> None:
        self._decoded = decoded
        self._timelines = Timelines(decoded, PodOwners(decoded), PodEvents(decoded))

    def of(self, pod: Pod) -> NodeRequest | None:
        """Return a recent request for a node that its autoscaler has not followed with a refusal."""
        if all(event.is_warning for event in self._decoded.events.get(f"Pod/{pod.key}", ())):
            return None
        latest: dict[str, Fact] = {}
        for fact in self._timelines.of_pod(pod).facts:
            if fact.stage is Stage.NODE and fact.mark in {Mark.TRIED, Mark.WARNING}:
                latest[fact.actor] = fact
        for fact in latest.values():
            is_old = fact.at_s and self._timelines.now_s - fact.at_s >= Step.JOIN.normal_s
            if fact.mark is Mark.TRIED and not is_old:
                return NodeRequest(fact, self._parts(fact))
        return None

    def unfinished(self, pod: Pod) -> NodeRequest | None:
        """Return a pod's request if that is for more nodes than have joined since, in any group."""
        request = self.of(pod)
        if request is None or not any(part.coming for part in request.parts):
            return None
        count = sum(count for _, count in triggered_groups(request.fact.message))
        created = (parse_timestamp(node.created) for node in self._decoded.nodes)
        return request if count > sum(at_s > request.fact.at_s for at_s in created) else None

    def uncounted(self, pods: Iterable[Pod]) -> int:
        """Return how many nodes are coming for these pods besides those on which plans rely."""
        return sum(part.coming for part in uncounted_parts(map(self.of, pods)))

    def node_groups(self, name: str) -> Sequence[str]:
        """Return the node groups of a scaling group, which has another name in the cloud."""
        if name in self._members:
            return [name]
        from springtide.wire.pools.autoscaler_status import pool_name_in  # noqa: PLC0415 - slow to load

        return self._aliases.get(name) or [pool_name_in(name)]

    def _parts(self, fact: Fact) -> tuple[RequestedNodes, ...]:
        if named := NODE_CLAIM.search(fact.message):
            return (self._of_claim(named[1], fact),)
        groups = triggered_groups(fact.message)
        # An event without sizes says that the pod fits one node which was requested before.
        return tuple(self._of_group(name, max(count, 1), fact) for name, count in groups)

    def _of_group(self, name: str, count: int, fact: Fact) -> RequestedNodes:
        groups, joined = self.node_groups(name), 0
        statuses = [self._decoded.scale_ups.get(group, ScaleUpStatus()) for group in groups]
        for group in groups:
            joined += sum(created_s > fact.at_s for created_s in self._created_s.get(group, ()))
        failure = min(status.failure for status in statuses)
        has_ended = failure or self._inactive_at_s.get(name, 0) > fact.at_s
        return RequestedNodes(
            group=name,
            message=fact.message,
            coming=0 if has_ended else max(0, count - joined),
            is_counted=any(status.requested for status in statuses),
            failure=failure,
        )

    def _of_claim(self, name: str, fact: Fact) -> RequestedNodes:
        claim, pool = self._claims.get(name), name.rpartition("-")[0] or name
        statuses = self._decoded.scale_ups.values()
        if claim is None:
            # Karpenter deletes a claim for which the cloud has no capacity.
            events = self._decoded.events.get(f"NodeClaim/{name}", ())
            error = next((event.message for event in events if event.is_warning), "")
            # If the input has NodeClaims, this one is gone. Later events also name its node.
            is_awaited = not self._claims and " node/" not in fact.message
            names: tuple[str, ...] = (name,)
        else:
            error = claim.error
            is_awaited = not claim.is_launched or bool(claim.awaited and not claim.node)
            if claim.is_given_up or claim.is_terminating:
                is_awaited = False
            pool = claim.labels.get(KARPENTER_POOL, pool)
            names = (name, claim.node) if claim.node else (name,)
        return RequestedNodes(
            group=pool,
            message=fact.message,
            coming=1 if is_awaited and not error else 0,
            names=names,
            is_counted=any(name in status.claims for status in statuses),
            failure=f"NodeClaim {name} reports {error}" if error else "",
        )

    @cached_property
    def _inactive_at_s(self) -> dict[str, float]:
        """Return when a status was written that shows no scale-up of a group."""
        from springtide.wire.autoscaler_status import written_s  # noqa: PLC0415 - slow to load

        times = {}
        for status in autoscaler_statuses(self._decoded):
            for group in status.node_groups:
                if group.scale_up.status != "InProgress":
                    times[group.name] = written_s(status)
        return times

    @cached_property
    def _members(self) -> dict[str, tuple[Node, ...]]:
        decoded = self._decoded
        return {group.name: group_nodes(group, decoded.nodes) for group in decoded.groups}

    @cached_property
    def _created_s(self) -> dict[str, list[float]]:
        """Return by group when those nodes registered that a recent request may have brought."""
        since_s, times = self._timelines.now_s - Step.JOIN.normal_s, {}
        for name, nodes in self._members.items():
            created = (parse_timestamp(node.created) for node in nodes)
            times[name] = [at_s for at_s in created if at_s > since_s]
        return times

    @cached_property
    def _aliases(self) -> dict[str, list[str]]:
        from springtide.apps.groups.pool_status import statuses_by_group  # noqa: PLC0415 - slow to load

        aliases = defaultdict(list)
        for name, statuses in statuses_by_group(self._decoded, self._members).items():
            for status in statuses:
                aliases[status.name].append(name)
        return aliases

    @cached_property
    def _claims(self) -> dict[str, NodeClaim]:
        return {claim.name: claim for claim in self._decoded.node_claims}
