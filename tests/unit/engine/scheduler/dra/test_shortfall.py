"""Explanations of unsatisfied device requests."""

import pytest

from springtide.base.taints import Taint
from springtide.engine.scheduler.dra.allocator import ClaimAllocator
from springtide.engine.scheduler.dra.evaluator import ENOUGH_DEVICES, NOT_ALL_TOGETHER
from springtide.model.claim_usage import ClaimUsage
from springtide.model.node import Node
from springtide.model.resource_claims import ClaimContent, ClaimDeviceRequest
from springtide.model.resource_slices import ResourceSlice
from tests.support.builders.dra import (
    AttributeSelectors,
    claim_allocation,
    content,
    dra_device,
    objects,
    request,
    resource_slice,
    same,
)

TWO_DEVICES = resource_slice(dra_device("d", {"model": "a"}), dra_device("e", {"model": "b"}))


def shortfall_of(spec: ClaimContent, *slices: ResourceSlice, used: str = "") -> str:
    """Return what the node `a` lacks; one of its devices may be in use."""
    allocator = ClaimAllocator(objects(*slices), AttributeSelectors())
    usage = ClaimUsage([claim_allocation(used, pool="a")] if used else [])
    pools = allocator.pool_index.for_node(Node(name="a"), "a")
    evaluator = allocator.named_evaluator([spec], ["default/mine"])
    return evaluator.describe_shortfall(pools, usage.for_pool)


@pytest.mark.parametrize(
    ("device_request", "slices", "used", "expected"),
    [
        (request(), (), "", "1 device requested, none of class gpu"),
        (request(count=3), (TWO_DEVICES,), "d", "3 devices requested, 2 of class gpu"),
        (
            request(selector="model=c"),
            (TWO_DEVICES,),
            "",
            "1 device requested, 0 of 2 matching its selectors: it selects `model=c`",
        ),
        (
            request(selector="size=c"),
            (TWO_DEVICES,),
            "",
            "1 device requested, 0 of 2 matching its selectors: it selects `size=c`",
        ),
        (request(selector="model=a"), (TWO_DEVICES,), "d", "1 device requested, 0 of 1 free"),
        (
            request(),
            (resource_slice(dra_device("d", taints=[Taint(key="k", effect="NoSchedule")])),),
            "",
            "1 device requested, 0 of 1 without taints: d has the taint k:NoSchedule",
        ),
        (
            request(capacity={"memory": "40Gi"}),
            (resource_slice(dra_device("d", capacity={"memory": "24Gi"})),),
            "",
            "1 device requested, 0 of 1 with enough capacity: it requests memory 40Gi, and d has 24Gi",
        ),
    ],
)
def test_shortfall_counts_requested_and_available_devices(
    device_request: ClaimDeviceRequest, slices: tuple[ResourceSlice, ...], used: str, expected: str
) -> None:
    message = shortfall_of(content(device_request), *slices, used=used)

    assert message == f"request r of claim default/mine: {expected}"


def test_equal_requests_add_up() -> None:
    message = shortfall_of(content(request("one"), request("two")), TWO_DEVICES, used="d")

    assert message.endswith("request two of claim default/mine: 2 devices requested, 1 of 2 free")


def test_equal_requests_for_a_shared_device_do_not_add_up() -> None:
    shared = resource_slice(dra_device("d", capacity={"memory": "3"}, is_shared=True))
    share = {"memory": "2"}
    both = content(request("one", capacity=share), request("two", capacity=share))

    assert shortfall_of(both, shared) == NOT_ALL_TOGETHER


def test_shortfall_reports_requests_that_fail_only_together() -> None:
    both = content(request("one", selector="model=a"), request("two", count=2))

    assert shortfall_of(both, TWO_DEVICES) == NOT_ALL_TOGETHER


@pytest.mark.parametrize("used", ["", "d"])
def test_shortfall_names_the_constraint_that_decides_even_on_a_busy_node(used: str) -> None:
    devices = resource_slice(*(dra_device(name, {"model": "a", "root": name}) for name in "de"))
    pair = content(request(count=2), constraints=[same("model"), same("root")])

    message = shortfall_of(pair, devices, used=used)

    assert message == f"{ENOUGH_DEVICES} matchAttribute: gpu.example.com/root"


def test_shortfall_skips_a_request_that_can_be_met() -> None:
    lacking = content(request("one"), request("two", count=9))

    assert shortfall_of(lacking, TWO_DEVICES).startswith(
        "request two of claim default/mine: 9 devices requested"
    )
