"""Names why nodes lack a device resource: unhealthy devices, a failed plugin, or another name."""

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.base.patterns import lazy_pattern
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.scaleup.causes import untolerated
from springtide.engine.scaleup.plugin_placement import (
    RepelledPlugin,
    disabling_label,
    excluding_rule,
    is_plugin,
    repelled_plugin,
)
from springtide.engine.scheduler.dra.cards import Card, cards_by_node
from springtide.engine.scheduler.dra.errors import CANNOT_ALLOCATE
from springtide.engine.scheduler.dra.extended_resources import classes_by_resource
from springtide.engine.scheduler.preemption.pods_by_node import PodsByNode
from springtide.model.accelerators import (
    WHOLE_DEVICE_RESOURCES,
    accelerator_evidence,
    accelerator_family,
    device_capacity,
    has_accelerators,
    is_cpu_node,
    is_device_plugin,
    is_dra_plugin,
    is_substitute,
    labelled_count,
)
from springtide.model.ledger import Ledger
from springtide.model.mig_config import config_may_offer, mig_failure
from springtide.model.node import Node
from springtide.model.node_labels import INSTANCE_TYPE, POOL_LABELS
from springtide.model.pod import Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import DraObjects
from springtide.model.resources import amount_list
from springtide.model.workload import DaemonSet

NAMED_NODES_MAX: Final = 2
_DEVICE_TAINT: Final = lazy_pattern(r"(?i)gpu|nvidia|accelerator|\bnpu\b")
_SYSTEM_TAINTS: Final = ("node-role.kubernetes.io/", "CriticalAddonsOnly")


class DeviceFault(msgspec.Struct, frozen=True, kw_only=True):
    """Devices that a node does not offer. `repair` is an imperative phrase, if one is known.

    `capacity` is the number of units that the node reports, healthy or not. The plugin is
    `repelled` if only the node's taints keep it off. A fault `is_doubtful` if its only sign is a
    plugin that fails, as plugins also do on nodes without devices.
    """

    cause: str
    repair: str = ""
    capacity: int = 0
    repelled: RepelledPlugin | None = None
    is_doubtful: bool = False


class DeviceCauses:
    """Finds the device faults of the ledger's present nodes, once per resource.

    `warnings` quotes the current warning on the pods of device plugins, by pod key.
    """

    def __init__(
        self,
        ledger: Ledger,
        running_pods: PodsByNode,
        devices: DraObjects | None = None,
        daemon_sets: Sequence[DaemonSet] = (),
        warnings: Mapping[str, str] | None = None,
    ) -> None:
        self._ledger = ledger
        self._nodes = tuple(ledger.nodes)
        self._running_pods = running_pods
        self._devices = devices or DraObjects()
        self._daemon_sets = daemon_sets
        self._warnings = warnings or {}
        self._sizes: dict[str, dict[tuple[str, str], int]] = {}
        self._faults: dict[str, Mapping[int, DeviceFault]] = {}
        self._unregistered: dict[str, Mapping[int, DeviceFault]] = {}
        self._daemons_by_family: dict[str, list[DaemonSet]] = {}
        self._unready: dict[int, Sequence[Pod]] = {}

    @cached_property
    def cards(self) -> Mapping[str, Sequence[Card]]:
        """Return the DRA cards by node name."""
        return cards_by_node(self._devices)

    @cached_property
    def unpublished(self) -> Mapping[int, str]:
        """Return, by row, why a node has no DRA card, if its driver's pod is not ready."""
        causes = {}
        for row, node in enumerate(self._nodes):
            if self.cards.get(node.name):
                continue
            if pods := list(filter(is_dra_plugin, self._unready_pods(row))):
                causes[row] = f"{node.name} publishes no device: {self._status(pods)}"
        return causes

    def describe(
        self, rejection: Rejection, rows: Sequence[int], requested: Mapping[str, int] | None = None
    ) -> str:
        """Return the faults and substitutes behind a shortage on these rows, or ''.

        With the `requested` amounts, a node that would be too small even if repaired is left out.
        """
        if NODE_UNREGISTERED in rejection.text:
            faults = self.unregistered(rejection)
            return _first_causes([faults[row].cause for row in rows if row in faults])
        if CANNOT_ALLOCATE in rejection.text:
            return _first_causes([self.unpublished[row] for row in rows if row in self.unpublished])
        parts = []
        for resource in short_accelerators(rejection):
            faults = self.faults(resource)
            faulty = [row for row in rows if row in faults] if faults else []
            if requested:
                short = {name: requested.get(name, 1) for name in rejection.short_resources}
                faulty = [row for row in faulty if self._has_once_repaired(row, short)]
            causes = [faults[row].cause for row in faulty]
            parts += [_first_causes(causes), self._describe_substitutes(resource, rows)]
        return "; ".join(filter(None, parts))

    def describe_unadvertised(self) -> str:
        """Return the nodes whose devices appear in no capacity and no ResourceSlice, or ''."""
        faults = (fault for name in WHOLE_DEVICE_RESOURCES for fault in self.faults(name).values())
        return _first_causes(
            [fault.cause for fault in faults if fault.repair and not fault.capacity]
        )

    def faults(self, resource: str) -> Mapping[int, DeviceFault]:
        """Return, by row, the nodes that offer less of an accelerator resource than they have."""
        if resource not in self._faults:
            self._faults[resource] = dict(self._find_faults(resource))
        return self._faults[resource]

    def unregistered(self, rejection: Rejection) -> Mapping[int, DeviceFault]:
        """Return, by row, what keeps HAMi's plugin from registering the devices that a pod misses."""
        family = _hami_family(rejection)
        if family not in self._unregistered:
            self._unregistered[family] = dict(self._find_unregistered(family))
        return self._unregistered[family]

    def shows_devices(self, rejection: Rejection, rows: Sequence[int]) -> bool:
        """Return whether one of these unregistered nodes evidently has the devices."""
        family, nodes = _hami_family(rejection), self._ledger.nodes
        return any(accelerator_evidence(nodes[row], family) for row in rows)

    def unexamined(self, family: str, spec: PodSpec) -> tuple[Node, RepelledPlugin] | None:
        """Return a node that may have devices but repels the plugin, at best one meant for a pod."""
        other = None
        for row, node in enumerate(self._nodes):
            repelled = self._tainted_for(row, family) if self._may_hide_devices(node) else None
            if repelled is None:
                continue
            if _is_meant_for(node, spec):
                return node, repelled
            if other is None and not repelled.selection:
                other = node, repelled
        # A node that is kept for other pods is worth a look once the plugin has searched the rest.
        return other if other and self.running_plugin(family) else None

    def fault_on(self, row: int, resource: str, evidence: str) -> DeviceFault | None:
        """Return the fault of a node that has the devices by this `evidence`, whatever its labels."""
        fault, node = self.faults(resource).get(row), self._nodes[row]
        if (fault and fault.repair) or dict(amount_list(node.allocatable)).get(resource):
            return fault
        return self._not_advertised(row, accelerator_family(resource), evidence, 0)

    def repaired_size(self, row: int, resource: str) -> int:
        """Return how many units a faulty node would offer once repaired, or 0 if that is unknown."""
        capacity = self.faults(resource)[row].capacity or labelled_count(self._nodes[row], resource)
        return capacity or self.peer_size(row, resource)

    def peer_size(self, row: int, resource: str) -> int:
        """Return the most that a node of the same pool and instance type offers."""
        if resource not in self._sizes:
            sizes = self._sizes[resource] = {}
            for node in self._nodes:
                if any(key := pool_and_type(node)):
                    size = dict(amount_list(node.allocatable)).get(resource, 0)
                    sizes[key] = max(size, sizes.get(key, 0))
        return self._sizes[resource].get(pool_and_type(self._nodes[row]), 0)

    def running_plugin(self, family: str) -> Pod | None:
        pods = (pod for row in range(len(self._nodes)) for pod in self._plugins(row, family))
        return next((pod for pod in pods if "plugin" in pod.name), None)

    def substitutes(self, resource: str, rows: Sequence[int]) -> dict[str, int]:
        """Return the family's other resources on these rows, with their free units."""
        resources, free = self._ledger.resources, {}
        shared = self._ledger.hami_nodes.get(accelerator_family(resource), ())
        for index, name in enumerate(resources.names.values):
            if is_substitute(name, resource):
                plain = [row for row in rows if self._ledger.names[row] not in shared]
                allocatable = resources.allocatable[index, plain]
                if allocatable.any():
                    free[name] = int(
                        np.maximum(allocatable - resources.used[index, plain], 0).sum()
                    )
        return dict(sorted(free.items()))

    def _has_once_repaired(self, row: int, amounts: Mapping[str, int]) -> bool:
        offered = dict(amount_list(self._nodes[row].allocatable))
        for name, amount in amounts.items():
            if accelerator_family(name) and row in self.faults(name):
                offered[name] = self.repaired_size(row, name) or amount
        return all(offered.get(name, 0) >= amount for name, amount in amounts.items())

    def _describe_substitutes(self, resource: str, rows: Sequence[int]) -> str:
        substitutes = sorted(self.substitutes(resource, rows).items(), key=lambda item: not item[1])
        names = [f"{name} ({free} free)" for name, free in substitutes]
        return f"offered instead: {join_truncated(names, limit=5)}" if names else ""

    def _find_unregistered(self, family: str) -> Iterator[tuple[int, DeviceFault]]:
        is_plugin_idle = self._runs_on_no_node(family)
        for row, node in enumerate(self._nodes):
            if pods := self._failing_plugins(row, family):
                cause = f"on {node.name}, {self._status(pods)}"
                is_doubtful = not accelerator_evidence(node, family)
                yield row, DeviceFault(cause=cause, is_doubtful=is_doubtful)
            elif not self._repelled(row, family) or has_accelerators(node):
                continue
            elif evidence := accelerator_evidence(node, family):
                yield row, self._not_advertised(row, family, evidence, 0)
            elif is_plugin_idle and (fault := self._kept_off(row, family)):
                yield row, fault

    def _find_faults(self, resource: str) -> Iterator[tuple[int, DeviceFault]]:
        family, resources = accelerator_family(resource), self._ledger.resources
        indices = [
            index
            for index, name in enumerate(resources.names.values)
            if accelerator_family(name) == family
        ]
        advertises = resources.allocatable[indices].sum(axis=0).tolist()
        is_known = any(advertises[: len(self._nodes)])
        is_plugin_idle = not is_known and self._runs_on_no_node(family)
        is_backed = resource in classes_by_resource(self._devices.classes.values())
        for row, node in enumerate(self._nodes):
            capacity = dict(amount_list(node.capacity)).get(resource, 0)
            if fault := _failed_mig_change(node, resource):
                yield row, fault
            elif advertises[row]:
                healthy = dict(amount_list(node.allocatable)).get(resource, 0)
                if healthy < capacity and resource in dict(device_capacity(node)):
                    yield row, _unhealthy(node, resource, capacity - healthy, capacity)
            elif (is_backed and node.name in self.cards) or (
                family in self._ledger.inventories_at(row) and not capacity
            ):
                continue
            elif evidence := accelerator_evidence(node, family):
                if capacity or self._may_offer(row, resource, is_known=is_known):
                    yield row, self._not_advertised(row, family, evidence, capacity)
            elif not is_known and (pods := self._failing_plugins(row, family)):
                cause = (
                    f"if {node.name} has {family} devices, none is advertised: {self._status(pods)}"
                )
                yield row, DeviceFault(cause=cause, is_doubtful=True)
            elif is_plugin_idle and (fault := self._kept_off(row, family)):
                yield row, fault

    def _may_offer(self, row: int, resource: str, *, is_known: bool) -> bool:
        """Return whether a repair may give a node this resource, and not another of its family.

        The family `is_known` if some node advertises any of its resources.
        """
        node = self._nodes[row]
        # The GPU Operator labels a node with its MIG profiles, such as `all-1g.10gb`.
        profile = resource.partition("/mig-")[2]
        if profile and any(profile in key or profile in text for key, text in node.labels.items()):
            return True
        if self.peer_size(row, resource) or labelled_count(node, resource):
            return True
        for name, amount in amount_list(node.capacity):
            if amount and is_substitute(name, resource):
                return False
        if resource in WHOLE_DEVICE_RESOURCES or not is_known:
            return True
        resources = self._ledger.resources
        index = resources.find(resource)
        return index is not None and bool(resources.allocatable[index].any())

    def _runs_on_no_node(self, family: str) -> bool:
        """Return whether the plugin has a DaemonSet, whose own rules exclude every node."""
        daemons = self._plugin_sets(family)
        if not daemons or self.running_plugin(family):
            return False
        return all(excluding_rule(daemon.spec, node) for daemon in daemons for node in self._nodes)

    def _repelled(self, row: int, family: str) -> RepelledPlugin | None:
        """Return the plugin that would run on a node but for its taints."""
        repelled = self._tainted_for(row, family)
        return None if repelled is None or repelled.selection else repelled

    def _tainted_for(self, row: int, family: str) -> RepelledPlugin | None:
        """Like `_repelled`, but the node may also lack the label of its devices."""
        node, daemons = self._nodes[row], self._plugin_sets(family)
        # Some clusters have a DaemonSet for each kind of node.
        if not (node.taints and all(excluding_rule(daemon.spec, node) for daemon in daemons)):
            return None
        # A NoSchedule taint does not remove a pod that was there before it.
        if any("plugin" in pod.name for pod in self._plugins(row, family)):
            return None
        repelled = filter(None, (repelled_plugin(daemon, node) for daemon in daemons))
        return min(repelled, key=lambda item: bool(item.selection), default=None)

    def _may_hide_devices(self, node: Node) -> bool:
        """Only a cluster without workers is likely to have its devices on the control plane."""
        if not node.taints or is_cpu_node(node) or has_accelerators(node):
            return False
        return not (_is_system_node(node) and self._has_workers)

    @cached_property
    def _has_workers(self) -> bool:
        return not all(map(_is_system_node, self._nodes))

    def _kept_off(self, row: int, family: str) -> DeviceFault | None:
        """Return the fault of a node that may have devices, which only the plugin would show."""
        node = self._nodes[row]
        repelled = self._repelled(row, family) if self._may_hide_devices(node) else None
        if repelled is None:
            return None
        cause = f"if {node.name} has {family} devices, none is advertised: {repelled.cause}"
        return DeviceFault(cause=cause, repair=repelled.repair, repelled=repelled)

    def _not_advertised(self, row: int, family: str, evidence: str, capacity: int) -> DeviceFault:
        node = self._nodes[row]
        for card in self.cards.get(node.name, ()):
            return DeviceFault(
                cause=f"{node.name} offers its devices to ResourceClaims, by the driver {card.driver}"
            )
        plugins, repelled = self._plugins(row, family), None
        if failing := self._failing_plugins(row, family):
            status, repair = self._status(failing), f"fix pod {failing[0].key}"
        elif running := [pod for pod in plugins if "plugin" in pod.name]:
            status = f"pod {running[0].key} runs but reports no healthy device"
            repair = f"check the driver and the log of pod {running[0].key}"
        elif self._has_unseen_plugin(node, family, capacity):
            status = "all are unhealthy" if capacity else "other nodes advertise theirs"
            repair = "check the driver and the device plugin"
        else:
            status = "the input has no device plugin pod on it"
            repelled = self._repelled(row, family)
            if obstacle := repelled.cause if repelled else self._plugin_obstacle(node, family):
                status += f", and {obstacle}"
            repair = f"run the {family} device plugin"
        return DeviceFault(
            cause=f"{node.name} has {family} devices ({evidence}) but advertises none: {status}",
            repair=repelled.repair if repelled else f"{repair} on node {node.name}",
            capacity=capacity,
            repelled=repelled,
        )

    def _has_unseen_plugin(self, node: Node, family: str, capacity: int) -> bool:
        """Return whether a plugin works that the input does not show, so its absence proves nothing.

        A dump may lack the plugin's namespace, and Bottlerocket runs it outside of any pod.
        """
        if disabling_label(node) or self._plugin_sets(family):
            return False
        resources = self._ledger.resources
        for index, name in enumerate(resources.names.values):
            # The rows after those of the nodes are templates, which prove nothing.
            offered = resources.allocatable[index, : len(self._nodes)]
            if accelerator_family(name) == family and offered.any():
                return True
        # Only a plugin gives a node its capacity.
        return capacity > 0

    def _plugin_obstacle(self, node: Node, family: str) -> str:
        """Return what keeps the plugin's DaemonSet off a node, as far as the input shows."""
        if label := disabling_label(node):
            return label
        if not (daemons := self._plugin_sets(family)):
            has_all = any(daemon.namespace == "kube-system" for daemon in self._daemon_sets)
            return "no DaemonSet is one" if has_all else ""
        rule = excluding_rule(daemons[0].spec, node)
        return f"DaemonSet {daemons[0].name} {rule}" if rule else ""

    def _plugin_sets(self, family: str) -> list[DaemonSet]:
        if family not in self._daemons_by_family:
            self._daemons_by_family[family] = self._find_plugin_sets(family)
        return self._daemons_by_family[family]

    def _find_plugin_sets(self, family: str) -> list[DaemonSet]:
        """Return the plugin's DaemonSets, beginning with one that has a pod."""
        daemons = [daemon for daemon in self._daemon_sets if is_plugin(daemon, family)]
        pod = self.running_plugin(family)
        if pod is None or pod.owner is None:
            return daemons
        name = pod.owner.name
        if all(daemon.name != name for daemon in daemons):
            # The pod shows the template, but its own affinity names its node.
            spec = replace(pod.spec, required_node_terms=None)
            daemons.append(DaemonSet(namespace=pod.namespace, name=name, uid="", spec=spec))
        return sorted(daemons, key=lambda daemon: daemon.name != name)

    def _status(self, pods: Sequence[Pod]) -> str:
        clauses = []
        for pod in pods:
            word = self._warnings.get(pod.key) or (pod.status_reason and pod.status_reason.reason)
            clauses.append(f"pod {pod.key} is not ready{f' ({word})' if word else ''}")
        return " and ".join(clauses)

    def _plugins(self, row: int, family: str) -> list[Pod]:
        return [pod for pod in self._running_pods.on(row) if is_device_plugin(pod, family)]

    def _failing_plugins(self, row: int, family: str) -> list[Pod]:
        """Return the failing pods, the driver's first: the toolkit and the plugin wait for it."""
        failing = (pod for pod in self._unready_pods(row) if is_device_plugin(pod, family))
        return sorted(failing, key=lambda pod: ("driver" not in pod.name, "plugin" in pod.name))

    def _unready_pods(self, row: int) -> Sequence[Pod]:
        if row not in self._unready:
            self._unready[row] = [
                pod
                for pod in self._running_pods.on(row)
                if pod.status_reason or pod.ready == "False" or pod.phase != "Running"
            ]
        return self._unready[row]


def _is_system_node(node: Node) -> bool:
    for taint in node.taints:
        # Some clusters give their GPU nodes a role.
        if taint.key.startswith(_SYSTEM_TAINTS) and not _DEVICE_TAINT.search(taint.key):
            return True
    return False


def _is_meant_for(node: Node, spec: PodSpec) -> bool:
    """Return whether the pod tolerates a worker's taints, or they are named after accelerators."""
    others = untolerated(node, spec.tolerations)
    return all(_DEVICE_TAINT.search(f"{taint.key}={taint.value}") for taint in others)


def _hami_family(rejection: Rejection) -> str:
    return "Ascend" if rejection.rule.startswith("Ascend") else rejection.rule


def _failed_mig_change(node: Node, resource: str) -> DeviceFault | None:
    cause = mig_failure(node)
    if not (cause and config_may_offer(node, resource)):
        return None
    if dict(amount_list(node.allocatable)).get(resource):
        return None  # The node has kept an earlier layout, which serves this resource too.
    repair = (
        f"read the log of nvidia-mig-manager, and apply the configuration again on node {node.name}"
    )
    return DeviceFault(cause=cause, repair=repair)


def pool_and_type(node: Node) -> tuple[str, str]:
    pool = next(filter(None, map(node.labels.get, POOL_LABELS)), "")
    return pool, node.labels.get(INSTANCE_TYPE, "")


def short_accelerators(rejection: Rejection) -> list[str]:
    """Return the accelerator resources that a rejection calls insufficient."""
    return list(filter(accelerator_family, rejection.short_resources))


def _unhealthy(node: Node, resource: str, count: int, capacity: int) -> DeviceFault:
    verb = "is" if count == 1 else "are"
    return DeviceFault(
        cause=f"{count} of {capacity} {resource} on {node.name} {verb} unhealthy "
        "(capacity less allocatable)",
        repair=f"repair the {count} unhealthy {resource} of node {node.name}",
        capacity=capacity,
    )


def _first_causes(causes: Sequence[str]) -> str:
    more = len(causes) - NAMED_NODES_MAX
    rest = [f"{more} more {'node has' if more == 1 else 'nodes have'} such a fault"]
    return "; ".join([*causes[:NAMED_NODES_MAX], *(rest if more > 0 else ())])
