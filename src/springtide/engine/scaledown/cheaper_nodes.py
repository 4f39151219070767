"""Finds for a node the cheapest one of its NodePool that holds all its pods."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from springtide.engine.placement.account import by_falling_size
from springtide.engine.placement.classes import held_amounts
from springtide.engine.placement.result import holding_of
from springtide.engine.scaledown.consolidation import (
    ExtraCheck,
    atomic_unit,
    charge_budgets,
    check_node,
)
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaleup.estimation_context import prepare_estimate, with_rejections
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node import Node
from springtide.model.node_labels import ARCH, KARPENTER_POOL
from springtide.model.pod import Pod
from springtide.model.prices import ON_DEMAND, capacity_type
from springtide.model.resources import amounts

SAVING_MIN: Final = 0.02
"""A smaller fraction of a node's price is not worth restarting its pods."""
TRIALS_MAX: Final = 100
"""Simulations of a new node, in one search."""


class CheaperNodes:
    """The priced nodes that NodePools can launch. `is_cut_short` once a search has run out of trials."""

    def __init__(self, groups: Sequence[SizedGroup]) -> None:
        self.is_cut_short = False
        self._offers: dict[tuple[str, str], list[NodeTemplate]] = defaultdict(list)
        self._free: dict[str, Counter[str]] = {}
        for sized in sorted(groups, key=lambda sized: (sized.group.price or 0.0, sized.group.name)):
            template, group = sized.template, sized.group
            is_open = group.price and not sized.blocked_by and sized.size < group.max_size
            if is_open and isinstance(template, NodeTemplate) and (pool := _pool(template.node)):
                self._offers[pool].append(template)

    def find(
        self, simulator: RemovalSimulator, names: Sequence[str], extra_check: ExtraCheck
    ) -> dict[str, str]:
        """Return the group of each node's replacement. Only the simulator's budgets change."""
        cheaper: dict[str, str] = {}
        trials = 0
        for name in names:
            for template, pods in self._candidates(simulator, name, extra_check):
                if (trials := trials + 1) > TRIALS_MAX:
                    self.is_cut_short = True
                    return cheaper
                if _holds_all(simulator, name, template, pods):
                    charge_budgets(simulator, name, simulator.cluster.pods_on(name))
                    cheaper[name] = template.group.name
                    break
        return cheaper

    def _candidates(
        self, simulator: RemovalSimulator, name: str, extra_check: ExtraCheck
    ) -> Iterator[tuple[NodeTemplate, list[Pod]]]:
        """Yield the cheaper nodes that are large enough, with the pods that they must hold."""
        cluster, ledger = simulator.cluster, simulator.overlay.ledger
        pool = _pool(ledger.nodes[ledger.rows[name]])
        limit = cluster.price_of(name) * (1 - SAVING_MIN)
        offers = self._offers.get(pool, ()) if pool else ()
        offers = [template for template in offers if (template.group.price or 0.0) < limit]
        if not offers or atomic_unit(cluster, name) or simulator.is_reserved(name):
            return
        check = check_node(simulator, name)
        pods = by_falling_size((*check.pods, *simulator.arrivals(name)), cluster.devices)
        if check.obstacle or not pods:
            return
        needed = Counter[str]()
        for pod_class, replicas in simulator.classify(pods):
            needed.update({key: amount * len(replicas) for key, amount in pod_class.amounts})
        offers = [template for template in offers if self._may_hold(template, needed)]
        if not offers or extra_check(name) or _may_land_on_smaller_device(simulator, pods):
            return
        devices = simulator.devices
        in_use = set(filter(None, map(devices.needed_by, pods)))
        for template in offers:
            kind = devices.kind_of(template.node, dict(template.inventories).values())
            if not (kind and any(map(kind.is_worse_than, in_use))):
                yield template, pods

    def _may_hold(self, template: NodeTemplate, needed: Mapping[str, int]) -> bool:
        if (free := self._free.get(template.group.name)) is None:
            free = self._free[template.group.name] = Counter(amounts(template.node.allocatable))
            for pod in template.pods:
                free.subtract(dict(held_amounts(pod.spec)))
        # An extended resource may come from HAMi or a DRA driver instead.
        may_provide = bool(template.inventories or template.node.device_slices)
        return all(
            amount <= free[key] or (may_provide and "/" in key) for key, amount in needed.items()
        )


def _pool(node: Node) -> tuple[str, str] | None:
    """Return what a replacement must share. An image may lack the other architecture.

    Karpenter replaces no spot node by default, and a reservation is paid for anyway.
    """
    labels = node.labels
    if KARPENTER_POOL not in labels or capacity_type(labels) != ON_DEMAND:
        return None
    return labels[KARPENTER_POOL], labels.get(ARCH, "amd64")


def _may_land_on_smaller_device(simulator: RemovalSimulator, pods: Sequence[Pod]) -> bool:
    """The scheduler may prefer a running node to the new one."""
    tables, devices = simulator.cluster.tables, simulator.devices
    for pod_class, replicas in simulator.classify(pods):
        allowed = simulator.destination_rows()
        smaller = allowed & ~devices.safe_rows(replicas, allowed)
        if smaller.any() and smaller[tables.candidates(pod_class, with_reasons=False)].any():
            return True
    return False


def _holds_all(
    simulator: RemovalSimulator, name: str, template: NodeTemplate, pods: Sequence[Pod]
) -> bool:
    overlay, tables = simulator.overlay, simulator.cluster.tables
    runs = list(simulator.classify(pods))
    with overlay.trial():
        simulator.cordon(name)
        context = prepare_estimate(template, tables, overlay, ())
        # Most trials fail at one of the first pods, so the pods come before the checks of a launch.
        with overlay.trial():
            row = context.add(f"replacement-of-{name}")
            for pod_class, replicas in runs:
                for pod in replicas:
                    if not (placement := tables.fit(pod_class, row)):
                        return False
                    overlay.hold(holding_of(f"replacement-of-{pod.uid}", pod_class, placement))
        (context,) = with_rejections([context], [pod_class for pod_class, _ in runs])
        return not any(context.rejections.values())
