"""Bin packing of whole batches onto identical new nodes, without the ledger.

A node's state is its free resources, the classes of its pods and a device state code. Pods are
assigned round-robin from the last match, so the result equals that of `sequential_packer` whenever
`batch_rules` says that no filter is needed.

The state is in lists. Most batches have a few pods, for which an array's overhead is most of the work.
"""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Sequence

import numpy as np

from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.assignments import NOT_SIMULATED, PodAssignments
from springtide.engine.scaleup.batch_rules import BatchRules
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.device_states import FREE
from springtide.engine.scaleup.estimation_context import (
    DeviceTotals,
    EstimationContext,
    device_totals,
)
from springtide.engine.scaleup.limits import EstimationLimiter
from springtide.model.pod import Pod


class BatchPacker:
    """The new nodes of one estimate. Each batch is first offered to `place_on_added`."""

    def __init__(self, context: EstimationContext, rules: BatchRules) -> None:
        self._context = context
        self._rules = rules
        self._devices = context.devices
        self._empty = context.free()
        self.count = 0
        self._free: dict[str, list[int]] = {name: [] for name in self._empty}
        self._states: list[int] = []
        self._nodes_of: dict[PodClass, list[int]] = defaultdict(list)
        self._placed_counts: dict[PodClass, int] = {}
        self._allowed = 0
        """How many more pods of the current batch the inter-pod rules allow."""
        # As in the ledger, the first search starts after the first of the existing nodes.
        self._last_match = -context.overlay.ledger.count
        self._extrapolated = 0
        self.placed = PodAssignments()

    # Estimator interface

    def place_on_added(self, batch: PodBatch) -> Sequence[Pod]:
        """Place pods on the nodes added so far and return those that did not fit."""
        pod_class, pods = batch.pod_class, batch.pods
        self._allowed = 0
        if self._context.rejections[pod_class] is None:
            self._allowed = self._rules.allowance(batch, self._context, self._placed_counts)
        if not (self.count and self._allowed) or self._context.template.node.is_unschedulable:
            return pods
        nodes = self._with_room(pod_class, range(self.count))
        cut = bisect_right(nodes, self._last_match)
        nodes = [*nodes[cut:], *nodes[:cut]]
        while self._allowed and (nodes := self._first_with_devices(pod_class, nodes)):
            self._assign(batch, pods[: len(nodes)], nodes, per_node=1)
            pods, self._last_match = pods[len(nodes) :], nodes[-1]
            nodes = self._with_room(pod_class, nodes) if self._allowed else ()
        return pods

    def place_on_new(
        self, batch: PodBatch, pods: Sequence[Pod], limiter: EstimationLimiter
    ) -> bool:
        """Place pods on the last node, then on new ones; return False at the node limit."""
        last = self.count - 1
        if self.count and (fitting := self._capacity(batch.pod_class, last)):
            self._assign(batch, pods[:fitting], [last], per_node=fitting)
            pods = pods[fitting:]
        if not pods or (self.count and not self.placed.has_pods(last)):
            return True
        if per_node := self._capacity(batch.pod_class, None):
            needed = -(-self._allowed // per_node)
            granted = limiter.permit(needed)
            placed = pods[: min(granted * per_node, self._allowed)]
            self._fill(batch, placed, per_node)
            if granted < needed or len(placed) == len(pods):
                return granted == needed
        # The next pod fits no node. The one that is added for it stays empty, for later batches.
        granted = limiter.permit()
        self._add(granted)
        return granted > 0

    def place_extrapolated(
        self, batch: PodBatch, pods: Sequence[Pod], limiter: EstimationLimiter
    ) -> bool:
        """Fill one new node and extrapolate the node count for the remaining pods."""
        if not limiter.permit():
            return False
        if not (per_node := self._capacity(batch.pod_class, None)):
            self._add(1)
            return True
        self._fill(batch, pods[:per_node], per_node)
        nodes, is_within_limit = self.placed.extrapolate(
            batch, pods[per_node:], limiter, per_node=per_node, first=self.count
        )
        self._extrapolated += nodes
        return is_within_limit

    def name(self, index: int) -> str:
        """Return a new node's name; extrapolated nodes get a placeholder."""
        if index >= self.count:
            return f"{NOT_SIMULATED} {index - self.count}"
        return self._context.name(index)

    def device_totals(self) -> tuple[DeviceTotals, ...]:
        """Return device capacity and usage of the non-empty nodes, by family."""
        if not self._context.template.inventories:
            return ()
        used = (state for node, state in enumerate(self._states) if self.placed.has_pods(node))
        counts = Counter(used)
        if self._extrapolated:
            counts[self._states[-1]] += self._extrapolated
        views = self._devices.views
        return device_totals((view, n) for state, n in counts.items() for view in views(state))

    # Capacity

    def _with_room(self, pod_class: PodClass, nodes: Sequence[int]) -> Sequence[int]:
        """Return the nodes that have the resources for one more pod, and none of its rivals."""
        rules = self._rules.by_class[pod_class]
        # The count of pods comes first among the requests, and rules out the fewest nodes.
        for name, amount in (*rules.checked[1:], *rules.checked[:1]):
            # The template passed the filter, so its devices provide what it does not list.
            if (free := self._free.get(name)) is not None:
                nodes = [node for node in nodes if free[node] >= amount]
        if rules.rivals and nodes:
            rivals = rules.rivals & self._nodes_of.keys()
            taken = {node for rival in rivals for node in self._nodes_of[rival]}
            nodes = [node for node in nodes if node not in taken]
        return nodes

    def _first_with_devices(self, pod_class: PodClass, nodes: Sequence[int]) -> Sequence[int]:
        """Return the first nodes whose devices take one more pod, as many as pods are allowed."""
        if not (pod_class.device_requests and nodes):
            return nodes[: self._allowed]
        states = np.array(sorted({self._states[node] for node in nodes}))
        possible = set(states[self._devices.may_fit(states, pod_class)].tolist())
        found = []
        for node in nodes:
            state = self._states[node]
            if state in possible and len(self._devices.walk(state, pod_class, 1)) > 1:
                found.append(node)
                if len(found) == self._allowed:
                    break
        return found

    def _capacity(self, pod_class: PodClass, node: int | None) -> int:
        """Return how many of the allowed pods fit a node, or an empty one for None."""
        rules, capacity = self._rules.by_class[pod_class], self._allowed
        if not capacity or (node is not None and not self._with_room(pod_class, [node])):
            return 0
        if pod_class in rules.rivals:
            capacity = 1
        for name, amount in rules.checked:
            if name in self._free:
                free = self._empty[name] if node is None else self._free[name][node]
                capacity = min(capacity, max(free, 0) // amount)
        state = FREE if node is None else self._states[node]
        return len(self._devices.walk(state, pod_class, capacity)) - 1

    # Updates

    def _add(self, count: int) -> None:
        self.count += count
        for name, free in self._free.items():
            free.extend([self._empty[name]] * count)
        self._states += [FREE] * count

    def _fill(self, batch: PodBatch, pods: Sequence[Pod], per_node: int) -> None:
        """Add nodes for these pods. Only the last one may get fewer than `per_node`."""
        first, (full, rest) = self.count, divmod(len(pods), per_node)
        self._add(full + bool(rest))
        if full:
            self._assign(batch, pods[: full * per_node], range(first, first + full), per_node)
        if rest:
            self._assign(batch, pods[-rest:], [first + full], rest)

    def _assign(
        self, batch: PodBatch, pods: Sequence[Pod], nodes: Sequence[int], per_node: int
    ) -> None:
        """Place so many of the pods on each of the nodes."""
        pod_class = batch.pod_class
        for name, amount in pod_class.amounts:
            if (free := self._free.get(name)) is not None:
                for node in nodes:
                    free[node] -= amount * per_node
        if pod_class.device_requests:
            before = {self._states[node] for node in nodes}
            after = {state: self._devices.walk(state, pod_class, per_node)[-1] for state in before}
            for node in nodes:
                self._states[node] = after[self._states[node]]
        self._nodes_of[pod_class] += nodes
        self._placed_counts[pod_class] = self._placed_counts.get(pod_class, 0) + len(pods)
        self._allowed -= len(pods)
        self.placed.add(batch, pods, nodes, per_node)
