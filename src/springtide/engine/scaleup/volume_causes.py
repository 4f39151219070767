"""Names the claims behind a rejection by one of kube-scheduler's volume plugins."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from springtide.base.formatting import join_truncated
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm, any_term_matches
from springtide.base.suggestions import closest_match
from springtide.engine.scaleup.causes import format_terms
from springtide.engine.scheduler.framework import (
    node_volume_limits,
    volume_binding,
    volume_restrictions,
    volume_zone,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.scheduler.framework.volume_claims import requested_claims
from springtide.model.accelerators import accelerator_family
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.rejection import Rejection
from springtide.model.resources import amounts
from springtide.model.storage import (
    READ_WRITE_ONCE_POD,
    WAIT_FOR_FIRST_CONSUMER,
    PersistentVolume,
    StorageObjects,
    VolumeClaim,
)

_NODES_MAX: Final = 256
"""How many nodes with the same rejection are examined for their labels."""
VOLUME_PLUGINS: Final = frozenset(
    {"VolumeBinding", "VolumeZone", "VolumeRestrictions", "NodeVolumeLimits"}
)

Terms = Sequence[NodeSelectorTerm]


def volume_cause(
    pod: PodInfo,
    rejection: Rejection,
    storage: StorageObjects | None,
    ledger: Ledger,
    rows: Sequence[int],
) -> str:
    """Return the claims or disks that keep a pod off these rows; empty for other rejections."""
    if rejection.rule not in VOLUME_PLUGINS:
        return ""
    if volume_restrictions.DISK_IN_USE in rejection.reasons:
        disks = [disk.name for disk in volume_restrictions.restricted_disks(pod.spec.volumes)]
        return f"another pod on the node mounts one of its disks: {join_truncated(disks)}"
    storage = storage or StorageObjects()
    nodes = [ledger.nodes[row] for row in rows[:_NODES_MAX]]
    if node_volume_limits.TOO_MANY in rejection.reasons:
        csi_nodes = filter(None, (storage.csi_nodes.get(node.name) for node in nodes))
        limits = {
            f"{limit} for {driver}"
            for csi_node in csi_nodes
            for driver, limit in csi_node.drivers
            if limit is not None
        }
        return f"its volumes would exceed the attach limit: {join_truncated(sorted(limits))}"
    causes = (
        f"claim {reference.key} {cause}"
        for reference in requested_claims(pod)
        for cause in (
            _claim_causes(storage.claims[reference.key], rejection, storage, ledger, nodes)
            if reference.key in storage.claims
            else ["is not in the input"]
        )
    )
    return "; ".join(causes)


def volume_advice(pod: PodInfo, storage: StorageObjects | None, nodes: Sequence[Node]) -> str:
    """Advise a class for a claim without one, or a node that can reach the pod's bound volumes."""
    storage = storage or StorageObjects()
    devices = [name for name, n in pod_requests(pod.spec).items() if n and accelerator_family(name)]
    nodes = [node for node in nodes if _offers(node, devices)] or nodes
    for reference in requested_claims(pod):
        claim = storage.claims.get(reference.key)
        if claim is None and (nearest := _nearest_claim(reference.key, storage)):
            return f"Correct the name of claim {reference.key}, or create it. The nearest is {nearest}."
        if claim and not (claim.volume or claim.class_name):
            return f"Set storageClassName in claim {reference.key}, or make a StorageClass the default."
        if (
            claim
            and not claim.volume
            and storage.classes
            and claim.class_name not in storage.classes
        ):
            return (
                f"Create StorageClass {claim.class_name}, or recreate claim {reference.key} with "
                f"one that exists: {join_truncated(sorted(storage.classes))}."
            )
        volume = storage.volumes.get(claim.volume) if claim else None
        for terms in (volume.node_terms or (), *_zone_terms(volume)) if volume else ():
            if terms and not any(_matches(terms, node) for node in nodes):
                return (
                    f"Add a node with {' and '.join((*devices, format_terms(terms)))}, where the volume of claim "
                    f"{reference.key} is, or copy its data to a new claim."
                )
    return ""


def _nearest_claim(key: str, storage: StorageObjects) -> str:
    namespace, _, name = key.partition("/")
    names = [claim.name for claim in storage.claims.values() if claim.namespace == namespace]
    return f"{namespace}/{match}" if (match := closest_match(name, names)) else ""


def _offers(node: Node, resources: Sequence[str]) -> bool:
    allocatable = amounts(node.allocatable)
    return all(allocatable.get(name) for name in resources)


def _claim_causes(
    claim: VolumeClaim,
    rejection: Rejection,
    storage: StorageObjects,
    ledger: Ledger,
    nodes: Sequence[Node],
) -> Iterator[str]:
    reasons, volume = rejection.reasons, storage.volumes.get(claim.volume)
    if volume_restrictions.CLAIM_IN_USE in reasons:
        if READ_WRITE_ONCE_POD in claim.access_modes and claim.key in ledger.claim_users:
            yield f"is {READ_WRITE_ONCE_POD}, and another pod uses it"
    elif claim.is_terminating:
        yield "is being deleted"
    elif not claim.is_bound:
        yield from _unbound_causes(claim, reasons, storage, nodes)
    elif volume is None:
        yield f"is bound to volume {claim.volume}, which is not in the input"
    else:
        is_zone = volume_zone.NO_ZONE in reasons
        for terms in _zone_terms(volume) if is_zone else [volume.node_terms or ()]:
            if mismatch := _mismatch(terms, nodes):
                yield f"is bound to volume {volume.name}, which {mismatch}"


def _unbound_causes(
    claim: VolumeClaim, reasons: Sequence[str], storage: StorageObjects, nodes: Sequence[Node]
) -> Iterator[str]:
    name = claim.class_name
    storage_class = storage.classes.get(name)
    if claim.volume:
        yield f"is not yet bound to volume {claim.volume}"
    elif storage_class is None:
        problem = f"StorageClass {name} is not in the input" if name else "it has no StorageClass"
        yield f"is unbound, and {problem}"
    elif storage_class.binding_mode != WAIT_FOR_FIRST_CONSUMER:
        yield f"is unbound: StorageClass {name} has not provisioned its volume"
    elif volume_binding.NO_SPACE in reasons:
        yield f"needs more space than StorageClass {name} has there"
    elif volume_binding.NO_VOLUME not in reasons:
        return
    elif claim.selected_node and all(node.name != claim.selected_node for node in nodes):
        yield f"is being provisioned for node {claim.selected_node}"
    elif mismatch := _mismatch(list(map(_term, storage_class.topologies)), nodes):
        yield f"has StorageClass {name}, which {mismatch}"
    else:
        yield f"is unbound, and StorageClass {name} has no matching volume there"


def _zone_terms(volume: PersistentVolume) -> list[Terms]:
    return [
        [_term([(constraint.key, tuple(sorted(constraint.values)))])]
        for constraint in volume_zone.zone_constraints(volume)
    ]


def _term(labels: Iterable[tuple[str, tuple[str, ...]]]) -> NodeSelectorTerm:
    return NodeSelectorTerm(
        expressions=tuple(
            NodeSelectorRequirement(key=key, operator="In", values=values) for key, values in labels
        )
    )


def _matches(terms: Terms, node: Node) -> bool:
    # Storage selects nodes by label only.
    return any_term_matches(terms, node.labels, name="")


def _mismatch(terms: Terms, nodes: Sequence[Node]) -> str:
    """Describe what the terms need and what the nodes have; empty if all nodes match."""
    others = [node for node in nodes if not _matches(terms, node)]
    if not terms or not others:
        return ""
    keys = dict.fromkeys(requirement.key for term in terms for requirement in term.expressions)
    values = {" and ".join(node.labels.get(key, "not set") for key in keys) for node in others}
    return f"needs {format_terms(terms)}; the node's label is {join_truncated(sorted(values))}"
