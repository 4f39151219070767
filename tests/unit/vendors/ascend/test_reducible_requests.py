"""Reducible Ascend requests."""

from springtide.vendors.ascend import FAMILY
from tests.support.builders.records import pod


def reducible(**amounts: int) -> dict[str, int]:
    """Return a pod's reducible amounts by resource."""
    others = {f"huawei.com/{name.replace('_', '-')}": amount for name, amount in amounts.items()}
    return {item.resource: item.requested for item in FAMILY.reducible_requests(pod(others=others))}


def test_memory_and_chip_count_are_reducible() -> None:
    amounts = reducible(Ascend910B3=1, Ascend910B3_memory=16384)

    assert amounts == {"huawei.com/Ascend910B3-memory": 16384, "huawei.com/Ascend910B3": 1}


def test_bare_chip_count_requests_all_chip_memory() -> None:
    amounts = reducible(Ascend910B3=2)

    assert amounts == {"huawei.com/Ascend910B3-memory": 65536, "huawei.com/Ascend910B3": 2}


def test_pod_without_chips_has_no_reducible_requests() -> None:
    assert reducible() == {}
