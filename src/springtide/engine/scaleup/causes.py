"""Names the cause of a rejection: the taint, the selector, or the pods that hold the devices."""

from collections.abc import Container, Iterator, Sequence
from itertools import islice
from typing import Final

from springtide.base.formatting import join_truncated
from springtide.base.resource_names import is_extended_resource
from springtide.base.selectors import (
    NodeSelectorRequirement,
    NodeSelectorTerm,
    format_label_selector,
)
from springtide.base.taints import BLOCKING_EFFECTS, Taint, Toleration, format_taint, tolerates
from springtide.engine.placement.account import Account
from springtide.engine.scheduler.framework.dynamic_resources import DynamicResources
from springtide.engine.scheduler.framework.inter_pod_affinity import (
    AFFINITY_MISMATCH,
    ANTI_AFFINITY_MISMATCH,
)
from springtide.engine.scheduler.preemption.pods_by_node import PodsByNode
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resource_slices import PoolName

_ENFORCED: Final = "node(s) didn't match scheduler-enforced node affinity"
_NODES_MAX: Final = 256
"""How many nodes with the same rejection are examined for their taints and labels."""
_HOLDERS_MAX: Final = 3


def constraint_cause(
    spec: PodSpec, rejection: Rejection, ledger: Ledger, rows: Sequence[int]
) -> str:
    """Return the taint or selector that keeps a pod off these rows; empty for other rejections."""
    nodes = [ledger.nodes[row] for row in rows[:_NODES_MAX]]
    if rejection.rule == "TaintToleration":
        distinct = dict(zip(ledger.taintset[list(rows[:_NODES_MAX])].tolist(), nodes, strict=True))
        taints = {
            format_taint(taint)
            for node in distinct.values()
            for taint in untolerated(node, spec.tolerations)
        }
        return f"not tolerated: {join_truncated(sorted(taints))}"
    if _ENFORCED in rejection.reasons:
        return (
            f"the profile of scheduler {spec.scheduler_name} adds a node affinity that does "
            "not match"
        )
    if rejection.rule == "NodeAffinity":
        return "; ".join(_unmet_labels(spec, nodes)) or (
            "the labels match no term of the required node affinity: "
            f"{format_terms(spec.required_node_terms or ()) or 'it is empty'}"
        )
    return "; ".join(_pod_affinity(spec, rejection))


def _unmet_labels(spec: PodSpec, nodes: Sequence[Node]) -> Iterator[str]:
    for key, value in spec.node_selector:
        present = {node.labels.get(key, "not set") for node in nodes} - {value}
        if present:
            yield (
                f"the pod requires {key}={value}; the node's label is "
                f"{join_truncated(sorted(present))}"
            )


def _pod_affinity(spec: PodSpec, rejection: Rejection) -> Iterator[str]:
    for reason, verb, terms in (
        (AFFINITY_MISMATCH, "needs a pod", spec.neighbours.affinity),
        (ANTI_AFFINITY_MISMATCH, "avoids pods", spec.neighbours.anti_affinity),
    ):
        for term in terms if reason in rejection.reasons else ():
            selector = format_label_selector(term.selector)
            if unit := term.exclusive_unit:
                yield f"each {unit} needs a {term.topology_key} of its own, and none is left"
                continue
            yield f"the pod {verb} matching {selector} in the same {term.topology_key}"


def device_holders(
    rejection: Rejection, account: Account, rows: Sequence[int], running_pods: PodsByNode
) -> Iterator[tuple[int, list[Pod]]]:
    """Yield, by node name, the rows that are short of devices with the pods that hold them."""
    ledger = account.ledger
    insufficient = set(filter(is_extended_resource, rejection.short_resources))
    is_in_use = not rejection.is_unresolvable and (insufficient or rejection.rule in ledger.devices)
    claimed = set[int]()
    # Claims are filtered last, so a node that is short of CPU may lack DRA devices too.
    if rejection.rule == DynamicResources.name or not rejection.is_unresolvable:
        for shortfall, own in account.shortfalls(rows).items():
            claimed.update(own if shortfall and not shortfall.is_lasting else ())

    def holds(pod: Pod, pools: Container[PoolName]) -> bool:
        holding = ledger.holdings.get(pod.uid)
        return holding is not None and (
            any(family == rejection.rule and shares for family, shares in holding.shares)
            or any(name in insufficient and amount for name, amount in holding.amounts)
            or any(claim.allocation.takes_from(pools) for claim in holding.device_claims)
        )

    for row in sorted(rows if is_in_use else claimed, key=ledger.names.__getitem__):
        pools = account.exhausted_pools(row) if row in claimed else set()
        if pods := [pod for pod in running_pods.on(row) if holds(pod, pools)]:
            yield row, sorted(pods, key=lambda pod: pod.key)


def holder_cause(
    rejection: Rejection, account: Account, rows: Sequence[int], running_pods: PodsByNode
) -> str:
    """Return which pods hold the devices that these rows lack; empty if there are none."""
    keys = (
        pod.key
        for _, pods in device_holders(rejection, account, rows, running_pods)
        for pod in pods
    )
    names = ", ".join(islice(keys, _HOLDERS_MAX))
    return names and f"devices used by {names}{' and others' if any(keys) else ''}"


def untolerated(node: Node, tolerations: Sequence[Toleration]) -> list[Taint]:
    """Return the taints of a node that repel a pod with these tolerations."""
    return [
        taint
        for taint in node.taints
        if taint.effect in BLOCKING_EFFECTS
        and not any(tolerates(toleration, taint) for toleration in tolerations)
    ]


def format_terms(terms: Sequence[NodeSelectorTerm]) -> str:
    """Return node affinity terms as one boolean expression."""
    return " or ".join(
        " and ".join(map(format_requirement, (*term.expressions, *term.fields))) for term in terms
    )


def format_requirement(requirement: NodeSelectorRequirement) -> str:
    """Return one requirement, such as `zone In (a, b)`."""
    values = f" ({', '.join(requirement.values)})" if requirement.values else ""
    return f"{requirement.key} {requirement.operator}{values}"
