"""Builds the scale-down view of a cluster."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from springtide.engine.scaledown.drainability import is_workload
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.engine.scheduler.preemption import PodsByNode
from springtide.engine.templates.builder import group_nodes
from springtide.model.accelerators import accelerator_evidence, driver_family
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.prices import is_prepaid
from springtide.model.provider import ProviderGroup
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_evictions import held_homes
from springtide.state.gangs.definition import with_implied_groups
from springtide.state.node_managers import Overrides, is_uninitialized, node_options
from springtide.state.prediction import scoring_input
from springtide.state.reporting.prices import PriceList, billing_labels
from springtide.state.usage.unrequested import may_use_unrequested_devices
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.replacements import replacement_policies


def scale_down_input(
    state: ClusterState, decoded: DecodedInput, overrides: Overrides | None = None
) -> ScaleDownInput:
    """Return the scale-down view of a cluster whose groups come from the input.

    Its running pods have the requests that their replacements would get.
    """
    groups, evictable = state.snapshot.groups, state.snapshot.evictable
    denials: Mapping[str, str] = {}
    if (
        decoded.quotas
        or decoded.admission.objects.limit_ranges
        or decoded.admission.objects.priorities
    ):
        from springtide.state.readmission import readmit  # noqa: PLC0415 - admission is slow to load

        count = state.tables.ledger.count
        rows = [row for row in range(count) for _ in evictable.residents.on(row)]
        pods, denials = readmit(
            decoded, [pod for row in range(count) for pod in evictable.residents.on(row)]
        )
        evictable = replace(evictable, residents=PodsByNode(zip(rows, pods, strict=True)))
    # A node belongs to the first group that selects it.
    group_of = {
        node.name: sized.group.name
        for sized in reversed(groups)
        for node in group_nodes(sized.group, decoded.nodes)
    }
    by_name = {sized.group.name: sized.group for sized in groups}
    homes = held_homes(decoded)
    return ScaleDownInput(
        tables=state.tables,
        classifier=state.classifier,
        evictable=evictable,
        denials=denials,
        groups={
            sized.group.name: ProviderGroup(group=sized.group, target=sized.size)
            for sized in groups
        },
        group_of=group_of,
        prepaid=prepaid_nodes(decoded.nodes, by_name, group_of),
        kept=frozenset(homes),
        homes=homes,
        node_prices=PriceList.of(decoded).prices_by_node(),
        excluded={node.name for node in decoded.nodes if is_uninitialized(node)},
        node_options=node_options(decoded, group_of, overrides or {}),
        pod_groups=with_implied_groups(decoded.pods, decoded.pod_groups),
        devices=decoded.device_objects,
        scoring=scoring_input(decoded, state),
        replacements=replacement_policies(decoded.workloads.values()),
        catalog_gpu=catalog_gpu,
        may_honor_taints=_may_honor_taints(decoded),
    )


def prepaid_nodes(
    nodes: Iterable[Node], groups: Mapping[str, NodeGroup], group_of: Mapping[str, str]
) -> set[str]:
    """Return the nodes whose removal saves nothing."""
    return {
        node.name
        for node in nodes
        if is_prepaid(billing_labels(node, groups.get(group_of.get(node.name, ""))))
    }


def unrequested_use(cluster: ScaleDownInput, name: str, now_s: float) -> Unremovable | None:
    """Keep a node whose pod may work on its GPUs, but could be moved to a node without any."""
    for pod in cluster.pods_on(name):
        if may_use_unrequested_devices(pod, cluster.devices) and is_workload(pod, now_s):
            has_gpus = _has_nvidia_gpus(cluster, name)
            return Unremovable(UnremovableReason.UNREQUESTED_DEVICES, pod) if has_gpus else None
    return None


def _has_nvidia_gpus(cluster: ScaleDownInput, name: str) -> bool:
    ledger = cluster.tables.ledger
    if accelerator_evidence(ledger.nodes[ledger.rows[name]], "NVIDIA"):
        return True
    for device_slice in cluster.devices.slices.values():
        is_local = device_slice.scope is not None and device_slice.scope.node_name == name
        if is_local and driver_family(device_slice.driver) == "NVIDIA":
            return True
    return False


def _may_honor_taints(decoded: DecodedInput) -> bool:
    specs = {pod.spec for pod in (*decoded.pods, *decoded.manifests)}
    specs |= {daemon_set.spec for daemon_set in decoded.daemon_sets}
    # A scheduler's configuration may have default constraints.
    return decoded.scheduler is not None or any(
        constraint.honors_taints for spec in specs for constraint in spec.neighbours.spread
    )


def catalog_gpu(instance_type: str) -> tuple[str, int] | None:
    """Return the GPU model of an instance type and its memory in MiB, or None if unknown."""
    if not instance_type:
        return None
    from springtide.wire import catalog  # noqa: PLC0415 - rarely needed

    instance = catalog.instance_type(instance_type)
    return (instance.gpu_name, instance.gpu_memory_mib) if instance and instance.gpus else None
