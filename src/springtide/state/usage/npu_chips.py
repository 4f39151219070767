"""Lists the chips of Ascend nodes, with their health and the pods that name them."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.generations import GenerationCache
from springtide.base.resource_names import short_name
from springtide.engine.placement.demand import accelerator_request
from springtide.model.accelerators import (
    labelled_product,
)
from springtide.model.node import Node
from springtide.model.npu import ChipGrant, NpuNode, chip_ids, chip_mask, free_mask, has_npus
from springtide.model.pod import Pod
from springtide.model.resources import amounts
from springtide.policies.gang.vnpu import MODELS
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.gang_input import GangInputBuilder, settings_of
from springtide.state.usage.availability import is_running
from springtide.state.usage.records import CountedDevice, DeviceKind, Manager, NpuChips, PodShare
from springtide.wire.ascend.nodes import chip_resource
from springtide.wire.documents import DecodedInput

_VNPU_CORES: Final = {
    template.name: template.cores for chip in MODELS.values() for template in chip.templates
}


class NpuLister:
    """Lists the chips of successive states of a cluster, reading only the nodes that changed."""

    def __init__(self) -> None:
        self._builder = GangInputBuilder()
        self._chips = GenerationCache[NpuChips]()

    def by_node(self, decoded: DecodedInput, state: ClusterState) -> dict[str, NpuChips]:
        """Return the chips of each Ascend node."""
        ledger, residents = state.snapshot.ledger, state.snapshot.evictable.residents
        nodes = (
            tuple(filter(chip_resource, ledger.nodes))
            if has_npus(ledger.resources.names.values)
            else ()
        )
        pods = tuple(pod for node in nodes for pod in residents.on(ledger.rows[node.name]))
        config = settings_of(decoded, state).config
        npus = self._builder.build(replace(decoded, nodes=nodes, pods=pods), state, config=config)
        listed = {}
        self._chips.advance()
        for name, npu in npus.npu_nodes.items():
            row = ledger.rows[name]
            holders = [
                (pod, npus.grants[pod.uid]) for pod in residents.on(row) if pod.uid in npus.grants
            ]
            listed[name] = self._chips.get(name, _chips, ledger.nodes[row], npu, holders)
        return listed


def _chips(node: Node, npu: NpuNode, holders: Sequence[tuple[Pod, ChipGrant]]) -> NpuChips:
    kind = DeviceKind(
        manager=Manager.DEVICE_PLUGIN,
        family="Ascend",
        type=labelled_product(node.labels, npu.resource),
        model=npu.model or short_name(npu.resource),
    )
    # Soft sharing counts cores in percent. A chip without cores goes to one pod as a whole.
    cores = npu.cores_per_chip or (100 if npu.shared_memory_mib else 0)
    is_inferred = bool(npu.error) and not cores
    if is_inferred:
        npu, holders = _as_kubelet_counts(node, npu, holders)
    chips = []
    for chip in chip_ids(npu.chips):
        shares = [
            PodShare(pod.key, grant.quota.memory_mib, grant.quota.cores_pct)
            if grant.quota
            else PodShare(pod.key, npu.shared_memory_mib, _VNPU_CORES.get(grant.template, cores))
            for pod, grant in holders
            if chip in grant.chips
        ]
        device = CountedDevice(
            kind=kind,
            id="" if is_inferred else str(chip),
            memory_mib=npu.shared_memory_mib,
            cores=cores,
            slots=0 if cores else 1,
            is_unhealthy=npu.is_unhealthy or bool(npu.unhealthy >> chip & 1),
            shares=shares,
            used=sum(share.cores for share in shares) / cores if cores else len(shares),
        )
        chips.append(device)
    return NpuChips(node=npu, chips=chips, is_closed=bool(npu.error) and not is_inferred)


def _as_kubelet_counts(
    node: Node, npu: NpuNode, holders: Sequence[tuple[Pod, ChipGrant]]
) -> tuple[NpuNode, list[tuple[Pod, ChipGrant]]]:
    """Give any free chips to the pods that name none, and mark those that the kubelet withholds."""
    healthy = replace(npu, unavailable=npu.unhealthy)
    free = chip_ids(free_mask(healthy, (grant for _, grant in holders)))
    offered, named = amounts(node.allocatable).get(npu.resource, 0), []
    for pod, grant in holders:
        _, count = accelerator_request(pod.spec)
        offered -= count
        if grant.chips:
            named.append((pod, grant))
        else:
            named.append((pod, ChipGrant(free[:count])))
            free = free[count:]
    withheld = list(free[max(offered, 0) :])
    if offered < 0:
        # The pods hold more than it offers. Those that do not run are the likeliest to be affected.
        by_state = sorted(named, key=lambda item: is_running(item[0]))
        held = [chip for _, grant in by_state for chip in grant.chips]
        known = sum(npu.unhealthy >> chip & 1 for chip in held)
        withheld += [chip for chip in held if not npu.unhealthy >> chip & 1][
            : max(-offered - known, 0)
        ]
    return replace(npu, unhealthy=npu.unhealthy | chip_mask(withheld)), named
