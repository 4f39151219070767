"""Pods that select the label of a booking, which the autoscaler moves to where they fit.

Kueue writes that selector into a job for life. A later pod, such as a replacement, is therefore
planned without it. A node has one such label, and keeps it for as long as it is in use.
"""

from collections.abc import Callable, Collection, Iterable, Mapping

from msgspec.structs import replace

from springtide.base.annotations import BOOKING_LABEL
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.capacity_request import ProvisioningRequest
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.wire.documents import DecodedInput


def selected_label(pod: Pod) -> str:
    """Return the booking that a pod selects, or ''."""
    for key, value in pod.spec.node_selector:
        if key == BOOKING_LABEL:
            return value
    return ""


def node_labels(nodes: Iterable[Node]) -> dict[str, str]:
    """Return the booking of each node that has the label, by its name."""
    return {node.name: node.labels[BOOKING_LABEL] for node in nodes if BOOKING_LABEL in node.labels}


def labels_in_use(
    labels: Mapping[str, str],
    unbound: Iterable[Pod],
    requests: Iterable[ProvisioningRequest],
    pods_on: Callable[[str], Iterable[Pod]],
) -> dict[str, str]:
    """Return those of the nodes' labels that a pod or an open request needs.

    A bound pod needs its node's label, because a kubelet that restarts would reject it.
    """
    awaited = set(map(selected_label, unbound))
    awaited.update(item.details.get(BOOKING_LABEL, "") for item in requests if item.is_open)
    return {
        name: label
        for name, label in labels.items()
        if label and (label in awaited or label in map(selected_label, pods_on(name)))
    }


def unpinned(pod: Pod, taken: Collection[str]) -> Pod:
    """Return a pod that fits any node which can get its label, given the labels that are `taken`."""
    spec, terms = pod.spec, pod.spec.required_node_terms
    if others := tuple(sorted(set(taken) - {selected_label(pod)})):
        free = NodeSelectorRequirement(key=BOOKING_LABEL, operator="NotIn", values=others)
        terms = tuple(
            replace(term, expressions=(*term.expressions, free))
            for term in ((NodeSelectorTerm(),) if terms is None else terms)
        )
    selector = tuple(pair for pair in spec.node_selector if pair[0] != BOOKING_LABEL)
    return replace(pod, spec=replace(spec, node_selector=selector, required_node_terms=terms))


def on_any_label(pod: Pod) -> Pod:
    """Return an unpinned pod as it is once the other jobs have ended, and their labels are free."""
    terms = pod.spec.required_node_terms
    if not terms:
        return pod
    own = tuple(
        replace(term, expressions=tuple(e for e in term.expressions if e.key != BOOKING_LABEL))
        for term in terms
    )
    # An empty term would match no node.
    has_own = any(term.expressions or term.fields for term in own)
    return replace(pod, spec=replace(pod.spec, required_node_terms=own if has_own else None))


def with_owed_labels(decoded: DecodedInput, state: ClusterState) -> DecodedInput:
    """Return the input in which the pods are unpinned that have no room on the nodes of their label."""
    pods = [pod for pod in state.snapshot.pending if selected_label(pod)]
    if not pods:
        return decoded
    overlay = Overlay(state.snapshot.ledger)
    with overlay.trial():
        unplaced = fill_nodes(pods, state.tables, overlay, state.classifier).unplaced
    if not unplaced:
        return decoded
    lacking = set(map(selected_label, unplaced))
    owed = {pod.key: label for pod in pods if (label := selected_label(pod)) in lacking}
    rows, residents = state.snapshot.ledger.rows, state.snapshot.evictable.residents
    in_use = labels_in_use(
        node_labels(decoded.nodes),
        pods,
        decoded.provisioning_requests,
        lambda name: residents.on(rows[name]) if name in rows else (),
    )
    taken = set(in_use.values())

    def release(pod: Pod) -> Pod:
        if pod.key not in owed:
            return pod
        # The scheduler preempts nowhere else before the autoscaler has chosen a node.
        return unpinned(replace(pod, spec=replace(pod.spec, may_preempt=False)), taken)

    return replace(
        decoded,
        pods=tuple(map(release, decoded.pods)),
        manifests=tuple(map(release, decoded.manifests)),
        owed_labels=owed,
    )
