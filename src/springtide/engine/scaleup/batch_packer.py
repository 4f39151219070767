"""Vectorized bin packing of whole batches onto identical new nodes.

A node's state is its free resources, used host ports and a device state code. Remaining capacity is
a division for resources and a cached state transition for devices. Pods are assigned round-robin
from the last match, so the result equals that of `sequential_packer` whenever no filter
distinguishes the nodes.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from springtide.engine.placement.classes import PodClass, bound_amounts
from springtide.engine.scaleup.assignments import Indices, PodAssignments
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.device_states import FREE
from springtide.engine.scaleup.estimation_context import (
    DeviceTotals,
    EstimationContext,
    device_totals,
)
from springtide.engine.scaleup.limits import EstimationLimiter
from springtide.engine.scheduler.framework.node_ports import conflicts
from springtide.engine.scheduler.framework.requests import pod_host_ports
from springtide.model.columns import Int64, Interner, grow_array, sorted_unique
from springtide.model.pod import HostPort, Pod
from springtide.model.resources import amounts

NOT_SIMULATED: Final = "(not simulated)"
_FIRST_NODES: Final = 64


class BatchPacker:
    """The new nodes of one estimate: `free` [resources, nodes], port and device state codes."""

    def __init__(self, context: EstimationContext) -> None:
        self._context = context
        self._existing = context.overlay.ledger.count
        self._devices = context.devices
        self._allocatable = amounts(context.template.node.allocatable)
        self._port_sets: Interner[frozenset[HostPort]] = Interner()
        free, ports = self._initial_state()
        self._initial_free: Int64 = free
        self._initial_ports = self._port_sets.code(ports)
        self.count = 0
        self._free: Int64 = np.zeros((len(free), _FIRST_NODES), np.int64)
        self._ports = np.zeros(_FIRST_NODES, np.intp)
        self._state = np.zeros(_FIRST_NODES, np.intp)
        self._used = np.zeros(_FIRST_NODES, np.bool_)
        self._last_match = 0
        self._extrapolated = 0
        self.placed = PodAssignments()

    # Estimator interface

    def place_on_added(self, batch: PodBatch) -> Sequence[Pod]:
        """Place pods on the nodes added so far and return those that did not fit."""
        capacity = self._free_capacity(batch, np.arange(self.count), len(batch.pods))
        total = self._existing + self.count
        if self._context.template.node.is_unschedulable or not capacity.any():
            return batch.pods
        position = self._existing + np.arange(self.count)
        order = np.argsort((position - self._last_match - 1) % total, kind="stable")
        sequence = _round_robin(capacity, order, len(batch.pods))
        self._last_match = self._existing + int(sequence[-1])
        self._assign(batch, batch.pods[: len(sequence)], sequence)
        return batch.pods[len(sequence) :]

    def place_on_new(
        self, batch: PodBatch, pods: Sequence[Pod], limiter: EstimationLimiter
    ) -> bool:
        """Place pods on the last node, then on new ones; return False at the node limit."""
        if self.count:
            last = self.count - 1
            count = int(self._free_capacity(batch, np.array([last]), len(pods))[0])
            self._assign(batch, pods[:count], np.full(count, last))
            pods = pods[count:]
            if pods and not self._used[last]:
                return True
        if not pods:
            return True
        per_node = self._new_node_capacity(batch, len(pods))
        needed = -(-len(pods) // per_node) if per_node else 1
        granted = limiter.permit(needed)
        first = self.count
        self._add(granted)
        if not per_node:
            return granted > 0
        placed = pods[: granted * per_node]
        self._assign(
            batch, placed, np.repeat(np.arange(first, self.count), per_node)[: len(placed)]
        )
        return granted == needed

    def place_extrapolated(
        self, batch: PodBatch, pods: Sequence[Pod], limiter: EstimationLimiter
    ) -> bool:
        """Fill one new node and extrapolate the node count for the remaining pods."""
        if not limiter.permit():
            return False
        per_node = self._new_node_capacity(batch, len(pods))
        self._add(1)
        self._assign(batch, pods[:per_node], np.full(min(per_node, len(pods)), self.count - 1))
        if not per_node:
            return True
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
        counts = np.bincount(self._state[: self.count][self._used[: self.count]])
        if self._extrapolated and len(counts):
            counts[self._state[self.count - 1]] += self._extrapolated
        return device_totals(
            (view, int(count))
            for state, count in enumerate(counts)
            if count
            for view in self._devices.views(state)
        )

    # Capacity

    def _initial_state(self) -> tuple[Int64, frozenset[HostPort]]:
        names = self._resource_names = Interner[str]()
        classes = self._context.rejections
        allocatable = amounts(self._context.template.node.allocatable)
        for name in [
            *allocatable,
            *(name for pod_class in classes for name, _ in pod_class.amounts),
        ]:
            names.code(name)
        free = np.array([allocatable.get(name, 0) for name in names.values], np.int64)
        ports: set[HostPort] = set()
        for pod in self._context.template.pods:
            ports.update(pod_host_ports(pod.spec))
            for name, quantity in bound_amounts(pod):
                index = names.find(name)
                if index is not None:
                    free[index] -= quantity
        return free, frozenset(ports)

    def _new_node_capacity(self, batch: PodBatch, limit: int) -> int:
        if self._context.rejections[batch.pod_class] is not None:
            return 0
        capacity = self._resource_capacity(batch, self._initial_free[:, None])
        capacity = np.minimum(capacity, self._port_capacity(batch, np.array([self._initial_ports])))
        bound = min(limit, int(capacity[0]))
        return len(self._devices.walk(FREE, batch.pod_class, bound)) - 1

    def _free_capacity(self, batch: PodBatch, nodes: Indices, limit: int) -> Int64:
        """Return how many more pods of the batch fit each node, up to `limit`."""
        if self._context.rejections[batch.pod_class] is not None or not len(nodes):
            return np.zeros(len(nodes), np.int64)
        capacity = self._resource_capacity(batch, self._free[:, nodes])
        capacity = np.minimum(capacity, self._port_capacity(batch, self._ports[nodes]))
        capacity = np.minimum(capacity, limit)
        if batch.pod_class.device_requests:
            capacity = np.minimum(
                capacity, self._device_capacity(batch.pod_class, self._state[nodes], capacity)
            )
        return capacity

    def _device_capacity(self, pod_class: PodClass, states: Indices, capacity: Int64) -> Int64:
        """Return how many more pods fit each node's devices, up to about `capacity`."""
        counts = np.zeros(len(states), np.int64)
        candidates = sorted_unique(states[capacity > 0])
        for state in candidates[self._devices.may_fit(candidates, pod_class)].tolist():
            in_state = states == state
            path = self._devices.walk(state, pod_class, int(capacity[in_state].max()))
            counts[in_state] = len(path) - 1
        return counts

    def _resource_capacity(self, batch: PodBatch, free: Int64) -> Int64:
        capacity = np.full(free.shape[1], np.iinfo(np.int64).max)
        framework = self._context.tables.framework_of(batch.pod_class)
        for name, quantity in batch.pod_class.amounts:
            # The template passed the filter, so its devices provide what it does not list.
            if (
                quantity > 0
                and self._allocatable.get(name)
                and framework.checks_resource(name, batch.pod_class.info)
            ):
                index = self._resource_names.code(name)
                capacity = np.minimum(capacity, np.maximum(free[index], 0) // quantity)
        return capacity

    def _port_capacity(self, batch: PodBatch, port_sets: Indices) -> Int64:
        ports = batch.pod_class.ports
        if not ports or not self._context.tables.framework_of(batch.pod_class).is_filter_enabled(
            "NodePorts"
        ):
            return np.full(len(port_sets), np.iinfo(np.int64).max)
        free = {
            code: int(not conflicts(ports, self._port_sets.values[code]))
            for code in set(port_sets.tolist())
        }
        return np.array([free[code] for code in port_sets.tolist()], np.int64)

    # Updates

    def _add(self, count: int) -> None:
        first, self.count = self.count, self.count + count
        if self.count > len(self._used):
            rows = max(self.count, 2 * len(self._used))
            self._free = grow_array(self._free, rows, axis=1)
            self._ports = grow_array(self._ports, rows)
            self._state = grow_array(self._state, rows)
            self._used = grow_array(self._used, rows)
        self._free[:, first : self.count] = self._initial_free[:, None]
        self._ports[first : self.count] = self._initial_ports
        self._state[first : self.count] = 0

    def _assign(self, batch: PodBatch, pods: Sequence[Pod], sequence: Indices) -> None:
        """Place each pod on the node at the same position in `sequence`."""
        if not len(sequence):
            return
        counts = np.bincount(sequence, minlength=self.count)
        nodes = np.flatnonzero(counts)
        for name, quantity in batch.pod_class.amounts:
            index = self._resource_names.code(name)
            self._free[index, nodes] -= quantity * counts[nodes]
        if batch.pod_class.ports:
            for node in nodes.tolist():
                used = self._port_sets.values[self._ports[node]]
                self._ports[node] = self._port_sets.code(used.union(batch.pod_class.ports))
        if batch.pod_class.device_requests:
            self._advance(batch.pod_class, nodes, counts[nodes])
        self._used[nodes] = True
        self.placed.add(batch, pods, sequence)

    def _advance(self, pod_class: PodClass, nodes: Indices, counts: Indices) -> None:
        before = self._state[nodes]
        for state in sorted_unique(before):
            in_state = before == state
            path = np.array(self._devices.walk(int(state), pod_class, int(counts[in_state].max())))
            self._state[nodes[in_state]] = path[counts[in_state]]


def _round_robin(capacity: Int64, order: Indices, count: int) -> Indices:
    """Return a node for each pod, cycling through the nodes with free capacity."""
    ordered = capacity[order]
    rounds: list[Indices] = []
    while count > 0 and (open_nodes := order[ordered > len(rounds)]).size:
        rounds.append(open_nodes[:count])
        count -= len(rounds[-1])
    return np.concatenate(rounds)
