"""Which nodes of a call take a pod, each as it was sent: the whole of a call without state.

The answer is a function of pod and nodes. Nodes with the same devices in the same use are asked once, and
what was worked out of equal annotations before is remembered.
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
"""How much of nodes' annotations is remembered, with what was found in them."""
STATES_MAX: Final = 16_384
"""How many distinct states of nodes are the identical object wherever they are met."""
ENTRY_BYTES: Final = 200
POD_BYTES: Final = 1_000
"""What an entry weighs beside its texts, and each of the pods in it."""

ReadPods = Callable[[str], tuple[Pod, ...] | str]
"""Reads the pods in a node's annotation; a text is what is wrong with it."""

_UNFIT_FOR_IDS: Final = re.compile(r"[^A-Za-z0-9.-]")
"""What would end an id within the texts that it stands in."""


class NodeDeviceState(msgspec.Struct, frozen=True, cache_hash=True):
    """A node as far as devices go: nodes with equal ones give equal answers."""

    devices: tuple[tuple[str, DeviceView | Rejection], ...]


LiveUsage = Callable[[Pod, Iterable[str]], Mapping[str, NodeDeviceState]]
"""Returns the current devices of those named nodes that exist, as available to the pod."""


class InspectedNode(msgspec.Struct, frozen=True, kw_only=True):
    """What was found of one node."""

    supply: ResolvedInventory
    standing: NodePods
    place: NodeDeviceState


class FilterGroup(msgspec.Struct, frozen=True, kw_only=True):
    """Nodes that give the same answer, by their places in the call.

    `annotations` are those that the pod would get there, the node's name standing as `ANY_NODE`; none of
    them count where there is a `refusal`.
    """

    positions: list[int]
    refusal: Rejection | None = None
    annotations: Mapping[str, str] = {}


class NodeInspector:
    """Looks at nodes: what devices they have, and who stands on them.

    `replays` counts the nodes whose pods were placed anew.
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
        """Return what there is to be seen of a node."""
        relevant = self._relevant
        texts = tuple([each for each in node.annotations.items() if each[0] in relevant])
        key = (texts, self._supplier.labels(node)) if self._reads_labels else texts
        known = self.memo.get(key)
        if known is None:
            known = self._look(node, texts)
            weight = ENTRY_BYTES + sum(len(text) for _, text in texts)
            weight += POD_BYTES * len(known.standing.held)
            self.memo.put(key, known, weight=weight)
        return known

    def _look(self, node: Node, texts: DeviceAnnotations) -> InspectedNode:
        pods = node.annotations.get(PODS_ANNOTATION)
        if pods is None:
            return self._empty_node(self._supplier.supply(node, texts, with_ids=False))
        devices = tuple([each for each in texts if each[0] != PODS_ANNOTATION])
        supply = self._supplier.supply(node, devices)
        standing = self._standing(pods, supply)
        return InspectedNode(supply=supply, standing=standing, place=self._place(supply, standing))

    def _empty_node(self, supply: ResolvedInventory) -> InspectedNode:
        known = self._empty.get(supply.found)
        if known is None:
            made = InspectedNode(
                supply=supply, standing=NO_PODS, place=self._place(supply, NO_PODS)
            )
            known = self._empty.put(supply.found, made, weight=1)
        return known

    def _place(self, supply: ResolvedInventory, standing: NodePods) -> NodeDeviceState:
        made = NodeDeviceState(used_devices(supply, standing))
        return self._places.get(made) or self._places.put(made, made, weight=1)

    def _standing(self, text: str, supply: ResolvedInventory) -> NodePods:
        pods = self._read_pods(text)
        if isinstance(pods, str):
            why = f"device allocation of pods unreadable: {PODS_ANNOTATION}: {pods}"
            shut = (BlockedFamily(family=name, uid="", why=why) for name, _ in supply.found)
            return NodePods(shut=tuple(shut))
        self.replays += 1
        return place_node_pods(pods, supply, self.judge)


def filter_nodes(
    pod: Pod, nodes: Sequence[Node], sight: NodeInspector, *, live: LiveUsage | None = None
) -> tuple[FilterGroup, ...]:
    """Return every node exactly once, with what it says to the pod; each group in the order given."""
    pod_class = sight.judge.class_of(pod)
    if not pod_class.asks and pod_class.refusal is None:
        return (FilterGroup(positions=list(range(len(nodes)))),)
    # A caller that lists a node's pods has its own view of that node, which takes precedence.
    bare = (node.name for node in nodes if PODS_ANNOTATION not in node.annotations)
    existing = {} if live is None else live(pod, bare)
    alike: dict[NodeDeviceState, list[int]] = {}
    for position, node in enumerate(nodes):
        place = existing.get(node.name) or sight.seen(node).place
        known = alike.get(place)
        if known is None:
            alike[place] = [position]
        else:
            known.append(position)
    return tuple(
        _evaluate_group(pod_class, place, positions, sight.judge)
        for place, positions in alike.items()
    )


def _evaluate_group(
    pod_class: PodClass, place: NodeDeviceState, positions: list[int], judge: DeviceEvaluator
) -> FilterGroup:
    answer = judge.answer(pod_class, dict(place.devices).__getitem__)
    if isinstance(answer, Rejection):
        return FilterGroup(positions=positions, refusal=answer)
    return FilterGroup(positions=positions, annotations=judge.annotations(answer))


def id_name(node: str) -> str:
    """Return what stands for the name of a node in the ids of its devices."""
    return _UNFIT_FOR_IDS.sub("-", node)


def with_node_name(annotations: Mapping[str, str], node: str) -> dict[str, str]:
    """Return annotations with the ids that the devices have on this node."""
    name = id_name(node)
    return {key: text.replace(ANY_NODE, name) for key, text in annotations.items()}
