"""Namespace quota limits and usage."""

import pytest

from springtide.model.ledger import Holding, Ledger
from springtide.model.quotas import QuotaTracker
from tests.support.builders.records import node

LIMITS = {"a": {"memory": 10, "cores": 5}}


def new_ledger() -> Ledger:
    ledger = Ledger()
    ledger.quotas = QuotaTracker(LIMITS)
    ledger.add_node(node("n"))
    return ledger


def holding(uid: str, *charges: tuple[str, int]) -> Holding:
    return Holding(uid=uid, row=0, namespace="a", charges=charges)


def test_remaining_quota_tracks_holdings() -> None:
    ledger = new_ledger()

    ledger.hold(holding("one", ("memory", 4), ("cores", 6)))
    ledger.hold_all([holding("two", ("memory", 1))])
    both = ledger.quotas.remaining("a")
    ledger.release("one")

    assert both == {"memory": 5, "cores": -1}
    assert ledger.quotas.remaining("a") == {"memory": 9, "cores": 5}
    ledger.check()


def test_namespace_without_quota_has_no_limits_or_usage() -> None:
    quotas = QuotaTracker(LIMITS)

    assert (dict(quotas.limits_of("b")), quotas.remaining("b"), quotas.used("b", "memory")) == (
        {},
        {},
        0,
    )


def test_pods_on_unknown_nodes_count_and_are_never_released() -> None:
    ledger = new_ledger()
    ledger.quotas.add_on_unknown_node("a", (("memory", 3),))

    ledger.hold(holding("one", ("memory", 2)))
    ledger.release("one")

    assert ledger.quotas.counts() == {"a": {"memory": 3}}
    ledger.check()


def test_check_detects_drifted_usage() -> None:
    ledger = new_ledger()
    ledger.hold(holding("one", ("memory", 2)))

    ledger.quotas.count("a", (("memory", 1),))

    with pytest.raises(AssertionError, match="quota usage has drifted"):
        ledger.check()


def test_usage_on_an_unknown_node_is_removed_only_once() -> None:
    quotas = QuotaTracker(LIMITS)
    for _ in range(2):
        quotas.add_on_unknown_node("a", (("memory", 4),))

    quotas.remove_on_unknown_node("a", (("memory", 4),))

    assert quotas.counts() == quotas.copy_without_holdings().counts() == {"a": {"memory": 4}}
    quotas.remove_on_unknown_node("a", (("memory", 4),))
    assert quotas.counts() == {}
    with pytest.raises(AssertionError, match="never added"):
        quotas.remove_on_unknown_node("a", (("memory", 4),))
