"""Sequential placement with pod departures."""

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.replay import (
    TimelineEvent,
    arrivals_only,
    measure_usage,
    replay_pods,
    rows_in_use,
)
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from tests.support.builders.records import cards, node, pod, replicas
from tests.support.harness.estimator import FAMILIES, tables_of
from tests.support.harness.headroom import ledger_of


def rows(
    ledger: Ledger, pods: tuple[Pod, ...], order: tuple[TimelineEvent, ...]
) -> list[int | None]:
    """Return the row of every arriving pod, or None if it is rejected."""
    results = replay_pods(pods, order, PodClassifier(FAMILIES), tables_of(ledger))
    return [None if result.placement is None else result.placement.row for result in results]


def test_rejected_pod_does_not_block_the_next_one() -> None:
    ledger = ledger_of([(node(cpu=2), ())])
    pods = (pod("a", cpu=1), pod("b", cpu=4), pod("c", cpu=1))

    placed_rows = rows(ledger, pods, arrivals_only(3))

    assert placed_rows == [0, None, 0]
    ledger.check()
    assert sorted(ledger.holdings) == ["default/a", "default/c"]


def test_departure_frees_capacity_and_rejected_pods_are_not_retried() -> None:
    ledger = ledger_of([(node(cpu=2), ())])
    pods = replicas(3, pod("web", cpu=2))
    order = (
        TimelineEvent(pod=0),
        TimelineEvent(pod=1),
        TimelineEvent(pod=1, is_departure=True),
        TimelineEvent(pod=0, is_departure=True),
        TimelineEvent(pod=2),
    )

    placed_rows = rows(ledger, pods, order)

    assert placed_rows == [0, None, 0]
    assert list(ledger.holdings) == [pods[2].uid]


def test_ledger_reflects_each_result_during_iteration() -> None:
    ledger = ledger_of([(node(), cards(1))])
    pods = replicas(2, pod("gpu", gpu=1, gpumem=10000))
    results = replay_pods(pods, arrivals_only(2), PodClassifier(FAMILIES), tables_of(ledger))

    used_mib = [int(ledger.devices["NVIDIA"].memory_used[0, 0]) for _ in results]

    assert used_mib == [10000, 20000]


def test_usage_counts_devices_that_hold_anything() -> None:
    ledger = ledger_of([(node(), cards(2)), (node(), cards(1)), (node(), ())])
    pods = (pod("gpu", gpu=1, gpumem=10000, gpucores=20),)
    rows(ledger, pods, arrivals_only(1))

    (usage,) = measure_usage(ledger)

    assert (usage.family, usage.devices, usage.in_use) == ("NVIDIA", 3, 1)
    assert (usage.memory_mib, usage.memory_used_mib) == (3 * 24576, 10000)
    assert (usage.cores, usage.cores_used) == (300, 20)


def test_usage_omits_families_without_devices() -> None:
    assert measure_usage(ledger_of([(node(), ())])) == ()


def test_rows_in_use_counts_only_placed_pods() -> None:
    ledger = ledger_of([(node(), ()), (node(), ())], running=[(pod("other"), 1)])
    pods = (pod("a", cpu=1),)
    rows(ledger, pods, arrivals_only(1))

    used_rows = rows_in_use(ledger, ["default/a", "default/gone"])

    assert used_rows == {0}
