"""Explanations of unsatisfied device requests."""

import pytest

from springtide.base.taints import Taint
from springtide.engine.scheduler.dra.allocator import ClaimAllocator
from springtide.engine.scheduler.dra.evaluator import NOT_ALL_TOGETHER
from springtide.model.claim_usage import ClaimUsage
from springtide.model.node import Node
from springtide.model.pod import PodSpec
from springtide.model.resource_claims import ClaimContent, ClaimDeviceRequest
from springtide.model.resource_slices import ResourceSlice
from tests.support.builders.dra import (
    AttributeSelectors,
    claim,
    claim_allocation,
    content,
    dra_device,
    objects,
    request,
    resource_slice,
)

TWO_DEVICES = resource_slice(dra_device("d", {"model": "a"}), dra_device("e", {"model": "b"}))


def shortfall_of(spec: ClaimContent, *slices: ResourceSlice, used: str = "") -> str:
    """Return what the node `a` lacks; one of its devices may be in use."""
    used_claims = [claim("used", allocation=claim_allocation(used, pool="a"))] if used else []
    allocator = ClaimAllocator(objects(*slices, *used_claims), AttributeSelectors())
    prepared = allocator.prepare(spec, label="default/mine")
    evaluator = allocator.evaluator((prepared,), (spec,), extended=frozenset(), spec=PodSpec())
    offer = allocator.pool_index.for_node(Node(name="a"), "a")
    return evaluator.shortfall(offer, allocator.usage(ClaimUsage()))


@pytest.mark.parametrize(
    ("device_request", "slices", "used", "expected"),
    [
        (request(), (), "", "1 device requested, none of class gpu"),
        (request(count=3), (TWO_DEVICES,), "", "3 devices requested, 2 of 2 of class gpu"),
        (
            request(selector="model=c"),
            (TWO_DEVICES,),
            "",
            "1 device requested, 0 of 2 matching its selectors",
        ),
        (
            request(selector="size=c"),
            (TWO_DEVICES,),
            "",
            "1 device requested, 0 of 2 matching its selectors",
        ),
        (request(selector="model=a"), (TWO_DEVICES,), "d", "1 device requested, 0 of 1 free"),
        (
            request(),
            (resource_slice(dra_device("d", taints=[Taint(key="k", effect="NoSchedule")])),),
            "",
            "1 device requested, 0 of 1 without taints",
        ),
    ],
)
def test_shortfall_counts_requested_and_available_devices(
    device_request: ClaimDeviceRequest, slices: tuple[ResourceSlice, ...], used: str, expected: str
) -> None:
    message = shortfall_of(content(device_request), *slices, used=used)

    assert message == f"claim default/mine, request r: {expected}"


def test_shortfall_reports_requests_that_fail_only_together() -> None:
    both = content(request("one", selector="model=a"), request("two", selector="model=a"))

    assert shortfall_of(both, TWO_DEVICES) == NOT_ALL_TOGETHER


def test_shortfall_skips_a_request_that_can_be_met() -> None:
    lacking = content(request("one"), request("two", count=9))

    assert shortfall_of(lacking, TWO_DEVICES).startswith(
        "claim default/mine, request two: 9 devices requested"
    )
