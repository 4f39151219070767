"""Finds when a pod that was waiting got room on the nodes that it fits now."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cache, cached_property
from typing import Final

from springtide.base.patterns import lazy_pattern
from springtide.base.timestamps import parse_timestamp
from springtide.engine.placement.classes import PodClass
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.step import Step
from springtide.model.timeline import Fact, Mark, Stage
from springtide.state.cluster_state import ClusterState
from springtide.state.timeline.facts import GATED, Timelines, ended
from springtide.state.timeline.scheduler_activity import SchedulerActivity
from springtide.wire.documents import DecodedInput

_NODE_COUNT: Final = lazy_pattern(r"0/([0-9]{1,9}) nodes are available")


class Room:
    def __init__(self, decoded: DecodedInput, state: ClusterState, timelines: Timelines) -> None:
        self._decoded = decoded
        self._state = state
        self._timelines = timelines
        self._schedulers = SchedulerActivity(decoded, state)
        self._nodes = cache(self._nodes_of)
        self._changes = cache(self._changes_for)

    def nodes(self, pod: Pod) -> Sequence[Node]:
        """Return the nodes that have room for a pod."""
        return self._nodes(self._state.classifier.classify(pod))

    def facts(self, pod: Pod) -> list[Fact]:
        """Return the latest of these nodes to become ready, and the latest pod to end on them."""
        changes = self._changes(self._state.classifier.classify(pod))
        waiting_s = parse_timestamp(pod.scheduled_since or pod.created)
        return [fact for fact in changes if waiting_s and fact.at_s >= waiting_s]

    def is_rejected_in_error(self, pod: Pod) -> bool:
        """Return whether a pod has room, and nothing explains why its scheduler has rejected it."""
        if pod.scheduled_reason == GATED or not self.nodes(pod):
            return False
        return not self._may_be_uncounted(pod) and self.superseding(pod) is None

    def _may_be_uncounted(self, pod: Pod) -> bool:
        """Return whether a node with room is among the youngest, which the rejection does not count."""
        counted, nodes = (
            _NODE_COUNT.search(pod.scheduled_message),
            self._state.snapshot.ledger.nodes,
        )
        if counted is None or int(counted[1]) >= len(nodes):
            return False
        first_uncounted = sorted(node.created for node in nodes)[int(counted[1])]
        return any(not node.created or node.created >= first_uncounted for node in self.nodes(pod))

    def superseding(self, pod: Pod) -> Fact | None:
        """Return the change that gave a rejected pod its room, unless its scheduler has seen it."""
        counted = _NODE_COUNT.search(pod.scheduled_message)
        # The condition keeps the time of the first rejection through all retries, so a younger node
        # proves nothing if the message already counts it, unless it was still tainted as not ready.
        is_counted = counted and int(counted[1]) >= self._state.snapshot.ledger.count
        knows_nodes = is_counted and "taint" not in pod.scheduled_message
        rejected_s = parse_timestamp(pod.scheduled_since)
        facts = self.facts(pod)
        if pod.spec.volumes:
            own = self._timelines.of_pod(pod).facts
            done = (f for f in own if f.stage is Stage.VOLUME and f.mark is Mark.DONE)
            facts += (fact for fact in done if 0 < rejected_s <= fact.at_s)
        if knows_nodes:
            facts = [fact for fact in facts if fact.stage is not Stage.NODE]
        latest = max(facts, key=lambda fact: fact.at_s, default=None)
        if latest is None or self._timelines.now_s - latest.at_s < Step.RETRY.normal_s:
            return latest
        # If it has worked since, the room is newer than this change, or not what it seems to be.
        active_s = parse_timestamp(self._schedulers.last_active(pod.spec.scheduler_name))
        return latest if active_s <= latest.at_s and self._was_enough(latest, pod) else None

    def _was_enough(self, change: Fact, pod: Pod) -> bool:
        """A pod that is deleted leaves no trace, so one that has ended must explain all the room."""
        if change.stage is not Stage.SCHEDULE:
            return True
        wanted = pod_requests(pod.spec)
        devices = {name: amount for name, amount in wanted.items() if "/" in name}
        for node in self.nodes(pod):
            since = [p for p in self._ended.get(node.name, ()) if ended(p) >= pod.scheduled_since]
            if since and all(
                sum(pod_requests(other.spec).get(name, 0) for other in since) >= amount
                for name, amount in (devices or wanted).items()
            ):
                return True
        return False

    def _nodes_of(self, pod_class: PodClass) -> Sequence[Node]:
        nodes = self._state.snapshot.ledger.nodes
        return [nodes[row] for row in self._state.tables.candidates(pod_class).tolist()]

    def _changes_for(self, pod_class: PodClass) -> Sequence[Fact]:
        nodes = self._nodes(pod_class)
        facts = list(node_facts(nodes))
        pods = [pod for node in nodes for pod in self._ended.get(node.name, ())]
        if pod := max(pods, key=ended, default=None):
            facts.append(
                Fact(
                    stage=Stage.SCHEDULE,
                    at_s=parse_timestamp(ended(pod)),
                    actor="",
                    subject=f"Pod/{pod.key}",
                    text=f"ended on node {pod.node_name}",
                )
            )
        return facts

    @cached_property
    def _ended(self) -> dict[str, list[Pod]]:
        by_node = defaultdict(list)
        for pod in self._decoded.pods:
            if pod.is_finished and ended(pod):
                by_node[pod.node_name].append(pod)
        return by_node


def node_facts(nodes: Sequence[Node]) -> Iterator[Fact]:
    """Yield when the latest of these nodes became ready, if that is known."""
    node = max(nodes, key=lambda node: max(node.created, node.ready_since), default=None)
    if node and (at_s := parse_timestamp(max(node.created, node.ready_since))):
        yield Fact(
            stage=Stage.NODE, at_s=at_s, actor="", subject=f"Node/{node.name}", text="became ready"
        )
