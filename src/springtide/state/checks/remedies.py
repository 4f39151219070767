"""Remedies for pods that are blocked by a quota, the scheduler configuration or a missing pool.

Nodes do not advertise every device resource: an extender manages them, and the scheduler must
ignore them. If the configuration omits one, pods that request it fit no node, existing or new.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.quota import QuotaShortage
from springtide.engine.scaleup.causes import untolerated
from springtide.engine.scaleup.device_causes import DeviceCauses, DeviceFault
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import (
    VOLCANO,
    VOLCANO_PREFIXES,
    accelerator_family,
    has_accelerators,
    is_cpu_node,
    is_device_count,
)
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection
from springtide.state.schedulers import SchedulerFrameworks
from springtide.state.snapshot import ClusterSnapshot


def remedies(
    unschedulable: Iterable[UnschedulablePods],
    frameworks: SchedulerFrameworks,
    families: Mapping[str, DeviceFamily],
    snapshot: ClusterSnapshot,
) -> dict[int, str]:
    """Return the remedies by index in `unschedulable`, for the entries that have one."""
    unschedulable = tuple(unschedulable)
    quotas = {
        index: quota_remedy(item.shortages)
        for index, item in enumerate(unschedulable)
        if item.shortages
    }
    return {**quotas, **_config_remedies(unschedulable, frameworks, families, snapshot)}


def quota_remedy(shortages: Sequence[QuotaShortage]) -> str:
    needs = " and ".join(
        f"{shortage.requested} {shortage.resource}, and {shortage.used} of {shortage.limit} are used"
        for shortage in shortages
    )
    limits = " and ".join(
        f"{shortage.name} to at least {shortage.required_quota}" for shortage in shortages
    )
    return (
        f"Blocked by the quota of namespace {shortages[0].namespace}, not by capacity: the pod needs "
        f"{needs}. Raise {limits}, or reduce the pod's request."
    )


def _config_remedies(
    unschedulable: Iterable[UnschedulablePods],
    frameworks: SchedulerFrameworks,
    families: Mapping[str, DeviceFamily],
    snapshot: ClusterSnapshot,
) -> dict[int, str]:
    if frameworks.managed is None:
        return {}
    devices = frozenset(name for family in families.values() for name in family.resource_names())
    unadvertised = devices.difference(_advertised_resources(snapshot))
    missing = (
        (index, _missing(item.pod_class, frameworks, unadvertised))
        for index, item in enumerate(unschedulable)
    )
    return {index: _remedy(names, frameworks.managed) for index, names in missing if names}


def config_remedy(
    pod_class: PodClass,
    frameworks: SchedulerFrameworks,
    families: Mapping[str, DeviceFamily],
    snapshot: ClusterSnapshot,
) -> str:
    """Return the configuration change that a pod class needs, or an empty string."""
    if frameworks.managed is None:
        return ""
    devices = frozenset(name for family in families.values() for name in family.resource_names())
    names = _missing(pod_class, frameworks, devices.difference(_advertised_resources(snapshot)))
    return _remedy(names, frameworks.managed) if names else ""


def accelerator_remedy(
    rejections: Sequence[Rejection], snapshot: ClusterSnapshot, causes: DeviceCauses, spec: PodSpec
) -> str:
    """Return the remedy for a pod whose accelerator no node or group has, or an empty string."""
    for rejection in rejections:
        is_unregistered = NODE_UNREGISTERED in rejection.reasons
        if is_unregistered and (remedy := _unregistered_remedy(rejection, snapshot, causes, spec)):
            return remedy
    short = {name for rejection in rejections for name in rejection.short_resources}
    unadvertised = sorted(short.difference(_advertised_resources(snapshot)))
    if shares := [name for name in unadvertised if name.startswith(VOLCANO_PREFIXES)]:
        return _volcano_remedy(max(shares, key=is_device_count), causes, spec)
    devices = list(filter(accelerator_family, unadvertised))
    if absent := [name for name in devices if not causes.faults(name)]:
        family = accelerator_family(absent[0])
        return _absence_remedy(" or ".join(absent), family, snapshot, causes, spec)
    for name in devices:
        if remedy := _doubtful_remedy(causes.faults(name), accelerator_family(name), causes, spec):
            return remedy
    return ""


def _doubtful_remedy(
    faults: Mapping[int, DeviceFault], family: str, causes: DeviceCauses, spec: PodSpec
) -> str:
    """Return the remedy if a plugin fails where there may be no device, and is kept off elsewhere."""
    if not all(fault.is_doubtful for fault in faults.values()):
        return ""
    if taint := _taint_advice(family, causes, spec):
        return f"Read the device plugin's log; it also fails on a node without devices. {taint}"
    return ""


def _taint_advice(family: str, causes: DeviceCauses, spec: PodSpec) -> str:
    """Return a sentence on a node whose devices only the plugin would show, or ''."""
    found = causes.unexamined(family, spec)
    if found is None:
        return ""
    node, repelled = found
    text = f"{repelled.cause} of {node.name}. If that node has such devices, add that toleration"
    if untolerated(node, spec.tolerations):
        text += ", also to the pod"
    if repelled.selection:
        text += f". The DaemonSet also {repelled.selection}"
    return f"{text}."


def _volcano_remedy(resource: str, causes: DeviceCauses, spec: PodSpec) -> str:
    text = f"Run Volcano's device plugin, which advertises {resource}, on a node with GPUs."
    if pod := causes.running_plugin(VOLCANO):
        text = (
            f"The device plugin {pod.key} does not advertise {resource}. If node {pod.node_name} "
            "has GPUs, read that pod's log, and check the driver and the container runtime."
        )
    return f"{text} {_taint_advice(VOLCANO, causes, spec)}".rstrip()


def _unregistered_remedy(
    rejection: Rejection, snapshot: ClusterSnapshot, causes: DeviceCauses, spec: PodSpec
) -> str:
    """Return the remedy for a pod of HAMi if no node or group has registered devices, or ''."""
    family, ledger = rejection.rule, snapshot.ledger
    rows = range(ledger.count)
    if any(family in ledger.inventories_at(row) for row in rows):
        return ""
    faults = causes.unregistered(rejection)
    for fault in faults.values():
        if fault.repelled:
            return f"To have its devices registered, {fault.repair}."
    if faults:
        return _doubtful_remedy(faults, family, causes, spec)
    templates = [g.template for g in snapshot.groups if isinstance(g.template, NodeTemplate)]
    if any(item.inventories or has_accelerators(item.node) for item in templates):
        return ""
    if causes.shows_devices(rejection, rows):
        return ""
    return _absence_remedy(f"{family} devices", family, snapshot, causes, spec)


def _absence_remedy(
    devices: str, family: str, snapshot: ClusterSnapshot, causes: DeviceCauses, spec: PodSpec
) -> str:
    ledger = snapshot.ledger
    absence = f"No node or node group in the input offers {devices}."
    creation = "such a group; if it exists and has no nodes, add its definition to the input."
    if all(map(is_cpu_node, ledger.nodes)):
        return f"{absence} Create {creation}"
    pod, taint = causes.running_plugin(family), _taint_advice(family, causes, spec)
    if pod and not is_cpu_node(ledger.nodes[ledger.rows[pod.node_name]]):
        finding = (
            f"The device plugin {pod.key} runs, but finds no device. If node {pod.node_name} has "
            "any, read that pod's log, and check the driver and the container runtime."
        )
        other = "Otherwise create a node group that has them, or add its definition to the input."
        return " ".join(filter(None, (finding, taint, other)))
    check = "If a node has such devices, check its driver and that its device plugin runs and finds them."
    return f"{absence} {taint or check} Otherwise create {creation}"


def _advertised_resources(snapshot: ClusterSnapshot) -> Iterator[str]:
    """Yield the resources that any node or template advertises."""
    resources, count = snapshot.ledger.resources, snapshot.ledger.count
    for name, amounts in zip(resources.names.values, resources.allocatable, strict=False):
        if amounts[:count].any():
            yield name
    for item in snapshot.groups:
        if isinstance(item.template, NodeTemplate):
            yield from (name for name, _ in item.template.node.allocatable)


def _missing(
    pod_class: PodClass, frameworks: SchedulerFrameworks, unadvertised: frozenset[str]
) -> list[str]:
    """Return the requested device resources that the scheduler checks but no node has."""
    if not pod_class.info.device_model.requires_hami:
        return []
    scheduler = pod_class.info.spec.scheduler_name
    framework = frameworks.by_name.get(scheduler, frameworks.framework)
    return [
        name
        for name, amount in pod_class.amounts
        if amount and name in unadvertised and framework.checks_resource(name)
    ]


def _remedy(names: list[str], managed: frozenset[str]) -> str:
    resources, pronoun = " and ".join(names), "it" if len(names) == 1 else "them"
    cause = (
        f"Blocked by the scheduler configuration, not by capacity: no node has {resources}, and "
    )
    if managed.issuperset(names):
        return (
            f"{cause}the scheduler does not ignore {pronoun}. Set ignoredByScheduler: true for {pronoun} in "
            "managedResources of the extender."
        )
    return (
        f"{cause}no extender manages {pronoun}. Add {pronoun} to managedResources of the extender, with "
        "ignoredByScheduler: true."
    )
