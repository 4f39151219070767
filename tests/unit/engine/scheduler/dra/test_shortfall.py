"""Explanations of unsatisfied device requests."""

import pytest

from springtide.base.taints import Taint
from springtide.engine.scheduler.dra.allocator import ClaimAllocator
from springtide.engine.scheduler.dra.evaluator import TOGETHER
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

TWO = resource_slice(dra_device("d", {"model": "a"}), dra_device("e", {"model": "b"}))


def lacks(asked: ClaimContent, *slices: ResourceSlice, used: str = "") -> str:
    """Return what the node `a` lacks; one of its devices may be in use."""
    taken = [claim("used", allocation=claim_allocation(used, pool="a"))] if used else []
    allocator = ClaimAllocator(objects(*slices, *taken), AttributeSelectors())
    wanted = allocator.wanted(asked, text="default/mine")
    judge = allocator.judge((wanted,), (asked,), extended=frozenset(), spec=PodSpec())
    offer = allocator.supply.offer(Node(name="a"), "a")
    return judge.shortfall(offer, allocator.usage(ClaimUsage()))


@pytest.mark.parametrize(
    ("asked", "slices", "used", "told"),
    [
        (request(), (), "", "1 device requested, none of class gpu"),
        (request(count=3), (TWO,), "", "3 devices requested, 2 of 2 of class gpu"),
        (
            request(selector="model=c"),
            (TWO,),
            "",
            "1 device requested, 0 of 2 matching its selectors",
        ),
        (
            request(selector="size=c"),
            (TWO,),
            "",
            "1 device requested, 0 of 2 matching its selectors",
        ),
        (request(selector="model=a"), (TWO,), "d", "1 device requested, 0 of 1 free"),
        (
            request(),
            (resource_slice(dra_device("d", taints=[Taint(key="k", effect="NoSchedule")])),),
            "",
            "1 device requested, 0 of 1 without taints",
        ),
    ],
)
def test_what_is_lacking_is_counted(
    asked: ClaimDeviceRequest, slices: tuple[ResourceSlice, ...], used: str, told: str
) -> None:
    found = lacks(content(asked), *slices, used=used)

    assert found == f"claim default/mine, request r: {told}"


def test_requests_that_only_fail_together_say_so() -> None:
    both = content(request("one", selector="model=a"), request("two", selector="model=a"))

    assert lacks(both, TWO) == TOGETHER


def test_an_alternative_that_could_be_met_is_not_what_is_lacking() -> None:
    lacking = content(request("one"), request("two", count=9))

    assert lacks(lacking, TWO).startswith("claim default/mine, request two: 9 devices requested")
