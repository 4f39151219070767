"""Checks of device registrations, allocations, node locks and kube-scheduler's configuration."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from springtide.apps.doctor.report import Finding
from springtide.base.annotations import NODE
from springtide.engine.devices.family import DeviceFamily, DeviceRegistration
from springtide.engine.devices.stock_plugins import stock_resources
from springtide.engine.devices.unknown_registrations import UNKNOWN, UnknownRegistrations
from springtide.engine.extender import node_lock
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.state.assemble import assemble
from springtide.state.devices.config_keys import REMEDY, ignored_keys_in_use
from springtide.state.validation import missing_geometries
from springtide.wire.documents import DEVICE_CONFIG, DecodedInput

LOCK_TIMEOUT_S: Final = 300
SAMPLING_NODES_MIN: Final = 100
ALL_NODES_PCT: Final = 100

Families = Mapping[str, DeviceFamily]


def check_devices(decoded: DecodedInput, families: Families, now_s: float) -> Iterator[Finding]:
    snapshot = assemble(decoded, families)
    for problem in decoded.problems:
        message = ": ".join(filter(None, (problem.source, problem.field, problem.message)))
        yield Finding("configuration", problem.object, message, "Correct or delete the object.")
    for ignored in ignored_keys_in_use(decoded.device_config, decoded.nodes, decoded.pods):
        if ignored.is_vendor:
            yield Finding("vendors", DEVICE_CONFIG, ignored.text, REMEDY)
    bound = {f"Pod/{pod.key}" for pod in decoded.pods if pod.node_name}
    for problem in (*snapshot.problems, *missing_geometries(decoded, snapshot.ledger)):
        if problem.kind == "Node":
            remedy = "Read the log of the node's device plugin. HAMi 2.5 to 2.11 is supported."
            yield Finding("registration", problem.object, problem.message, remedy)
        elif problem.object in bound and problem.field.startswith("metadata.annotations"):
            yield Finding("allocations", problem.object, problem.message, "Recreate the pod.")
    kinds = _registrations(families)
    unknown = UnknownRegistrations(families.values())
    locks = {kind.lock.key for kind in kinds if kind.lock}
    for node in decoded.nodes:
        for key in unknown.keys_on(node):
            message = f"{key} {UNKNOWN}."
            remedy = "Add the vendor to the device configuration, or use another scheduler for it."
            yield Finding("vendors", f"Node/{node.name}", message, remedy)
        for key in locks & node.annotations.keys():
            yield from _check_lock(node, key, now_s)
    yield from _check_allocated_nodes(decoded.pods)
    yield from _check_overcommitment(snapshot.ledger)
    yield from _check_scheduler(decoded, families)


def config_notes(decoded: DecodedInput) -> Iterator[str]:
    """Yield the keys of the device configuration that are ignored, and stop no pod."""
    for key in ignored_keys_in_use(decoded.device_config, decoded.nodes, decoded.pods):
        if not key.is_vendor:
            yield key.warning


def registered_resources(decoded: DecodedInput, families: Families) -> list[str]:
    """Return the count resource of each chip model that some node registers."""
    return [kind.count for kind in _registrations(families) if any(map(kind.is_on, decoded.nodes))]


def _registrations(families: Families) -> list[DeviceRegistration]:
    return [kind for family in families.values() for kind in family.registrations()]


def _check_lock(node: Node, key: str, now_s: float) -> Iterator[Finding]:
    lock = node_lock.parse(node.annotations[key])
    if isinstance(lock, node_lock.MalformedLock):
        message = f"The node lock is invalid: {lock.error}."
    elif (age_s := now_s - lock.acquired_s) > LOCK_TIMEOUT_S:
        message = f"The device plugin has not released the node lock for {age_s // 60:.0f} minutes."
    else:
        return
    remedy = f"Check the device plugin, then run: kubectl annotate node {node.name} {key}-"
    yield Finding("locks", f"Node/{node.name}", message, remedy)


def _check_allocated_nodes(pods: Iterable[Pod]) -> Iterator[Finding]:
    for pod in pods:
        allocated = pod.annotations.get(NODE)
        if pod.node_name and allocated and allocated != pod.node_name and not pod.is_finished:
            message = f"It is bound to {pod.node_name}, but its devices are on {allocated}."
            remedy = "Recreate the pod, and check that only one scheduler allocates."
            yield Finding("allocations", f"Pod/{pod.key}", message, remedy)


def _check_overcommitment(ledger: Ledger) -> Iterator[Finding]:
    for item in ledger.overcommitted():
        match item.split("/"):
            case [node, family, position] if family in ledger.devices:
                view = ledger.view(ledger.rows[node], family)
                assert view is not None
                device, use = view.inventory.devices[int(position)], view.usages[int(position)]
                message = (
                    f"{device.id} is overcommitted: pods use {use.memory_mib} of "
                    f"{device.memory_mib} MiB and {use.slots} of {device.slots} shares."
                )
                remedy = "Recreate some of its pods, and check that only one scheduler allocates."
                yield Finding("allocations", f"Node/{node}", message, remedy)
            case _:
                pass


def _check_scheduler(decoded: DecodedInput, families: Families) -> Iterator[Finding]:
    if decoded.scheduler is None:
        return
    config, label = decoded.scheduler.configuration, "KubeSchedulerConfiguration"
    managed = [resource for extender in config.extenders for resource in extender.managed_resources]
    ignored = {resource.name for resource in managed if resource.ignored_by_scheduler}
    supported = {name for family in families.values() for name in family.resource_names()}
    requested = {
        name for spec in {pod.spec for pod in decoded.pods} for name in resource_names(spec)
    }
    for name in (ignored & requested) - supported:
        message = f"Pods request {name}, which neither kube-scheduler nor Springtide checks."
        remedy = "Add its vendor to the device configuration, or remove it from managedResources."
        yield Finding("vendors", label, message, remedy)
    counts = set(registered_resources(decoded, families))
    in_use = {
        name
        for family in families.values()
        if counts & family.resource_names()
        for name in family.resource_names() & requested
    }
    # Nodes advertise the counts, so kube-scheduler may check those too.
    for name in (counts - {resource.name for resource in managed}) | (in_use - counts - ignored):
        # kube-scheduler preempts on a stock node only for what it counts.
        is_stock = any(name in stock_resources(family) for family in families.values())
        value = "false" if is_stock else "true"
        remedy = f"List it in managedResources with ignoredByScheduler: {value}."
        yield Finding("managed-resources", label, f"{name} is not left to the extender.", remedy)
    samples = [profile.percentage_of_nodes_to_score for profile in config.profiles]
    samples.append(config.percentage_of_nodes_to_score)
    if len(decoded.nodes) > SAMPLING_NODES_MIN and ALL_NODES_PCT not in samples:
        message = "The extender gets only a sample of the nodes, which may have no free devices."
        yield Finding("configuration", label, message, "Set percentageOfNodesToScore: 100.")
