"""Converts search results to claim allocations."""

from collections.abc import Iterable, Sequence

from springtide.base.quantity import Quantity
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.engine.scheduler.dra.search import Solution
from springtide.engine.scheduler.dra.search_state import ChosenDevice
from springtide.model.resource_claims import ClaimAllocation, ClaimedDevice

NAME_FIELD = "metadata.name"


def claim_allocations(solution: Solution, *, node: str) -> tuple[ClaimAllocation, ...]:
    """Return each claim's allocation for a pod placed on `node`."""
    return tuple(
        ClaimAllocation(
            tuple(map(_use, claim)),
            allocation_terms(claim, node=node),
            skips_operations=bool([item for item in claim if item.candidate.skips_operations]),
        )
        for claim in solution
    )


def allocation_score(solution: Solution) -> int:
    """Return the raw node score, which favours earlier alternatives."""
    scores = {
        id(chosen.alternative): chosen.alternative.score for claim in solution for chosen in claim
    }
    return sum(scores.values())


def allocation_terms(
    claim: Sequence[ChosenDevice], *, node: str
) -> tuple[NodeSelectorTerm, ...] | None:
    """Return the node selector of an allocation, or None if any node can use it.

    A device that is local or binds to a node pins the allocation there. Otherwise the requirements
    of all devices are combined in one term.
    """
    expressions: dict[NodeSelectorRequirement, None] = {}
    fields: dict[NodeSelectorRequirement, None] = {}
    for chosen in claim:
        scope = chosen.candidate.scope
        if scope.node_name or chosen.candidate.device.binds_to_node:
            return (node_name_term(scope.node_name or node),)
        for term in scope.terms or ():
            expressions.update(dict.fromkeys(term.expressions))
            fields.update(dict.fromkeys(term.fields))
    if not expressions and not fields:
        return None
    return (NodeSelectorTerm(expressions=tuple(expressions), fields=tuple(fields)),)


def node_name_term(node: str) -> NodeSelectorTerm:
    requirement = NodeSelectorRequirement(key=NAME_FIELD, operator="In", values=(node,))
    return NodeSelectorTerm(fields=(requirement,))


def pinned_node(allocation: ClaimAllocation) -> str:
    """Return the only node that can use an allocation, or '' if others may too."""
    match allocation.terms:
        case (NodeSelectorTerm(fields=(NodeSelectorRequirement(operator="In", values=(node,)),)),):
            return node
        case _:
            return ""


def _use(chosen: ChosenDevice) -> ClaimedDevice:
    driver, pool, device = chosen.candidate.id
    return ClaimedDevice(
        request=chosen.alternative.name,
        driver=driver,
        pool=pool,
        device=device,
        admin_access=chosen.alternative.request.admin_access,
        consumed=None if chosen.consumed is None else _quantities(chosen.consumed.items()),
    )


def _quantities(amounts: Iterable[tuple[str, int]]) -> tuple[tuple[str, Quantity], ...]:
    return tuple(sorted((name, Quantity(nano=nano)) for name, nano in amounts))
