"""The capacity that is set aside for virtual pods: for booked requests, and for buffers."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence

import numpy as np
from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.engine.gang_planning.allocation import allocate_gangs
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.schedulable import FillResult, fill_nodes
from springtide.engine.placement.tables import ClassTables
from springtide.model.capacity_request import (
    CapacityBuffer,
    CapacityObject,
    ProvisioningRequest,
    RequestState,
    virtual_owner,
)
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput


def with_virtual_pods(
    decoded: DecodedInput,
    items: Sequence[ProvisioningRequest | CapacityBuffer],
    *,
    blocks: Callable[[CapacityObject], bool] = lambda _: True,
    counts_pending: bool = True,
) -> DecodedInput:
    """Return the input with the pods and the problems of these objects; see `CapacityDemand`."""
    if not items:
        return decoded
    from springtide.state.capacity.demand import CapacityDemand  # noqa: PLC0415 - slow to load

    return CapacityDemand(decoded, items, counts_pending=counts_pending).input(blocks)


def booked_requests(decoded: DecodedInput) -> list[ProvisioningRequest]:
    return [item for item in decoded.provisioning_requests if item.state is RequestState.BOOKED]


def hold_bookings(
    decoded: DecodedInput,
    snapshot: ClusterSnapshot,
    tables: ClassTables,
    classifier: PodClassifier,
) -> list[Pod]:
    """Hold the capacity of booked requests, and return their pods, nominated to their nodes.

    A request whose nodes have not all joined holds nothing.
    """
    labels = {request.label for request in booked_requests(decoded)}
    pods = [pod for pod in snapshot.pending if virtual_owner(pod) in labels] if labels else ()
    if not pods:
        return []
    ledger = tables.ledger
    gangs = [gang for gang in snapshot.gangs if virtual_owner(gang.pods[0]) in labels]
    allocate_gangs(pods, gangs, ExistingNodes(tables, Overlay(ledger), classifier))
    return [
        replace(pod, nominated_node=ledger.names[ledger.holdings[pod.uid].row])
        for pod in pods
        if pod.uid in ledger.holdings
    ]


def with_booked(snapshot: ClusterSnapshot, booked: Sequence[Pod]) -> ClusterSnapshot:
    """Return the snapshot in which these pods are no longer pending."""
    pending = {pod.uid for pod in snapshot.pending}
    blocked = ((pod, f"is booked by {virtual_owner(pod)}") for pod in booked if pod.uid in pending)
    nodes: dict[str, set[str]] = defaultdict(set)
    for pod in booked:
        nodes[virtual_owner(pod)].add(pod.nominated_node)
    notes = (
        f"{label} has booked capacity on {join_truncated(sorted(names))}, which no other pod gets."
        for label, names in nodes.items()
    )
    return replace(
        snapshot.without_pending({pod.uid for pod in booked}),
        blocked=(*snapshot.blocked, *blocked),
        device_notes=(*snapshot.device_notes, *notes),
    )


def pack_spare(
    pods: Sequence[Pod],
    nodes: Iterable[str],
    tables: ClassTables,
    overlay: Overlay,
    classifier: PodClassifier,
) -> FillResult:
    """Hold each pod on the first of these nodes that has room, so that the last ones stay free."""
    if not pods:
        return FillResult((), ())
    order = np.array([tables.ledger.rows[name] for name in nodes], np.intp)
    return fill_nodes(pods, tables, overlay, classifier, among=order, keeps_order=True)
