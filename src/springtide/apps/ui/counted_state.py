"""Keeps the ledger on which a live cluster is counted, because a new one takes seconds to fill."""

from collections.abc import Iterator
from contextlib import contextmanager
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.wait.pacing import without_heartbeats
from springtide.edge.machine import MachineClock
from springtide.engine.devices.handshake import is_down, kubelet_count
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.state.cache import ClusterCache
from springtide.state.cluster_state import ClusterState
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput

_NO_TEMPLATE: Final = Rejection(rule="template", reasons=("counting needs no template",))


class CountedState:
    """Successive inputs share the records of the nodes and pods that have not changed."""

    def __init__(self, policies: PlacementPolicies) -> None:
        self._cache = ClusterCache(DecodedInput(), policies, with_preferences=True)
        self._nodes: dict[str, Node] = {}
        self._pods: dict[int, Pod] = {}

    @contextmanager
    def of(self, decoded: DecodedInput) -> Iterator[ClusterState]:
        """Yield the state of the input's stored pods, without the templates of its groups."""
        self._cache.set_objects(replace(decoded, nodes=(), pods=(), manifests=(), sources={}))
        self._set_nodes({node.name: node for node in decoded.nodes})
        if decoded.pods != tuple(self._pods.values()):
            self._set_pods(dict(zip(map(id, decoded.pods), decoded.pods, strict=True)))
        groups = [SizedGroup(group=item, size=0, template=_NO_TEMPLATE) for item in decoded.groups]
        with self._cache.open(clock=MachineClock(), groups=groups) as state:
            problems = tuple(dict.fromkeys((*decoded.problems, *state.problems)))
            yield replace(state, problems=problems)

    def _set_nodes(self, nodes: dict[str, Node]) -> None:
        for name in self._nodes.keys() - nodes.keys():
            self._cache.set_node(name, None)
        for name, node in nodes.items():
            if node is not self._nodes.get(name) and self._must_count(node):
                self._cache.set_node(name, node)
        self._nodes = nodes

    def _set_pods(self, pods: dict[int, Pod]) -> None:
        new = {pod.key: pod for number, pod in pods.items() if number not in self._pods}
        for number in self._pods.keys() - pods.keys():
            if (key := self._pods[number].key) not in new:
                self._cache.set_pod(key, None)
        for key, pod in new.items():
            self._cache.set_pod(key, pod)
        self._pods = pods

    def _must_count(self, node: Node) -> bool:
        """HAMi rewrites each node's handshake twice a minute, and its lock for each pod."""
        old = self._cache.nodes.get(node.name)
        if old is None or without_heartbeats(old) != without_heartbeats(node):
            return True
        # The handshake says whether a plugin is alive only if the kubelet counts no devices.
        return any(
            is_down(kind, old, now_s=inf) != is_down(kind, node, now_s=inf)
            for family in self._cache.families.values()
            for kind in family.registrations()
            if kind.source in node.annotations and not kubelet_count(kind, node)
        )
