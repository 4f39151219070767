"""Decides which nodes can go. `consolidate` and the outlook of `usage` both report this."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property

from msgspec.structs import replace

from springtide.apps.consolidate.pending import PendingClaims
from springtide.base.clock import Clock
from springtide.base.progress import ProgressReporter
from springtide.engine.scaledown.consolidation import Consolidation, Extension, consolidate
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.holders import held_nodes
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaledown.results import BlockingReason, Rule, Unremovable
from springtide.engine.scaleup.nominated_room import release_room
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation, evaluate
from springtide.state.node_managers import Overrides
from springtide.state.registry import PlacementPolicies
from springtide.state.removal_blockers import RemovalBlockers
from springtide.state.reporting.prices import Price, PriceList
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.scale_down import scale_down_input
from springtide.wire.documents import DecodedInput


def evaluate_for_removals(
    decoded: DecodedInput, policies: PlacementPolicies, *, reporter: Reporter = NULL_REPORTER
) -> Evaluation:
    """Evaluate an input with all demand and queues. The groups of its states have their prices."""
    priced = replace(decoded, groups=PriceList.of(decoded).priced_groups())
    evaluation = evaluate(priced, policies, scope=None, reporter=reporter)
    # A price list would take the prices that were filled in for the user's own.
    evaluation.given = decoded
    evaluation.decoded = replace(evaluation.decoded, groups=decoded.groups)
    return evaluation


@contextmanager
def open_removals(
    evaluation: Evaluation, overrides: Overrides, *, now_s: float, clock: Clock
) -> Iterator[Removals]:
    """Give the pending pods their places until the block ends. The ledger is then as it was."""
    overlay = Overlay(evaluation.state.snapshot.ledger)
    with overlay.trial():
        yield Removals(evaluation, overrides, overlay, now_s=now_s, clock=clock)


class Removals:
    """The nodes of one cluster, with what holds them and what pending pods claim of them."""

    def __init__(
        self,
        evaluation: Evaluation,
        overrides: Overrides,
        overlay: Overlay,
        *,
        now_s: float,
        clock: Clock,
    ) -> None:
        self.evaluation = evaluation
        self.now_s = now_s
        self.prices = PriceList.of(evaluation.decoded)
        self._options = ScaleDownOptions(**overrides)
        cluster = scale_down_input(evaluation.state, evaluation.decoded, overrides)
        self.pending = PendingClaims(evaluation, cluster, overrides, now_s, clock)
        cluster = replace(
            cluster,
            excluded={*cluster.excluded, *self.pending.cordoned},
            claimed=[node.name for node in self.pending.nodes],
        )
        self.blockers = RemovalBlockers(
            evaluation, cluster, self._options, now_s, overlay, unmet=self.pending.unmet()
        )
        self.pending.claim_closed_nodes(self.blockers.unplaced)
        # A Job that is not in the input holds its node, so that it is reported only where it matters.
        self.cluster = replace(cluster, lifted=frozenset({BlockingReason.JOB_UNKNOWN}))

    def hold_of(self, name: str, lifted: Rule | None = None) -> Unremovable | None:
        """Return what keeps a node apart from the `lifted` rule, or None."""
        return self.blockers.of(name, lifted) or self.pending.hold_of(name)

    def search(
        self, progress: ProgressReporter, extend: Extension | None = None
    ) -> tuple[Consolidation, Sequence[Pod]]:
        """Return the removals, and all pods that move, also those that make room for pending pods."""
        decoded = self.evaluation.decoded
        while True:
            result = consolidate(
                self.cluster,
                self._options,
                self.now_s,
                self.hold_of,
                extend,
                progress=progress,
                reused=self.pending.emptied,
            )
            if not self.pending.claim_spare_nodes(result.removed):
                break
        moved = [pod for pod in decoded.pods if pod.uid in result.destinations]
        return self.pending.without_reused(result), moved

    def with_holders(self, result: Consolidation) -> Consolidation:
        """Return the result in which a node that is held for a request, buffer or gang names that."""
        nominees = self.evaluation.state.snapshot.nominees()
        pods = (*self.evaluation.decoded.manifests, *nominees)
        held = held_nodes(result.unremovable, pods, self.cluster)
        used = dict(result.utilization)
        # A gang also holds room that other pods still use, which would count twice.
        holders = [pod for pod in nominees if pod.spec.scheduler_name == GANG_SCHEDULER]
        if names := used.keys() & {pod.nominated_node for pod in holders}:
            overlay = Overlay(self.cluster.tables.ledger)
            with overlay.trial():
                release_room(holders, overlay)
                checker = EligibilityChecker(self.cluster, self._options, self.now_s)
                used |= {name: checker.utilization(name) for name in names}
        return replace(result, unremovable={**result.unremovable, **held}, utilization=used)

    def group_of(self, name: str) -> NodeGroup | None:
        """Return a node's group as it was given, without a list price."""
        return self._groups.get(self.cluster.group_of.get(name, ""))

    def price_of(self, name: str) -> Price:
        """Return the price of a node, also if it is prepaid."""
        ledger = self.cluster.tables.ledger
        return self.prices.node_price(ledger.nodes[ledger.rows[name]], self.group_of(name))

    @cached_property
    def _groups(self) -> dict[str, NodeGroup]:
        return {group.name: group for group in self.evaluation.decoded.groups}
