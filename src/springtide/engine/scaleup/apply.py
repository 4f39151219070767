"""Carrying a decision out in the picture: its new nodes join, and its pods are put on them.

The pods of an estimate go where the estimate put them. A similar group's nodes may be a little
smaller than those that were estimated, limits may have cut the decision, and a group may add more
nodes than the pods need: what is not placed by then looks for room on all that was added.
"""

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.decision import GroupScaleUp, ScaleUpDecision
from springtide.engine.scaleup.estimation_context import EstimationContext
from springtide.engine.scaleup.estimator import NewNode
from springtide.engine.scaleup.expander import ExpansionOption
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod


class ApplyContext(msgspec.Struct, frozen=True, kw_only=True):
    """What a decision is carried out in; `starts` has each group's start by the group's name."""

    tables: ClassTables
    overlay: Overlay
    classifier: PodClassifier
    starts: Mapping[str, EstimationContext]


class AppliedScaleUp(msgspec.Struct, frozen=True, kw_only=True):
    """What became of a decision: the names of each growth's nodes, and which pods went where.

    `placed` has every new node, `moved` the pods that new nodes let go to nodes that were there.
    """

    names: tuple[tuple[str, ...], ...]
    placed: dict[str, list[Pod]]
    moved: tuple[tuple[Pod, str], ...] = ()

    @property
    def pods(self) -> set[str]:
        """Return the uids of all pods that have a node now."""
        new = (pod.uid for pods in self.placed.values() for pod in pods)
        return {*new, *(pod.uid for pod, _ in self.moved)}


def apply_decision(
    growths: Sequence[GroupScaleUp],
    decision: ScaleUpDecision,
    waiting: Sequence[Pod],
    picture: ApplyContext,
    *,
    together: bool,
) -> AppliedScaleUp:
    """Add the nodes of all growths, put the decision's pods on them, and say who went where.

    The nodes of a step come up `together` where pods look at others: then a node of one group is
    there when pods look for room on those of another one, unlike in the estimate.
    """
    assert decision.choice is not None
    option = decision.choice.option
    assert option is not None
    first = picture.overlay.ledger.count
    names = tuple(map(_names, growths))
    if together:
        placed = _add_nodes(growths, picture)
        aside = {pod.uid for node in option.estimate.elsewhere for pod in node.pods}
        triggered = [pod for pod in decision.triggered if pod.uid not in aside]
        _fill_up(triggered, first, placed, picture=picture)
    else:
        placed = _place_as_estimated(growths, option, picture)
    moved = _place_on_existing(option.estimate.elsewhere, picture)
    carried = AppliedScaleUp(names=names, placed=placed, moved=moved)
    _fill_up(_without(decision.triggered, carried), first, placed, picture=picture)
    if len(placed) > option.estimate.node_count:
        _fill_up(_without(waiting, carried), first, placed, picture=picture)
    return carried


def apply_min_sizes(
    growths: Sequence[GroupScaleUp], waiting: Sequence[Pod], picture: ApplyContext
) -> AppliedScaleUp:
    """Add the nodes of growths that no pod asked for; some pods may use them anyway."""
    first = picture.overlay.ledger.count
    carried = AppliedScaleUp(names=tuple(map(_names, growths)), placed=_add_nodes(growths, picture))
    _fill_up(waiting, first, carried.placed, picture=picture)
    return carried


def _add_nodes(growths: Sequence[GroupScaleUp], picture: ApplyContext) -> dict[str, list[Pod]]:
    """Add the nodes of all growths, and return their names without pods."""
    placed: dict[str, list[Pod]] = {}
    for growth in growths:
        for name in _names(growth):
            picture.starts[growth.name].add(name)
            placed[name] = []
    return placed


def _place_as_estimated(
    growths: Sequence[GroupScaleUp], option: ExpansionOption, picture: ApplyContext
) -> dict[str, list[Pod]]:
    """Add one node after the other, each with the pods that the estimate put on one."""
    planned = [list(node.pods) for node in option.estimate.nodes]
    placed: dict[str, list[Pod]] = {}
    for growth in growths:
        is_own = growth.name == option.group.name
        for name in _names(growth):
            row = picture.starts[growth.name].add(name)
            pods = planned.pop(0) if planned else []
            placed[name] = _place_on_row(pods, row, picture, is_own=is_own)
    return placed


def _without(pods: Iterable[Pod], carried: AppliedScaleUp) -> list[Pod]:
    done = carried.pods
    return [pod for pod in pods if pod.uid not in done]


def _names(growth: GroupScaleUp) -> tuple[str, ...]:
    """Return what the new nodes are called, counting on from those that the group has."""
    numbers = range(growth.size_before + 1, growth.size_after + 1)
    return tuple(f"{growth.name}-new-{number}" for number in numbers)


def _place_on_existing(
    nodes: Sequence[NewNode], picture: ApplyContext
) -> tuple[tuple[Pod, str], ...]:
    """Put pods on nodes that were there before, as far as these take them now."""
    rows = picture.overlay.ledger.rows
    return tuple(
        (pod, node.name)
        for node in nodes
        for pod in _place_on_row(node.pods, rows[node.name], picture, is_own=False)
    )


def _place_on_row(
    pods: Iterable[Pod], row: int, picture: ApplyContext, *, is_own: bool
) -> list[Pod]:
    """Put the pods on the row, as far as it takes them, and return those that it took.

    A row of the group that was estimated takes them all.
    """
    tables = picture.tables
    taken = []
    for pod in pods:
        pod_class = picture.classifier.classify(pod)
        # The estimate has asked all rules of its group; which devices it was is needed again.
        placement = (tables.allocate if is_own else tables.place)(pod_class, row)
        if not isinstance(placement, Placement):
            # A quota may let cards be picked that another order of the same pods would not.
            is_certain = is_own and not pod_class.quota
            assert not is_certain, (pod.key, tables.ledger.names[row], placement)
            continue
        picture.overlay.hold(holding_of(pod.uid, pod_class, placement))
        taken.append(pod)
    return taken


def _fill_up(
    pods: Sequence[Pod], first_row: int, placed: dict[str, list[Pod]], *, picture: ApplyContext
) -> None:
    """Place what fits on the rows that were added."""
    if not pods:
        return
    filled = fill_nodes(
        pods, picture.tables, picture.overlay, picture.classifier, first_row=first_row
    )
    for pod, name in filled.placed:
        placed[name].append(pod)
