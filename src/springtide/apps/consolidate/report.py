"""The consolidation report. Its JSON form is public. Prices are per hour, and None if unknown."""

from collections.abc import Sequence
from typing import Literal

import msgspec

from springtide.apps.plan.report import ReusedNode
from springtide.state.reporting.sections import InputReport, NotEvaluated, ProblemReport


class PodMove(msgspec.Struct, frozen=True, kw_only=True):
    """A pod to evict, and a node on which its replacement fits."""

    pod: str
    node: str


class NodeOutcome(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A node with its `moves` if it is removable, or else with the `reason` why it stays.

    `utilization` is the requested fraction of `resource`, the busiest one. If a node
    `needs_order`, its pods are sure to fit only if they are evicted one at a time, in the order of
    `moves`, after the nodes that are listed before it. `rules` names the autoscaler whose rules apply.
    A node that `is_prepaid` is in a reservation, so its `price` is due without it too.
    """

    name: str
    group: str
    price: float | None
    utilization: float | None
    resource: str
    moves: tuple[PodMove, ...] = ()
    reason: str = ""
    blocking_pod: str = ""
    message: str = ""
    needs_order: bool = False
    rules: str = ""
    pool: str = ""
    is_prepaid: bool = False


class PoolWaiter(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A job with a pod that `wants` a number of `devices`, such as "8 H100", and finds no room now.

    If it `fits_after_moves`, the moves that `plan` recommends make room for all such pods.
    """

    job: str
    wants: str
    devices: int
    fits_after_moves: bool


class PoolOutcome(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The `nodes` of a pool that have devices, or those that have none. Nodes in no pool have no `name`.

    `monthly_saving` is that of the `removable` nodes less the `added` ones. It leaves out those
    that are `unpriced_nodes` or `prepaid_nodes`. `held_by` says why their autoscaler leaves them.
    Of the nodes that have free room, most stay for the `reason` that `message` words, and
    `unevaluated_nodes` for lack of input. All are in a reservation if the pool `is_prepaid`.
    The `waiting` jobs would fit an empty node of the pool. `at_list_prices` is as in the report.
    """

    name: str
    has_devices: bool
    nodes: int
    removable: int
    added: int
    monthly_saving: float
    unpriced_nodes: int
    prepaid_nodes: int
    held_by: str = ""
    is_prepaid: bool = False
    reason: str = ""
    message: str = ""
    unevaluated_nodes: int = 0
    waiting: tuple[PoolWaiter, ...] = ()
    at_list_prices: bool = False


class ReplacementNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node to add before the removals, with a generated name."""

    name: str
    group: str
    price: float


class CheaperNode(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A kept node whose pods all fit one node of `new_group`, which is cheaper and in the same NodePool."""

    name: str
    group: str
    new_group: str
    saving: float


class RuleCost(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The `nodes` that might be removed or replaced if this rule alone were lifted, by its `remedy`.

    `monthly_cost` leaves out the `unpriced_nodes`.
    """

    reason: str
    nodes: tuple[str, ...]
    monthly_cost: float
    unpriced_nodes: int
    remedy: str


class ConsolidationReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide consolidate`. All `removable` nodes can go together, in order.

    The `replaceable` nodes can follow, one at a time, and are not part of `saving`.
    `monthly_saving` is that of 730 hours. `price_sources` are those of the nodes in any saving.
    `currency` is empty if the user has set prices. If some savings are `at_list_prices`, they are
    only what the nodes cost there: a reservation or savings plan that no label shows may cancel them.
    The `reused` nodes are emptied for pending pods along with the removals. They are among the `kept`
    nodes, and save nothing. Nor do prepaid nodes. `pools` has the same result by pool.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Consolidation"] = "Consolidation"
    summary: str
    saving: float | None
    added: tuple[ReplacementNode, ...]
    removable: tuple[NodeOutcome, ...]
    kept: tuple[NodeOutcome, ...]
    replaceable: tuple[CheaperNode, ...] = ()
    rule_costs: tuple[RuleCost, ...] = ()
    not_evaluated: tuple[NotEvaluated, ...]
    problems: tuple[ProblemReport, ...]
    input: InputReport
    monthly_saving: float | None = None
    price_sources: tuple[str, ...] = ()
    currency: str = ""
    reused: tuple[ReusedNode, ...] = ()
    pools: tuple[PoolOutcome, ...] = ()
    at_list_prices: bool = False


def known_saving(removable: Sequence[NodeOutcome], added: Sequence[ReplacementNode]) -> float:
    """Return the least that is saved per hour: a removed node without a price counts as free."""
    removed = sum(node.price or 0.0 for node in removable if not node.is_prepaid)
    return round(removed - sum(node.price for node in added), 6)
