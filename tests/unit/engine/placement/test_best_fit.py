"""Selection of the best feasible node."""

import numpy as np

from springtide.engine.placement.best_fit import best_among, best_fit
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.model.device import DeviceShare, Inventory, MigPlacement
from springtide.model.ledger import Holding, Ledger
from tests.support.builders.records import cards, mig_card, node, pod
from tests.support.harness.estimator import FAMILIES, tables_of


def ledger_of(count: int) -> Ledger:
    ledger = Ledger()
    for number in range(count):
        ledger.add_node(node(f"n{number}"), {"NVIDIA": Inventory("NVIDIA", cards(2))})
    return ledger


def use(ledger: Ledger, row: int, memory_mib: int) -> None:
    share = DeviceShare(position=0, memory_mib=memory_mib)
    ledger.hold(Holding(uid=f"used-{row}", row=row, shares=(("NVIDIA", (share,)),)))


def row_of(placement: Placement | None) -> int | None:
    return None if placement is None else placement.row


def test_fullest_node_wins_and_ties_go_to_the_first() -> None:
    ledger = ledger_of(4)
    classify = PodClassifier(FAMILIES).classify
    tables = tables_of(ledger)
    pod_class = classify(pod(gpu=1, gpumem=1000))

    assert row_of(best_fit(pod_class, tables)) == 0
    use(ledger, 2, 4000)
    assert row_of(best_fit(pod_class, tables)) == 2
    use(ledger, 1, 4000)
    assert row_of(best_fit(pod_class, tables)) == 1


def test_no_node_gets_a_pod_that_fits_nowhere() -> None:
    pod_class = PodClassifier(FAMILIES).classify(pod(gpu=3, gpumem=1000))

    assert best_fit(pod_class, tables_of(ledger_of(3))) is None
    assert best_fit(pod_class, tables_of(Ledger())) is None


def test_node_that_fails_exact_placement_is_skipped() -> None:
    ledger = Ledger()
    for number in range(2):
        ledger.add_node(node(f"n{number}"), {"NVIDIA": Inventory("NVIDIA", (mig_card(),))})
    occupied = tuple(MigPlacement(start=start, size=2) for start in (0, 2, 4))
    share = DeviceShare(position=0, slots=1, memory_mib=1000, occupied=occupied)
    ledger.hold(Holding(uid="instances", row=0, shares=(("NVIDIA", (share,)),)))
    pod_class = PodClassifier(FAMILIES).classify(pod(gpu=1, gpumem=10_000))
    tables = tables_of(ledger)

    placement = best_fit(pod_class, tables)

    assert placement is not None
    assert placement.row == 1
    ledger.hold(holding_of("pod", pod_class, placement))
    assert row_of(best_fit(pod_class, tables)) == 1


def test_best_among_picks_the_best_row_and_breaks_ties_by_order() -> None:
    ledger = ledger_of(5)
    tables = tables_of(ledger)
    pod_class = PodClassifier(FAMILIES).classify(pod(gpu=1, gpumem=1000))
    order = np.array([4, 3, 2, 1, 0])
    use(ledger, 4, 4000)

    equal = best_among(pod_class, tables, np.array([0, 1, 2]), order=order)
    best = best_among(pod_class, tables, np.array([0, 4, 1]), order=order)
    none = best_among(pod_class, tables, np.zeros(0, np.intp), order=order)

    assert (row_of(equal), row_of(best), none) == (2, 4, None)


def test_best_among_falls_back_if_exact_placement_rejects_a_row() -> None:
    ledger = Ledger()
    for name in ("a", "b"):
        ledger.add_node(node(name), {"NVIDIA": Inventory("NVIDIA", (mig_card(),))})
    occupied = tuple(MigPlacement(start, 1) for start in (0, 2, 4, 6))
    share = DeviceShare(position=0, memory_mib=4000, occupied=occupied)
    ledger.hold(Holding(uid="x", row=0, shares=(("NVIDIA", (share,)),)))
    pod_class = PodClassifier(FAMILIES).classify(pod(gpu=1, gpumem=20000))

    placement = best_among(pod_class, tables_of(ledger), np.array([0, 1]), order=np.array([0, 1]))

    assert row_of(placement) == 1
