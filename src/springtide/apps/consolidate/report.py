"""The consolidation report. Its JSON form is public. Prices are per hour, and None if unknown."""

from typing import Literal

import msgspec

from springtide.state.reporting.sections import InputReport, NotEvaluated, ProblemReport


class PodMove(msgspec.Struct, frozen=True, kw_only=True):
    """A pod to evict, and a node on which its replacement fits."""

    pod: str
    node: str


class NodeOutcome(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A node with its `moves` if it is removable, or else with the `reason` why it stays.

    `utilization` is the requested fraction of `resource`, the busiest one. If a node
    `needs_order`, its pods are sure to fit only if they are evicted one at a time, in the order of
    `moves`, after the nodes that are listed before it.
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


class ReplacementNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node to add before the removals, with a generated name."""

    name: str
    group: str
    price: float


class ConsolidationReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide consolidate`. All `removable` nodes can go together, in order.

    `monthly_saving` is that of 730 hours. `price_sources` are those of the added and removable nodes.
    `currency` is empty if the user has set prices.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Consolidation"] = "Consolidation"
    summary: str
    saving: float | None
    added: tuple[ReplacementNode, ...]
    removable: tuple[NodeOutcome, ...]
    kept: tuple[NodeOutcome, ...]
    not_evaluated: tuple[NotEvaluated, ...]
    problems: tuple[ProblemReport, ...]
    input: InputReport
    monthly_saving: float | None = None
    price_sources: tuple[str, ...] = ()
    currency: str = ""
