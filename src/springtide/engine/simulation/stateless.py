"""Stateless filtering of the nodes in a request.

The result depends only on the pod and the nodes. Nodes with equal devices and usage are evaluated
once, and parsed annotations are cached.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Final

import msgspec

from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.placement.classes import PodClass
from springtide.engine.simulation.cache import GenerationalCache
from springtide.engine.simulation.evaluator import DeviceEvaluator
from springtide.engine.simulation.inventory import (
    ANY_NODE,
    DeviceAnnotations,
    FamilyInventories,
    InventoryResolver,
    ResolvedInventory,
)
from springtide.engine.simulation.node_pods import (
    NO_PODS,
    BlockedFamily,
    NodePods,
    place_node_pods,
    used_devices,
)
from springtide.engine.simulation.stock_nodes import StockCount, StockNodes, shortage
from springtide.model.device import DeviceView
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

PODS_ANNOTATION: Final = "springtide.io/simulated-pods"
CACHE_BYTES_MAX: Final = 192 << 20
"""Size limit of the cache of node annotations and their parsed form."""
STATES_MAX: Final = 16_384
"""Maximum number of interned node states."""
ENTRY_BYTES: Final = 200
POD_BYTES: Final = 1_000
"""Estimated cache overhead per entry and per pod."""

ReadPods = Callable[[str], tuple[Pod, ...] | str]
"""Parses the pods in a node annotation, or returns an error message."""

_UNSAFE_ID_CHARS: Final = re.compile(r"[^A-Za-z0-9.-]")
"""Characters that could be delimiters in an encoded allocation."""


class NodeDeviceState(msgspec.Struct, frozen=True, cache_hash=True):
    """A node's devices and usage. Equal states give equal results."""

    devices: tuple[tuple[str, DeviceView | Rejection], ...]
    stock: tuple[StockCount, ...] = ()


LiveUsage = Callable[[Pod, Iterable[str]], Mapping[str, NodeDeviceState]]
"""Returns the current devices of those named nodes that exist, as available to the pod."""
ReadAllocatable = Callable[[int], Mapping[str, int]]
"""Decodes the allocatable resources of the node at a position, which few requests need."""


class InspectedNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node's inventory, pods and device state."""

    resolved: ResolvedInventory
    node_pods: NodePods
    state: NodeDeviceState


class FilterGroup(msgspec.Struct, frozen=True, kw_only=True):
    """Nodes with the same result, by position in the request.

    Unless there is a `rejection`, `annotations` are those that the pod would get, with `ANY_NODE`
    as the node name.
    """

    positions: list[int]
    rejection: Rejection | None = None
    annotations: Mapping[str, str] = {}


class NodeInspector:
    """Resolves and caches the devices and pods of nodes.

    `replays` counts the nodes whose pods had to be placed after a cache miss.
    """

    def __init__(
        self, resolver: InventoryResolver, evaluator: DeviceEvaluator, read_pods: ReadPods
    ) -> None:
        self.evaluator = evaluator
        self.stock = StockNodes(evaluator.families)
        self.replays = 0
        self._resolver = resolver
        self._reads_labels = resolver.reads_labels
        self._read_pods = read_pods
        self._relevant = resolver.annotations | {PODS_ANNOTATION}
        self.cache: GenerationalCache[object, InspectedNode] = GenerationalCache(
            weight_max=CACHE_BYTES_MAX
        )
        self._empty: GenerationalCache[FamilyInventories, InspectedNode] = GenerationalCache(
            weight_max=STATES_MAX
        )
        self._states: GenerationalCache[NodeDeviceState, NodeDeviceState] = GenerationalCache(
            weight_max=STATES_MAX
        )

    def inspect(self, node: Node) -> InspectedNode:
        """Inspect a node, using the cache."""
        relevant = self._relevant
        annotations = tuple([item for item in node.annotations.items() if item[0] in relevant])
        key: object = (
            (annotations, self._resolver.labels(node)) if self._reads_labels else annotations
        )
        if node.capacity or self._resolver.keeps_dynamic:
            key = key, self._resolver.extra_inputs(node)
        cached = self.cache.get(key)
        if cached is None:
            cached = self._inspect(node, annotations)
            weight = ENTRY_BYTES + sum(len(text) for _, text in annotations)
            weight += POD_BYTES * len(cached.node_pods.pods)
            self.cache.put(key, cached, weight=weight)
        return cached

    def with_stock(
        self, state: NodeDeviceState, node: Node, allocatable: Mapping[str, int]
    ) -> NodeDeviceState:
        """Return an inspected node's state with the devices of its stock plugins."""
        text = node.annotations.get(PODS_ANNOTATION)
        pods = () if text is None else self._read_pods(text)
        if isinstance(pods, str):
            return state
        counts = self.stock.counts(node, allocatable, pods, _unregistered(state))
        return NodeDeviceState(state.devices, counts) if counts else state

    def _inspect(self, node: Node, annotations: DeviceAnnotations) -> InspectedNode:
        pods = node.annotations.get(PODS_ANNOTATION)
        if pods is None:
            return self._empty_node(self._resolver.resolve(node, annotations, with_ids=False))
        devices = tuple([item for item in annotations if item[0] != PODS_ANNOTATION])
        resolved = self._resolver.resolve(node, devices)
        node_pods = self._node_pods(pods, resolved)
        return InspectedNode(
            resolved=resolved, node_pods=node_pods, state=self._intern_state(resolved, node_pods)
        )

    def _empty_node(self, resolved: ResolvedInventory) -> InspectedNode:
        cached = self._empty.get(resolved.by_family)
        if cached is None:
            created = InspectedNode(
                resolved=resolved, node_pods=NO_PODS, state=self._intern_state(resolved, NO_PODS)
            )
            cached = self._empty.put(resolved.by_family, created, weight=1)
        return cached

    def _intern_state(self, resolved: ResolvedInventory, node_pods: NodePods) -> NodeDeviceState:
        created = NodeDeviceState(used_devices(resolved, node_pods))
        return self._states.get(created) or self._states.put(created, created, weight=1)

    def _node_pods(self, text: str, resolved: ResolvedInventory) -> NodePods:
        pods = self._read_pods(text)
        if isinstance(pods, str):
            reason = f"device allocation of pods unreadable: {PODS_ANNOTATION}: {pods}"
            blocked = (
                BlockedFamily(family=name, uid="", reason=reason) for name, _ in resolved.by_family
            )
            return NodePods(blocked=tuple(blocked))
        self.replays += 1
        return place_node_pods(pods, resolved, self.evaluator)


def filter_nodes(
    pod: Pod,
    nodes: Sequence[Node],
    inspector: NodeInspector,
    *,
    live: LiveUsage | None = None,
    allocatable: ReadAllocatable | None = None,
) -> tuple[FilterGroup, ...]:
    """Partition the nodes by their result for the pod, keeping request order in groups."""
    pod_class = inspector.evaluator.class_of(pod)
    if not pod_class.device_requests and pod_class.rejection is None:
        return (FilterGroup(positions=list(range(len(nodes)))),)
    # A caller that lists a node's pods has its own view of that node, which takes precedence.
    bare = (node.name for node in nodes if PODS_ANNOTATION not in node.annotations)
    existing = {} if live is None else live(pod, bare)
    whole = {} if pod_class.rejection else inspector.stock.requests(pod)
    families = {request.family for request in pod_class.device_requests}
    may_be_stock = cache(lambda state: families.issubset(_unregistered(state)))
    by_state: dict[NodeDeviceState, list[int]] = {}
    for position, node in enumerate(nodes):
        state = existing.get(node.name)
        if state is None:
            state = inspector.inspect(node).state
            if whole and allocatable is not None and may_be_stock(state):
                state = inspector.with_stock(state, node, allocatable(position))
        group = by_state.get(state)
        if group is None:
            by_state[state] = [position]
        else:
            group.append(position)
    return tuple(
        FilterGroup(positions=positions, rejection=shortage(whole, state.stock))
        if whole and whole.keys() <= {count.resource for count in state.stock}
        else _evaluate_group(pod_class, state, positions, inspector.evaluator)
        for state, positions in by_state.items()
    )


def _unregistered(state: NodeDeviceState) -> list[str]:
    return [
        family
        for family, devices in state.devices
        if isinstance(devices, Rejection) and NODE_UNREGISTERED in devices.reasons
    ]


def _evaluate_group(
    pod_class: PodClass, state: NodeDeviceState, positions: list[int], evaluator: DeviceEvaluator
) -> FilterGroup:
    result = evaluator.allocate(pod_class, dict(state.devices).__getitem__)
    if isinstance(result, Rejection):
        return FilterGroup(positions=positions, rejection=result)
    return FilterGroup(positions=positions, annotations=evaluator.annotations(result))


def id_name(node: str) -> str:
    """Sanitize a node name for use in device IDs."""
    return _UNSAFE_ID_CHARS.sub("-", node)


def with_node_name(annotations: Mapping[str, str], node: str) -> dict[str, str]:
    """Replace `ANY_NODE` in the annotations' device IDs with this node's name."""
    name = id_name(node)
    return {key: text.replace(ANY_NODE, name) for key, text in annotations.items()}
