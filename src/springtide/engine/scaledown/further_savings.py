"""What a consolidation leaves: nodes that could be cheaper, and nodes that one rule keeps.

The pods of these nodes are packed once. Unlike a removal, that is no proof for every order.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final, Protocol

import msgspec
from msgspec.structs import replace

from springtide.engine.scaledown.cheaper_nodes import CheaperNodes
from springtide.engine.scaledown.consolidation import (
    Consolidation,
    ExtraCheck,
    atomic_unit,
    is_busy,
    remove_all,
)
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaledown.results import REMEDIES, Rule, Unremovable, UnremovableReason
from springtide.engine.scaleup.plan_types import SizedGroup

_NEEDED: Final = frozenset({UnremovableReason.NO_PLACE, UnremovableReason.NOT_TRIED})


class LiftableCheck(Protocol):
    """An `ExtraCheck` that can leave out one rule."""

    def __call__(self, name: str, lifted: Rule | None = None) -> Unremovable | None: ...


class Savings(msgspec.Struct, frozen=True):
    """The nodes that can be `removed`, and by node, the group of a `cheaper` one."""

    removed: Sequence[str] = ()
    cheaper: Mapping[str, str] = {}


class FurtherSavings(msgspec.Struct, frozen=True, kw_only=True):
    """The `cheaper` nodes that the rules allow, and what lifting one rule alone would add."""

    cheaper: Mapping[str, str] = {}
    by_rule: Mapping[Rule, Savings] = {}
    is_cut_short: bool = False


def further_savings(
    result: Consolidation, groups: Sequence[SizedGroup], now_s: float, hold_of: LiftableCheck
) -> FurtherSavings:
    """Look beyond a result that adds no node. The ledger is left unchanged."""
    simulator, offers = result.simulator, CheaperNodes(groups)
    assert simulator is not None
    cluster, overlay = simulator.cluster, simulator.overlay
    names = sorted(
        (name for name in result.unremovable if name in cluster.group_of),
        key=lambda name: (-cluster.price_of(name), name),
    )
    kept_by = defaultdict(list)
    for name in names:
        rule = result.unremovable[name].rule
        if rule in REMEDIES and not atomic_unit(cluster, name):
            kept_by[rule].append(name)
    by_rule = {}
    with overlay.trial():
        simulator = simulator.resumed()
        needed = [name for name in names if result.unremovable[name].reason in _NEEDED]
        cheaper = offers.find(simulator, needed, hold_of)
        for rule, kept in kept_by.items():
            with overlay.trial():
                lifted = simulator.fork(replace(cluster, lifted=cluster.lifted | {rule}))
                lifted.explains = False
                checker = EligibilityChecker(lifted.cluster, lifted.options, now_s)
                eligible = [
                    name for name in kept if name not in cheaper and not checker.check(name)
                ]
                savings = _savings(lifted, eligible, result, offers, partial(hold_of, lifted=rule))
            if savings.removed or savings.cheaper:
                by_rule[rule] = savings
    return FurtherSavings(cheaper=cheaper, by_rule=by_rule, is_cut_short=offers.is_cut_short)


def _savings(
    simulator: RemovalSimulator,
    names: Sequence[str],
    result: Consolidation,
    offers: CheaperNodes,
    extra_check: ExtraCheck,
) -> Savings:
    busy = {name for name in names if is_busy(result.utilization[name])}
    kept = {}
    for name, obstacle in remove_all(names, simulator, extra_check, result.removed, busy=busy):
        kept[name] = obstacle
        if obstacle.reason is UnremovableReason.NOT_TRIED:
            names = names[: names.index(name)]
            break
    needed = [name for name, obstacle in kept.items() if obstacle.reason in _NEEDED]
    removed = [name for name in names if name not in kept]
    return Savings(removed, offers.find(simulator, needed, extra_check))
