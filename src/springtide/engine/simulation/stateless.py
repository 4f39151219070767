"""Stateless filtering of the nodes in a request.

The result depends only on the pod and the nodes. Nodes with equal devices and usage are evaluated
once, and parsed annotations are cached.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

import msgspec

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

_UNFIT_FOR_IDS: Final = re.compile(r"[^A-Za-z0-9.-]")
"""Characters that could be delimiters in an encoded allocation."""


class NodeDeviceState(msgspec.Struct, frozen=True, cache_hash=True):
    """A node's devices and usage. Equal states give equal results."""

    devices: tuple[tuple[str, DeviceView | Rejection], ...]


LiveUsage = Callable[[Pod, Iterable[str]], Mapping[str, NodeDeviceState]]
"""Returns the current devices of those named nodes that exist, as available to the pod."""


class InspectedNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node's inventory (`supply`), pods (`standing`) and device state (`place`)."""

    supply: ResolvedInventory
    standing: NodePods
    place: NodeDeviceState


class FilterGroup(msgspec.Struct, frozen=True, kw_only=True):
    """Nodes with the same result, by position in the request.

    Unless there is a `refusal`, `annotations` are those that the pod would get, with `ANY_NODE` as
    the node name.
    """

    positions: list[int]
    refusal: Rejection | None = None
    annotations: Mapping[str, str] = {}


class NodeInspector:
    """Resolves and caches the devices and pods of nodes.

    `replays` counts the nodes whose pods had to be placed after a cache miss.
    """

    def __init__(
        self, supplier: InventoryResolver, judge: DeviceEvaluator, read_pods: ReadPods
    ) -> None:
        self.judge = judge
        self.replays = 0
        self._supplier = supplier
        self._reads_labels = supplier.reads_labels
        self._read_pods = read_pods
        self._relevant = supplier.annotations | {PODS_ANNOTATION}
        self.memo: GenerationalCache[object, InspectedNode] = GenerationalCache(
            weight_max=CACHE_BYTES_MAX
        )
        self._empty: GenerationalCache[FamilyInventories, InspectedNode] = GenerationalCache(
            weight_max=STATES_MAX
        )
        self._places: GenerationalCache[NodeDeviceState, NodeDeviceState] = GenerationalCache(
            weight_max=STATES_MAX
        )

    def seen(self, node: Node) -> InspectedNode:
        """Inspect a node, using the cache."""
        relevant = self._relevant
        texts = tuple([each for each in node.annotations.items() if each[0] in relevant])
        key: object = (texts, self._supplier.labels(node)) if self._reads_labels else texts
        if node.capacity or self._supplier.keeps_dynamic:
            key = key, self._supplier.own_inputs(node)
        cached = self.memo.get(key)
        if cached is None:
            cached = self._look(node, texts)
            weight = ENTRY_BYTES + sum(len(text) for _, text in texts)
            weight += POD_BYTES * len(cached.standing.held)
            self.memo.put(key, cached, weight=weight)
        return cached

    def _look(self, node: Node, texts: DeviceAnnotations) -> InspectedNode:
        pods = node.annotations.get(PODS_ANNOTATION)
        if pods is None:
            return self._empty_node(self._supplier.supply(node, texts, with_ids=False))
        devices = tuple([each for each in texts if each[0] != PODS_ANNOTATION])
        supply = self._supplier.supply(node, devices)
        node_pods = self._node_pods(pods, supply)
        return InspectedNode(
            supply=supply, standing=node_pods, place=self._place(supply, node_pods)
        )

    def _empty_node(self, supply: ResolvedInventory) -> InspectedNode:
        cached = self._empty.get(supply.found)
        if cached is None:
            created = InspectedNode(
                supply=supply, standing=NO_PODS, place=self._place(supply, NO_PODS)
            )
            cached = self._empty.put(supply.found, created, weight=1)
        return cached

    def _place(self, supply: ResolvedInventory, standing: NodePods) -> NodeDeviceState:
        created = NodeDeviceState(used_devices(supply, standing))
        return self._places.get(created) or self._places.put(created, created, weight=1)

    def _node_pods(self, text: str, supply: ResolvedInventory) -> NodePods:
        pods = self._read_pods(text)
        if isinstance(pods, str):
            reason = f"device allocation of pods unreadable: {PODS_ANNOTATION}: {pods}"
            blocked = (BlockedFamily(family=name, uid="", why=reason) for name, _ in supply.found)
            return NodePods(shut=tuple(blocked))
        self.replays += 1
        return place_node_pods(pods, supply, self.judge)


def filter_nodes(
    pod: Pod, nodes: Sequence[Node], sight: NodeInspector, *, live: LiveUsage | None = None
) -> tuple[FilterGroup, ...]:
    """Partition the nodes by their result for the pod, keeping request order in groups."""
    pod_class = sight.judge.class_of(pod)
    if not pod_class.asks and pod_class.refusal is None:
        return (FilterGroup(positions=list(range(len(nodes)))),)
    # A caller that lists a node's pods has its own view of that node, which takes precedence.
    bare = (node.name for node in nodes if PODS_ANNOTATION not in node.annotations)
    existing = {} if live is None else live(pod, bare)
    by_state: dict[NodeDeviceState, list[int]] = {}
    for position, node in enumerate(nodes):
        state = existing.get(node.name) or sight.seen(node).place
        cached = by_state.get(state)
        if cached is None:
            by_state[state] = [position]
        else:
            cached.append(position)
    return tuple(
        _evaluate_group(pod_class, state, positions, sight.judge)
        for state, positions in by_state.items()
    )


def _evaluate_group(
    pod_class: PodClass, place: NodeDeviceState, positions: list[int], judge: DeviceEvaluator
) -> FilterGroup:
    result = judge.answer(pod_class, dict(place.devices).__getitem__)
    if isinstance(result, Rejection):
        return FilterGroup(positions=positions, refusal=result)
    return FilterGroup(positions=positions, annotations=judge.annotations(result))


def id_name(node: str) -> str:
    """Sanitize a node name for use in device IDs."""
    return _UNFIT_FOR_IDS.sub("-", node)


def with_node_name(annotations: Mapping[str, str], node: str) -> dict[str, str]:
    """Replace `ANY_NODE` in the annotations' device IDs with this node's name."""
    name = id_name(node)
    return {key: text.replace(ANY_NODE, name) for key, text in annotations.items()}
