"""The nodes that go to pending pods instead of being removed, as `plan` recommends."""

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from msgspec.structs import replace

from springtide.apps.plan.moves import Moves
from springtide.apps.plan.moves_report import describe_moves
from springtide.base.clock import Clock
from springtide.base.formatting import pluralize
from springtide.engine.scaledown.consolidation import Consolidation
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation
from springtide.state.node_managers import Overrides

if TYPE_CHECKING:
    from springtide.apps.consolidate.bought_again import SpareNodes


class PendingClaims:
    """The claims of pending pods on nodes. The ledger must not hold these pods yet."""

    def __init__(
        self,
        evaluation: Evaluation,
        cluster: ScaleDownInput,
        overrides: Overrides,
        now_s: float,
        clock: Clock,
    ) -> None:
        self._evaluation, self._cluster = evaluation, cluster
        self._now_s, self._clock = now_s, clock
        moves = None
        if evaluation.plannable.snapshot.pending:
            from springtide.apps.plan.run import PlanRequest, recommend  # noqa: PLC0415 - slow to load

            request = PlanRequest(policies=evaluation.policies, now_s=now_s)
            moves = recommend(evaluation, request, clock=clock, overrides=overrides)
        self._moves = moves or Moves()
        self.nodes = self._moves.nodes
        self.emptied: Mapping[str, Sequence[Pod]] = self._moves.emptied
        self.cordoned = self._moves.starting.keys() - self.emptied.keys()
        self._holds = {
            name: Unremovable(UnremovableReason.WANTED, pod)
            for name, pod in self._moves.wanted.items()
        } | dict.fromkeys(self.cordoned, Unremovable(UnremovableReason.REUSED))
        held = cluster.tables.ledger.holdings
        self._uids = [pod.uid for pod in evaluation.state.snapshot.pending if pod.uid not in held]

    @property
    def summary(self) -> str:
        """Return what to append to the report's summary."""
        if not self.nodes:
            return ""
        pods = pluralize(sum(len(node.starting) for node in self.nodes), "pending pod")
        return f" For {pods}, {describe_moves(self.nodes)}, which must stay."

    def unmet(self) -> set[str]:
        """Return the UIDs of the gangs' pods that neither a purchase nor a move starts."""
        if not self._evaluation.plannable.snapshot.gangs:
            return set()
        from springtide.apps.consolidate.bought_again import unmet_gangs  # noqa: PLC0415 - slow to load

        served = {pod.uid for pods in self._moves.starting.values() for pod in pods}
        gangs = (
            {pod.uid for pod in gang.pods} for gang in unmet_gangs(self._evaluation, self._clock)
        )
        return {uid for uids in gangs if served.isdisjoint(uids) for uid in uids}

    def claim_closed_nodes(self, unplaced: Sequence[Pod]) -> None:
        """Keep the cordoned and broken nodes that pods would fit, unless the moves serve these."""
        served = {pod.uid for pods in self._moves.starting.values() for pod in pods}
        if waiting := [pod for pod in unplaced if pod.uid not in served]:
            from springtide.apps.consolidate.bought_again import closed_nodes  # noqa: PLC0415 - slow to load

            self._holds = closed_nodes(self._cluster, waiting, self._now_s) | self._holds

    def claim_spare_nodes(self, removed: Sequence[str]) -> bool:
        """Keep the kinds of node that `plan` adds; return whether one of these is among them."""
        removed = [name for name in removed if name not in self.emptied]
        if not removed or len(self._evaluation.plannable.snapshot.pending) <= 1:
            return False
        overlay = Overlay(self._cluster.tables.ledger)
        with overlay.trial():
            overlay.release_all([uid for uid in self._uids if uid in overlay.ledger.holdings])
            claimed = dict(self._spare_nodes.like(removed))
        self._holds = claimed | self._holds
        return not claimed.keys().isdisjoint(removed)

    @cached_property
    def _spare_nodes(self) -> SpareNodes:
        from springtide.apps.consolidate.bought_again import SpareNodes  # noqa: PLC0415 - slow to load

        return SpareNodes(self._evaluation, self._cluster, self._moves, self._clock)

    def hold_of(self, name: str) -> Unremovable | None:
        """Return what keeps a node that is not emptied for pending pods."""
        return None if name in self.emptied else self._holds.get(name)

    def without_reused(self, result: Consolidation) -> Consolidation:
        """Return a result in which the emptied nodes stay, and their moves do not count."""
        assert self.emptied.keys() <= set(result.removed), "the removals must allow for the moves"
        evicted = {pod.uid for pods in self.emptied.values() for pod in pods}
        reused = dict.fromkeys(self._moves.starting, Unremovable(UnremovableReason.REUSED))
        return replace(
            result,
            removed=[name for name in result.removed if name not in reused],
            destinations={uid: to for uid, to in result.destinations.items() if uid not in evicted},
            unremovable={**result.unremovable, **reused},
        )
