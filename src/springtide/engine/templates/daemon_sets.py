"""Predicts the DaemonSet pods of a new node.

A DaemonSet runs where its node selector, required affinity and tolerations allow, including the
tolerations that its controller adds. DaemonSets missing from the input are reconstructed from their
pods, without the node name affinity.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorTerm, term_matches
from springtide.base.taints import Toleration, first_untolerated
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.workload import DaemonSet

_CONDITION_TOLERATIONS = tuple(
    Toleration(key=f"node.kubernetes.io/{condition}", operator="Exists")
    for condition in (
        "not-ready",
        "unreachable",
        "disk-pressure",
        "memory-pressure",
        "pid-pressure",
        "unschedulable",
        "network-unavailable",
    )
)


def daemon_sets(objects: Iterable[DaemonSet], pods: Iterable[Pod]) -> tuple[DaemonSet, ...]:
    """Return the given DaemonSets, plus those reconstructed from pods."""
    by_key = {(item.namespace, item.name): item for item in objects}
    # During a rollout the pods of one DaemonSet differ; the newest shows what a new node gets.
    daemons = [pod for pod in pods if pod.owner is not None and pod.owner.kind == "DaemonSet"]
    daemons.sort(key=lambda pod: pod.name)
    for pod in sorted(daemons, key=lambda pod: pod.created, reverse=True):
        if pod.owner is None or pod.is_finished:
            continue
        key = (pod.namespace, pod.owner.name)
        if key not in by_key:
            by_key[key] = DaemonSet(
                namespace=pod.namespace,
                name=pod.owner.name,
                uid=pod.owner.uid,
                spec=_unbound(pod.spec),
                labels=pod.labels,
            )
    return tuple(by_key[key] for key in sorted(by_key))


def runs_on(daemon: DaemonSet, node: Node) -> bool:
    """Return whether the DaemonSet controller would start a pod on this node."""
    if not selects_node(daemon.spec, node):
        return False
    tolerations = daemon.spec.tolerations + _CONDITION_TOLERATIONS
    return first_untolerated(node.taints, tolerations) is None


def selects_node(spec: PodSpec, node: Node) -> bool:
    """Return whether a node matches a pod's node selector and its required node affinity."""
    if any(node.labels.get(key) != value for key, value in spec.node_selector):
        return False
    terms = spec.required_node_terms
    return terms is None or any(term_matches(term, node.labels, name=node.name) for term in terms)


def expected_daemon_pods(
    daemons: Sequence[DaemonSet], node: Node, present: Sequence[Pod]
) -> tuple[Pod, ...]:
    """Return a pod for each DaemonSet that runs on the node and is not among the present pods."""
    owners = {
        (pod.namespace, pod.owner.name)
        for pod in present
        if pod.owner is not None and pod.owner.kind == "DaemonSet"
    }
    return tuple(
        Pod(
            namespace=daemon.namespace,
            name=f"{daemon.name}-on-{node.name}",
            uid=f"{daemon.namespace}/{daemon.name}-on-{node.name}",
            spec=daemon.spec,
            labels=daemon.labels,
        )
        for daemon in daemons
        if (daemon.namespace, daemon.name) not in owners and runs_on(daemon, node)
    )


def _unbound(spec: PodSpec) -> PodSpec:
    terms = spec.required_node_terms
    if terms is None:
        return spec
    stripped = tuple(_without_name(term) for term in terms)
    has_empty = any(not term.expressions and not term.fields for term in stripped)
    return replace(spec, required_node_terms=None if has_empty else stripped)


def _without_name(term: NodeSelectorTerm) -> NodeSelectorTerm:
    fields = tuple(field for field in term.fields if field.key != "metadata.name")
    return replace(term, fields=fields)
