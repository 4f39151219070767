"""The search for devices on one node."""

from collections.abc import Sequence

import pytest

from springtide.base.taints import Taint, Toleration
from springtide.engine.scheduler.dra.errors import ClaimAllocationError, NodeFailureError
from springtide.engine.scheduler.dra.pools import pool_view, pools_of
from springtide.engine.scheduler.dra.requests import PreparedClaim
from springtide.engine.scheduler.dra.search import DEVICES_MAX, DeviceSearch
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.claim_usage import ClaimUsage
from springtide.model.node import Node
from springtide.model.resource_claims import ALL, ClaimAllocation, ClaimDeviceRequest
from springtide.model.resource_slices import ResourceSlice, SliceDevice
from tests.support.builders.dra import (
    AttributeSelectors,
    claim_allocation,
    distinct,
    dra_device,
    first_of,
    prepared_claim,
    request,
    resource_slice,
    same,
    share,
)

Names = list[list[str]]


def search(
    claims: Sequence[PreparedClaim], *slices: ResourceSlice, used: Sequence[ClaimAllocation] = ()
) -> DeviceSearch:
    all_views = (pool_view(pool, Node(name="a")) for pool in pools_of(slices))
    views = [view for view in all_views if view is not None]
    return DeviceSearch(
        claims, views, ClaimUsage(used).for_pool, SelectorCache(AttributeSelectors())
    )


def allocate(
    claims: Sequence[PreparedClaim] | PreparedClaim,
    *slices: ResourceSlice,
    used: Sequence[ClaimAllocation] = (),
) -> Names | None:
    """Return the devices of each claim, by their names."""
    claim_list = [claims] if isinstance(claims, PreparedClaim) else claims
    result = search(claim_list, *slices, used=used).find()
    if result is None:
        return None
    return [[choice.candidate.device.name for choice in claim] for claim in result]


def numbered(*values: int) -> list[SliceDevice]:
    """Return devices, each with an attribute of one of these values."""
    return [dra_device(f"d{index}", {"numa": value}) for index, value in enumerate(values)]


def test_the_first_free_devices_are_taken() -> None:
    devices = resource_slice(*numbered(0, 0, 0, 0))

    assert allocate(
        prepared_claim(request(count=2)), devices, used=[claim_allocation("d0", "d2")]
    ) == [["d1", "d3"]]
    assert (
        allocate(prepared_claim(request(count=3)), devices, used=[claim_allocation("d0", "d2")])
        is None
    )


def test_claims_do_not_get_the_same_device() -> None:
    claims = [prepared_claim(request()), prepared_claim(request())]

    assert allocate(claims, resource_slice(*numbered(0, 0))) == [["d0"], ["d1"]]
    assert allocate(claims, resource_slice(*numbered(0))) is None


def test_search_backtracks_from_a_dead_end() -> None:
    claim = prepared_claim(request("any"), request("late", selector="numa=0"))

    assert allocate(claim, resource_slice(*numbered(0, 1))) == [["d1", "d0"]]


def test_devices_meet_the_constraints_of_their_claim() -> None:
    devices = resource_slice(*numbered(0, 1, 1, 0))

    matching = prepared_claim(request(count=2), constraints=[same("numa")])
    differing = prepared_claim(request(count=2), constraints=[distinct("numa")])

    assert allocate(matching, devices, used=[claim_allocation("d3")]) == [["d1", "d2"]]
    assert allocate(differing, devices) == [["d0", "d1"]]


def test_the_first_alternative_that_works_is_taken() -> None:
    claim = prepared_claim(first_of(request("s0", 3), request("s1", 2), request("s2", 1)))
    devices = resource_slice(*numbered(0, 0))

    result = search([claim], devices).find()

    assert result is not None
    assert [(choice.alternative.name, choice.alternative.score) for choice in result[0]] == [
        ("r/s1", 7)
    ] * 2


def test_all_devices_must_be_free() -> None:
    claim = prepared_claim(request(mode=ALL, selector="numa=0"))
    devices = resource_slice(*numbered(0, 1, 0))

    assert allocate(claim, devices) == [["d0", "d2"]]
    assert allocate(claim, devices, used=[claim_allocation("d2")]) is None
    assert allocate(claim, resource_slice(*numbered(1))) is None


def test_all_mode_fails_when_devices_violate_a_constraint() -> None:
    claim = prepared_claim(request(mode=ALL), constraints=[same("numa")])

    with pytest.raises(ClaimAllocationError, match=r"request r: cannot add device .*/a/d1 because"):
        allocate(claim, resource_slice(*numbered(0, 1)))


@pytest.mark.parametrize(
    ("slices", "state"),
    [
        ([resource_slice(*numbered(0), count=2)], "currently being updated"),
        ([resource_slice(dra_device("x"), dra_device("x"))], "currently invalid"),
    ],
)
def test_all_mode_fails_on_an_incomplete_or_invalid_pool(
    slices: list[ResourceSlice], state: str
) -> None:
    with pytest.raises(ClaimAllocationError, match=f"resource pool .*/a is {state}"):
        allocate(prepared_claim(request(mode=ALL)), *slices)


def test_incomplete_and_invalid_pools_are_skipped() -> None:
    incomplete = resource_slice(dra_device("x"), pool="x", count=2)
    invalid = resource_slice(dra_device("y"), dra_device("y"), pool="y")
    device_search = search([prepared_claim(request())], incomplete, invalid)

    result = device_search.find()

    assert result is None
    assert device_search.has_met_invalid_pool
    assert allocate(
        prepared_claim(request()), incomplete, invalid, resource_slice(dra_device("z"), pool="z")
    ) == [["z"]]


def test_admin_access_takes_devices_in_use_and_keeps_them_from_the_claim() -> None:
    devices = resource_slice(*numbered(0, 0))
    claim = prepared_claim(request("watch", admin=True), request("use"))

    assert allocate(claim, devices, used=[claim_allocation("d0", admin=True)]) == [["d0", "d1"]]
    assert allocate(claim, devices, used=[claim_allocation("d1")]) == [["d1", "d0"]]
    assert allocate(claim, resource_slice(*numbered(0))) is None
    assert allocate(
        prepared_claim(request(admin=True)), devices, used=[claim_allocation("d0", "d1")]
    ) == [["d0"]]


def test_shared_device_serves_several_requests_within_its_capacity() -> None:
    device = resource_slice(dra_device("d", capacity={"memory": "16Gi"}, is_shared=True))
    first = request("r0", capacity={"memory": "5Gi"})
    second = request("r1", capacity={"memory": "5Gi"})

    assert allocate(prepared_claim(first, second), device) == [["d", "d"]]
    assert allocate(prepared_claim(first, second), device, used=[share("d", memory="7Gi")]) is None


def test_a_request_for_two_devices_does_not_get_one_twice() -> None:
    device = resource_slice(dra_device("d", capacity={"memory": "16Gi"}, is_shared=True))

    assert allocate(prepared_claim(request(count=2, capacity={"memory": "1Gi"})), device) is None


def test_partitions_share_counters() -> None:
    parts = [dra_device(name, consumes={"slices": "4"}) for name in ("p0", "p1")]
    whole = dra_device("whole", consumes={"slices": "7"})
    devices = resource_slice(*parts, whole, shared={"slices": "8"})

    assert allocate(prepared_claim(request(count=2)), devices) == [["p0", "p1"]]
    assert allocate(prepared_claim(request(count=3)), devices) is None
    assert (
        allocate(
            [prepared_claim(request()), prepared_claim(request())],
            devices,
            used=[claim_allocation("p0")],
        )
        is None
    )


@pytest.mark.parametrize(
    ("effect", "is_tolerated", "is_allocated"),
    [("NoSchedule", False, False), ("NoSchedule", True, True), ("None", False, True)],
)
def test_tainted_devices_need_a_toleration(
    effect: str, *, is_tolerated: bool, is_allocated: bool
) -> None:
    devices = resource_slice(dra_device("d", taints=[Taint(key="bad", effect=effect)]))
    tolerations = (Toleration(key="bad", operator="Exists"),) if is_tolerated else ()
    claim = prepared_claim(ClaimDeviceRequest(name="r", class_name="gpu", tolerations=tolerations))

    assert (allocate(claim, devices) is not None) == is_allocated


def test_selectors_are_evaluated_only_on_devices_that_the_search_reaches() -> None:
    lacking = dra_device("lacking")
    claim = prepared_claim(request(selector="numa=0"))

    assert allocate(claim, resource_slice(*numbered(0), lacking)) == [["d0"]]
    with pytest.raises(
        ClaimAllocationError, match=r"selector #0 on device .*/a/lacking: no such key"
    ):
        allocate(claim, resource_slice(*numbered(1), lacking))


def test_selector_error_is_raised_even_when_too_few_devices_remain() -> None:
    claim = prepared_claim(request(count=2, selector="numa=0"))

    with pytest.raises(ClaimAllocationError, match="no such key"):
        allocate(claim, resource_slice(*numbered(0), dra_device("lacking")))


def test_a_claim_gets_no_more_devices_than_allowed() -> None:
    devices = resource_slice(*numbered(*range(DEVICES_MAX + 1)))
    largest = prepared_claim(request(count=DEVICES_MAX))
    halves = prepared_claim(
        first_of(request("s0", DEVICES_MAX), request("s1", 1), name="a"), request("b", 1)
    )

    with pytest.raises(ClaimAllocationError, match="33 exceeds the claim limit of 32"):
        allocate(prepared_claim(request(count=DEVICES_MAX + 1)), devices)

    assert allocate(largest, devices) is not None
    assert allocate(halves, devices) == [["d0", "d1"]]


def test_a_request_that_no_device_can_meet_ends_the_search() -> None:
    devices = resource_slice(*numbered(*[0] * 32))
    hopeless = prepared_claim(request("a", 8), request("b", 1, selector="numa=2"))

    assert allocate(hopeless, devices) is None


@pytest.mark.parametrize(("count", "used", "fits"), [(7, 0, True), (8, 0, False), (7, 1, False)])
def test_more_partitions_than_one_card_has_room_for_are_refused_without_trying_them_all(
    count: int, used: int, *, fits: bool
) -> None:
    cards = []
    for card in "ab":
        parts = [dra_device(f"p{i}", {"card": card}, consumes={"cores": "14"}) for i in range(25)]
        cards.append(resource_slice(*parts, pool=card, shared={"cores": "98"}))
    claim = prepared_claim(request(count=count), constraints=[same("card")])
    taken = [claim_allocation("p24", pool=card) for card in "ab"] * used
    found = search([claim], *cards, used=taken)

    assert (found.find() is not None) == fits
    assert found.steps <= count


@pytest.mark.exhaustive
def test_search_times_out_at_its_limit() -> None:
    devices = resource_slice(*numbered(*[0] * 16, *[1] * 16))
    endless = prepared_claim(request("a", 8), request("b", 9), constraints=[same("numa")])

    with pytest.raises(NodeFailureError, match="timed out"):
        allocate(endless, devices)
    with pytest.raises(NodeFailureError, match="timed out"):
        allocate([prepared_claim(request(count=8))] * 100, devices)
