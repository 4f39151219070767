"""The replica calculation for one metric."""

from decimal import Decimal

import pytest

from springtide.replicas.engine.suggestions import suggest, suggest_truncated

EXACT = {
    "far below the threshold": ("1", 500, 1),
    "at the threshold": ("500", 500, 1),
    "just above the threshold": ("501", 500, 2),
    "twice the threshold": ("1000", 500, 2),
    "just above twice the threshold": ("1001", 500, 3),
    "exact multiple": ("4800", 600, 8),
    "between two multiples": ("4800", 500, 10),
    "threshold beyond int32": ("2576980378", 2576980377, 2),
    "zero": ("0", 500, 1),
    "zero with a threshold of one": ("0", 1, 1),
    "a fraction above the threshold": ("100.7", 100, 2),
    "result beyond int32": ("1e+21", 500, 2**31 - 1),
    "tiny value": ("1e-07", 500, 1),
}

TRUNCATED = {
    "just above the threshold": ("501", 500, 2),
    "zero": ("0", 500, 1),
    "zero with a threshold of one": ("0", 1, 0),
    "negative": ("-3", 500, 1),
    "a fraction above the threshold": ("100.7", 100, 1),
}


@pytest.mark.parametrize(("total", "per_replica", "replicas"), EXACT.values(), ids=EXACT)
def test_suggestion_is_the_total_per_replica_rounded_up(
    total: str, per_replica: int, replicas: int
) -> None:
    assert suggest(Decimal(total), per_replica) == replicas


@pytest.mark.parametrize(("total", "per_replica", "replicas"), TRUNCATED.values(), ids=TRUNCATED)
def test_legacy_suggestion_truncates_the_total(total: str, per_replica: int, replicas: int) -> None:
    assert suggest_truncated(Decimal(total), per_replica) == replicas
