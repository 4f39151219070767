"""Claim evaluation, cached across nodes with identical devices."""

from collections.abc import Sequence

import pytest

from springtide.engine.scheduler.dra import evaluator
from springtide.engine.scheduler.dra.allocator import ClaimAllocator
from springtide.engine.scheduler.dra.evaluator import (
    CANNOT_ALLOCATE,
    INVALID_POOLS,
    ClaimsEvaluator,
    ClaimsResult,
)
from springtide.engine.scheduler.dra.search import TIMED_OUT
from springtide.model.claim_usage import ClaimUsage
from springtide.model.node import Node
from springtide.model.resource_claims import ClaimContent
from springtide.model.resource_slices import DeviceProperties, NodeScope, ResourceSlice
from tests.support.builders.dra import (
    AttributeSelectors,
    claim_allocation,
    content,
    dra_device,
    first_of,
    objects,
    request,
    resource_slice,
    same,
)

MODEL = content(request(selector="model=a"))


class Harness:
    """A cluster for evaluating one claim."""

    def __init__(self, spec: ClaimContent, *slices: ResourceSlice) -> None:
        self.selectors = AttributeSelectors()
        self.allocator = ClaimAllocator(objects(*slices), self.selectors)
        self.placed = ClaimUsage([claim_allocation("d", pool="used")])
        self.spec = spec

    @property
    def evaluator(self) -> ClaimsEvaluator:
        return self.allocator.evaluator((self.spec,))

    def results(self, *names: str) -> list[ClaimsResult]:
        usage = self.placed.for_pool
        offers = [self.allocator.pool_index.for_node(Node(name=name), name) for name in names]
        return [self.evaluator.evaluate(offer, usage) for offer in offers]

    def reasons(self, *names: str) -> Sequence[str]:
        return [result.reason for result in self.results(*names)]


def slice_per_node(*names: str) -> list[ResourceSlice]:
    return [resource_slice(dra_device("d", {"model": "a"}), node=name) for name in names]


def test_nodes_with_equal_devices_are_searched_once() -> None:
    harness = Harness(MODEL, *slice_per_node("a", "b", "c"))

    reasons = harness.reasons("a", "b", "c")

    assert reasons == ["", "", ""]
    assert harness.selectors.call_count == 1


class ReadsModel(AttributeSelectors):
    """Selectors whose expressions are written as Kubernetes writes them."""

    def matches(self, expression: str, device: DeviceProperties) -> bool:
        """Return whether the model is the one that the expression ends with."""
        return super().matches(f"model={expression[-2]}", device)


def test_nodes_differing_only_in_unread_attributes_are_searched_once() -> None:
    expression = 'device.attributes["gpu.example.com"].model == "a"'
    slices = [
        resource_slice(dra_device("d", {"model": "a", "uuid": name}), node=name)
        for name in ("a", "b", "c")
    ]
    harness = Harness(content(request(selector=expression)), *slices)
    harness.selectors = ReadsModel()
    harness.allocator = ClaimAllocator(objects(*slices), harness.selectors)

    reasons = harness.reasons("a", "b", "c")

    assert reasons == ["", "", ""]
    assert harness.selectors.call_count == 1


def test_nodes_with_the_same_devices_in_use_get_the_same_result() -> None:
    harness = Harness(MODEL, *slice_per_node("a", "b", "used"))
    harness.placed.add(claim_allocation("d", pool="a"))

    assert harness.reasons("a", "b", "used", "none") == [
        CANNOT_ALLOCATE,
        "",
        CANNOT_ALLOCATE,
        CANNOT_ALLOCATE,
    ]


def test_released_device_is_free_again() -> None:
    harness = Harness(MODEL, *slice_per_node("a"))
    harness.placed.add(claim_allocation("d", pool="a"))

    harness.placed.add(claim_allocation("d", pool="a"), sign=-1)

    assert harness.reasons("a") == [""]


def test_device_shared_by_several_nodes_is_allocated_once() -> None:
    everywhere = resource_slice(
        dra_device("d", {"model": "a"}), pool="net", scope=NodeScope(is_everywhere=True)
    )
    harness = Harness(MODEL, everywhere)

    before = harness.reasons("a", "b")
    harness.placed.add(claim_allocation("d", pool="net"))

    assert before == ["", ""]
    assert harness.reasons("a", "b") == [CANNOT_ALLOCATE, CANNOT_ALLOCATE]


def test_invalid_pool_is_reported_when_no_other_pool_fits() -> None:
    harness = Harness(MODEL, resource_slice(dra_device("d"), dra_device("d")))

    assert harness.reasons("a") == [INVALID_POOLS]


def test_selector_error_names_the_device_of_its_node() -> None:
    slices = [resource_slice(dra_device("d"), node=name) for name in ("a", "b")]

    results = Harness(MODEL, *slices).results("a", "b")

    assert [result.is_error for result in results] == [True, True]
    assert "/a/d: no such key" in results[0].reason
    assert "/b/d: no such key" in results[1].reason


def test_earlier_alternatives_score_higher() -> None:
    spec = content(first_of(request("s0", 2), request("s1", 1)))
    two = resource_slice(dra_device("d"), dra_device("e"), node="two")

    results = Harness(spec, two, *slice_per_node("one")).results("two", "one")

    assert [result.score for result in results] == [8, 7]


def test_equal_claims_share_one_evaluator() -> None:
    harness = Harness(MODEL)

    assert harness.evaluator is harness.evaluator


def test_failing_searches_share_one_limit_until_a_node_fits(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def node(name: str, size: int) -> ResourceSlice:
        devices = [dra_device(f"d{index}", {"card": name}) for index in range(size)]
        return resource_slice(*devices, node=name)

    # On nine devices, it takes about 1,100 steps to find that ten do not fit.
    monkeypatch.setattr(evaluator, "STEPS_MAX", 2000)
    claim = content(request("a", 5), request("b", 5), constraints=[same("card")])
    harness = Harness(claim, *(node(name, 9) for name in "abce"), node("d", 10))

    assert harness.reasons(*"abcde") == [CANNOT_ALLOCATE, TIMED_OUT, TIMED_OUT, "", CANNOT_ALLOCATE]
