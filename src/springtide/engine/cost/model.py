"""Translates pods and node templates into numbers, and a packing back into placements.

Sizes come from the placement engine's own allocation on an empty node. The numbers leave out rules
such as card topology and MIG geometry, so they may be optimistic but never exclude a real packing.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.engine.cost.dra_devices import (
    WHOLE_CARDS,
    card_share,
    claimed_cards,
    free_cards,
    shared_cards,
)
from springtide.engine.cost.problem import Floats, NodeSupply, NodeType, Packing, Pattern, fit_count
from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.batch_rules import has_exclusive_volumes
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.device_states import FREE
from springtide.engine.scaleup.estimation_context import EstimationContext
from springtide.engine.scaleup.estimator import distinguishes_nodes
from springtide.engine.scaleup.plan_types import NodeLayout, PodAssignment
from springtide.model.device import Device, DeviceShare, DeviceView
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import AmountList, amounts

SHAPES_MAX: Final = 200


class _Footprint(msgspec.Struct, frozen=True):
    """What a pod takes from a node: resources, and a share of `width` cards."""

    amounts: AmountList = ()
    width: int = 0
    share: tuple[int, int, int] = (0, 0, 0)


class _InexpressibleError(Exception):
    """A pod's use of a node cannot be described by a footprint."""


class CostModel:
    """`shapes` lists pods with equal footprints, and `types` has one entry per template.

    Pods whose constraints the numbers cannot express are in no shape.
    """

    def __init__(
        self, batches: Iterable[tuple[PodBatch, int | None]], contexts: Sequence[EstimationContext]
    ) -> None:
        """A batch that comes with a priority may use only the groups of that priority."""
        by_footprints: dict[tuple[_Footprint | None, ...], list[Pod]] = defaultdict(list)
        for batch, priority in batches:
            with suppress(_InexpressibleError):
                footprints = tuple(
                    _footprint(batch.pod_class, priority, context) for context in contexts
                )
                if any(footprints):
                    by_footprints[footprints] += batch.pods
        common = sorted(by_footprints, key=lambda shape: -len(by_footprints[shape]))[:SHAPES_MAX]
        resources = sorted(
            {
                name
                for shape in common
                for footprint in shape
                if footprint
                for name, _ in footprint.amounts
            }
        )
        self._groups = [context.template.group.name for context in contexts]
        self.shapes = [by_footprints[shape] for shape in common]
        self.demand: Floats = np.array([len(pods) for pods in self.shapes], float)
        self.types = [
            _node_type(context, [shape[index] for shape in common], resources)
            for index, context in enumerate(contexts if common else ())
        ]

    def layout(
        self, packing: Packing, supplies: Sequence[NodeSupply], staying: Container[str] = ()
    ) -> NodeLayout:
        """Return the packing's new nodes with their pods, except those with a UID in `staying`."""
        queues = [deque(pod for pod in pods if pod.uid not in staying) for pods in self.shapes]
        layout = {}
        for index, (name, supply) in enumerate(zip(self._groups, supplies, strict=False)):
            patterns = (pattern for pattern in packing.nodes if pattern.type == index)
            nodes = [
                pods
                for pattern in patterns
                if (pods := _assign(pattern, self.types[index], queues))
            ]
            if len(nodes) > supply.prepaid:
                nodes += [[]] * (supply.prepaid + supply.batch - len(nodes))
            if nodes:
                layout[name] = nodes
        return layout


def with_spare_core(node: NodeType) -> NodeType:
    """Keep pods that request no cores off cards whose cores are used up, which would reject them."""
    shares = node.shares.copy()
    if node.card_capacity[1]:
        shares[(node.widths > 0) & (shares[:, 1] == 0), 1] = 1 / 1024
    return replace(node, shares=shares)


def _assign(pattern: Pattern, node: NodeType, queues: Sequence[deque[Pod]]) -> list[PodAssignment]:
    """Take the pods of one node from the queues, and choose their cards."""
    pods = []
    # A card whose cores are used up rejects even pods that request none, so they go first.
    shapes: list[int] = np.flatnonzero(pattern.counts).tolist()
    for shape in sorted(shapes, key=lambda shape: node.shares[shape, 1] > 0):
        remaining = pattern.cards[:, shape].copy()
        for _ in range(min(int(pattern.counts[shape]), len(queues[shape]))):
            cards = np.argsort(-remaining, kind="stable")[: int(node.widths[shape])]
            remaining[cards] -= 1
            pods.append(PodAssignment(queues[shape].popleft(), tuple(sorted(cards.tolist()))))
    return pods


def _footprint(
    pod_class: PodClass, priority: int | None, context: EstimationContext
) -> _Footprint | None:
    """Return None if the template rejects the class."""
    tables = context.tables
    if (
        distinguishes_nodes(pod_class)
        or pod_class.ports
        or has_exclusive_volumes(pod_class, tables.framework.storage)
    ):
        raise _InexpressibleError
    if context.rejections[pod_class] is not None or priority not in (
        None,
        context.template.group.priority,
    ):
        return None
    allocatable, framework = (
        amounts(context.template.node.allocatable),
        tables.framework_of(pod_class),
    )
    counted = tuple(
        (name, amount)
        for name, amount in pod_class.amounts
        if allocatable.get(name) and framework.checks_resource(name, pod_class.info)
    )
    if tables.claims_devices(pod_class):
        uses = claimed_cards(pod_class, context)
        if uses is None or (uses and context.template.inventories):
            raise _InexpressibleError
        if uses and uses[0].consumed is None:
            return _Footprint((*counted, (WHOLE_CARDS, len(uses))))
        if uses:
            return _Footprint(counted, len(uses), card_share(uses[0]))
    views = context.devices.views(FREE)
    requests = [
        request
        for request in pod_class.device_requests
        if any(request.family == view.inventory.family for view in views)
    ]
    if not requests:
        return _Footprint(counted)
    if len(views) > 1:
        raise _InexpressibleError
    return _Footprint(counted, *_card_use(requests[0], views[0], tables))


def _card_use(
    request: PodDeviceRequest, view: DeviceView, tables: ClassTables
) -> tuple[int, tuple[int, int, int]]:
    """Return the number of cards that a request takes, and its share of each."""
    devices, allocation = view.inventory.devices, tables.place_on(request, view)
    if (
        isinstance(allocation, Rejection)
        or sum(map(bool, allocation.containers)) != 1
        or len({(device.memory_mib, device.cores, device.slots, device.mode) for device in devices})
        > 1
    ):
        raise _InexpressibleError
    shares = tables.families[request.family].shares(allocation, view.inventory)
    share, card = shares[0], devices[0]
    if sum(len(share.occupied) for share in shares) > 1:
        raise _InexpressibleError
    if share.occupied:
        return len(shares), (share.memory_mib, 0, 1)
    shared = view.plus(tuple(DeviceShare(position=index) for index in range(len(devices))))
    is_exclusive = isinstance(tables.place_on(request, shared), Rejection)
    memory_mib, cores = min(share.memory_mib, card.memory_mib), min(share.cores, card.cores)
    return len(shares), (memory_mib, cores, card.slots if is_exclusive else share.slots)


def _node_type(
    context: EstimationContext, footprints: Sequence[_Footprint | None], resources: Sequence[str]
) -> NodeType:
    free = Counter(amounts(context.template.node.allocatable))
    free[WHOLE_CARDS] = free_cards(context.template)
    for daemon in context.holdings:
        free.subtract(dict(daemon.amounts))
    capacity = np.array([max(0, free[name]) for name in resources], float)
    devices = [device for view in context.devices.views(FREE) for device in view.inventory.devices]
    devices = devices or shared_cards(context.template)
    card = devices[0] if devices else Device(id="")
    card_capacity = np.array([card.memory_mib, card.cores, card.slots], float)
    usages = [footprint or _Footprint() for footprint in footprints]
    sizes = np.array(
        [[dict(usage.amounts).get(name, 0) for name in resources] for usage in usages], float
    )
    shares = np.array([usage.share for usage in usages], float)
    widths = np.array([usage.width for usage in usages], float)
    on_cards = fit_count(card_capacity, shares) * max(1, len(devices)) / np.maximum(widths, 1)
    pods_max = np.minimum(fit_count(capacity, sizes), np.floor(on_cards))
    return NodeType(
        capacity=capacity,
        sizes=sizes,
        pods_max=np.where([footprint is not None for footprint in footprints], pods_max, 0),
        cards=len(devices),
        card_capacity=card_capacity,
        shares=shares,
        widths=widths,
    )
