"""Node utilization, and the checks that precede a removal simulation."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import Final

import msgspec
import numpy as np

from springtide.base.annotations import PROTECTED_WITH
from springtide.base.resource_names import CPU, MEMORY
from springtide.base.taints import DELETION_TAINT
from springtide.engine.placement.classes import bound_amounts
from springtide.engine.scaledown.drainability import is_long_terminating, is_workload
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.results import UnremovableReason
from springtide.engine.scheduler.dra.cards import cards_by_node
from springtide.engine.templates.builder import is_node_ready
from springtide.model.accelerators import accelerator_family
from springtide.model.node import Node
from springtide.model.node_group import is_multi_host_tpu
from springtide.model.node_protection import DO_NOT_DISRUPT, SCALE_DOWN_DISABLED

_PROTECTIONS: Final = (
    (SCALE_DOWN_DISABLED, UnremovableReason.DISABLED),
    (DO_NOT_DISRUPT, UnremovableReason.DO_NOT_DISRUPT),
)
_DELETION_S_MAX: Final = 300
_DEVICE_DIMENSIONS: Final = ("memory", "cores", "slots")


class Utilization(msgspec.Struct, frozen=True, order=True, gc=False):
    """The requested fraction of a node's busiest resource. Where there are devices, only they count."""

    fraction: float
    resource: str
    has_devices: bool = True


def annotated_reasons(node: Node) -> Iterator[UnremovableReason]:
    """Yield the reasons of the annotations that forbid removing the node, whoever manages it."""
    for key, reason in _PROTECTIONS if node.annotations else ():
        # What a companion has added is meant for the other autoscaler.
        is_own = node.annotations.get(PROTECTED_WITH) == key
        if node.annotations.get(key) == "true" and not is_own:
            yield reason


class EligibilityChecker:
    """Evaluates nodes before any pod is moved. `options` holds each group's effective options."""

    def __init__(self, cluster: ScaleDownInput, options: ScaleDownOptions, now_s: float) -> None:
        self._cluster = cluster
        self._ledger = cluster.tables.ledger
        self._defaults = options
        self._now_s = now_s
        self._utilization: dict[str, Utilization | None] = {}
        self._accelerators = list(filter(accelerator_family, self._ledger.resources.names.values))
        self.options = {name: options.for_group(group) for name, group in cluster.groups.items()}

    def check(self, name: str) -> UnremovableReason | None:
        """Return why the node is no candidate for removal, or None."""
        for reason in self._reasons(name):
            if reason not in self._cluster.lifted:
                return reason
        return None

    def idle_device_nodes(self, names: Iterable[str]) -> list[str]:
        """Return those of these nodes that are in a group and use few devices, the least used first."""
        idle = [
            (used.fraction, name)
            for name in names
            if name in self._cluster.group_of
            and (used := self.utilization(name))
            and used.has_devices
            and self._is_underutilized(name, used)
        ]
        return [name for _, name in sorted(idle)]

    def _is_underutilized(self, name: str, utilization: Utilization) -> bool:
        options = self._options_of(name)
        if utilization.has_devices:
            return utilization.fraction <= options.gpu_utilization_threshold
        return utilization.fraction <= options.utilization_threshold

    def _reasons(self, name: str) -> Iterator[UnremovableReason]:
        node, options = self._ledger.nodes[self._ledger.rows[name]], self._options_of(name)
        if name in self._cluster.deleting or self._has_recent_deletion_taint(node):
            yield UnremovableReason.BEING_DELETED
        yield from annotated_reasons(node)
        if self._cluster.group_of.get(name) not in self.options:
            yield UnremovableReason.NOT_AUTOSCALED
        if not options.is_enabled:
            yield UnremovableReason.TURNED_OFF
        utilization = self.utilization(name)
        if utilization is None:
            yield UnremovableReason.NO_ALLOCATABLE
            return
        if not options.removes_unready and not is_node_ready(node):
            yield UnremovableReason.UNREADY_DISABLED
        if not self._is_underutilized(name, utilization):
            yield UnremovableReason.NOT_UNDERUTILIZED
        # The pods of a slice work only together, and only on one slice.
        if utilization.fraction and is_multi_host_tpu(node):
            yield UnremovableReason.NOT_UNDERUTILIZED

    def _options_of(self, name: str) -> ScaleDownOptions:
        own = self._cluster.node_options.get(name)
        return own or self.options.get(self._cluster.group_of.get(name, ""), self._defaults)

    def utilization(self, name: str) -> Utilization | None:
        """Return the node's utilization, or None if it reports no CPU or memory."""
        if name not in self._utilization:
            self._utilization[name] = self._measure(name)
        return self._utilization[name]

    def _measure(self, name: str) -> Utilization | None:
        row = self._ledger.rows[name]
        if devices := self._device_utilization.get(name):
            # Without a kubelet, evicted pods never finish terminating or release their devices.
            is_dead = not self._ledger.nodes[row].is_ready and not any(
                is_workload(pod, self._now_s) for pod in self._cluster.evictable.residents.on(row)
            )
            busiest = devices[0] if len(devices) == 1 else max(devices)
            return Utilization(0.0, busiest.resource) if is_dead else busiest
        options = self._options_of(name)
        fractions = self._fractions(row, options)
        if plain := [
            Utilization(fractions[key], key) for key in self._accelerators if key in fractions
        ]:
            return max(plain)
        if self._ledger.nodes[row].labels.get(options.gpu_label, "false") != "false":
            return Utilization(0.0, "nvidia.com/gpu")
        if CPU not in fractions or MEMORY not in fractions:
            return None
        return max(Utilization(fractions[key], key, has_devices=False) for key in (CPU, MEMORY))

    def _fractions(self, row: int, options: ScaleDownOptions) -> dict[str, float]:
        """Return the requested fraction of each resource that the node has."""
        columns = self._ledger.resources
        total, used = columns.allocatable[:, row].tolist(), columns.used[:, row].tolist()
        shared = total.copy()
        ignores_daemons, ignores_mirrors = options.ignores_daemon_sets, options.ignores_mirror_pods
        for pod in self._cluster.evictable.residents.on(row):
            is_overhead = (ignores_daemons and pod.is_daemon) or (ignores_mirrors and pod.is_mirror)
            is_absent = is_overhead or (pod.deleted and is_long_terminating(pod, self._now_s))
            if is_absent and pod.uid in self._ledger.holdings:
                for resource, amount in bound_amounts(pod):
                    index = columns.index(resource)
                    used[index] -= amount
                    shared[index] -= amount * is_overhead
        return {
            resource: used[index] / max(shared[index], 1)
            for index, resource in enumerate(columns.names.values)
            if total[index]
        }

    @cached_property
    def _device_utilization(self) -> dict[str, list[Utilization]]:
        """By node name: one entry per HAMi device family, and one for DRA accelerators."""
        by_node = defaultdict(list)
        for family, columns in self._ledger.devices.items():
            rows = np.flatnonzero(columns.count[: self._ledger.count])
            cells = (columns.memory_total, columns.cores_total, columns.slots_total)
            totals = np.array([column[rows].sum(axis=1) for column in cells])
            fractions = columns.used_sums[:, rows] / np.where(totals > 0, totals, np.inf)
            resources, names = [f"{family} {key}" for key in _DEVICE_DIMENSIONS], self._ledger.names
            busiest = (rows, fractions.max(axis=0), fractions.argmax(axis=0))
            for row, fraction, index in zip(*(part.tolist() for part in busiest), strict=True):
                by_node[names[row]].append(Utilization(fraction, resources[index]))
        held = self._ledger.held_claims.claims()
        for name, cards in cards_by_node(self._cluster.devices, held).items():
            used = sum(card.used for card in cards) / len(cards)
            by_node[name].append(Utilization(used, "DRA devices"))
        return by_node

    def _has_recent_deletion_taint(self, node: Node) -> bool:
        return bool(node.taints) and any(
            taint.key == DELETION_TAINT
            and taint.value.isdecimal()
            and self._now_s - float(taint.value) < _DELETION_S_MAX
            for taint in node.taints
        )
