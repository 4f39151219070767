"""Finds out cheaply whether any node could be emptied for pending pods, before the search for moves."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.apps.plan.moves import Moves, Planner
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaledown.reuse import usable_nodes
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.evaluation import Evaluation
from springtide.state.node_managers import Overrides
from springtide.state.reporting.prices import PriceList
from springtide.state.scale_down import scale_down_input


def find_moves(
    evaluation: Evaluation,
    inputs: PlanInput,
    planner: Planner,
    overrides: Overrides,
    now_s: float,
    *,
    asked: Sequence[Pod] | None = None,
    packed: ScaleUpPlan | None = None,
) -> Moves | None:
    """Return the moves for all pending pods, or None if no node could serve the `asked` ones.

    The ledger is left unchanged.
    """
    state = evaluation.plannable
    if not (waiting := _without_room(state)):
        return None
    priced = _with_prices(state, PriceList.of(evaluation.decoded))
    cluster = scale_down_input(priced, evaluation.decoded, overrides)
    options, classify = ScaleDownOptions(**overrides), state.classifier.classify
    usable = usable_nodes(cluster, options, now_s, dict.fromkeys(map(classify, waiting)))
    if not any(classify(pod) in usable for pod in (waiting if asked is None else asked)):
        return None
    # Imported late to keep start-up fast.
    from springtide.apps.plan.move_search import search_moves  # noqa: PLC0415
    from springtide.engine.scaledown.emptying import NodeEmptier  # noqa: PLC0415

    emptier = NodeEmptier(cluster, options, now_s)
    return search_moves(
        evaluation, priced, emptier, usable, inputs=inputs, planner=planner, packed=packed
    )


def _with_prices(state: ClusterState, prices: PriceList) -> ClusterState:
    priced = {group.name: group.price for group in prices.priced_groups()}
    groups = tuple(
        replace(sized, group=replace(sized.group, price=priced[sized.group.name]))
        for sized in state.snapshot.groups
    )
    return replace(state, snapshot=replace(state.snapshot, groups=groups))


def _without_room(state: ClusterState) -> list[Pod]:
    """Return the pods that fit no node, and those of gangs, which may fit only one by one."""
    snapshot, overlay = state.snapshot, Overlay(state.snapshot.ledger)
    with overlay.trial():
        filled = fill_nodes(snapshot.pending, state.tables, overlay, state.classifier)
    return [*filled.unplaced, *(pod for gang in snapshot.gangs for pod in gang.pods)]
