"""DRA allocation matches exhaustive search, and filter results match allocation."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.engine.scheduler.dra.allocator import ClaimAllocator
from springtide.engine.scheduler.dra.errors import ClaimAllocationError
from springtide.engine.scheduler.dra.pools import pool_view, pools_of
from springtide.engine.scheduler.dra.requests import prepare_claim
from springtide.engine.scheduler.dra.search import DeviceSearch
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.claim_usage import ClaimUsage
from springtide.model.node import Node
from springtide.model.resource_claims import (
    ClaimContent,
    ClaimDeviceRequest,
    DeviceConstraint,
    FirstAvailableRequest,
)
from springtide.model.resource_slices import SliceDevice
from tests.support.builders import dra
from tests.support.builders.dra import (
    AttributeSelectors,
    content,
    dra_device,
    first_of,
    objects,
    request,
    resource_slice,
)
from tests.support.reference.dra import UnsatisfiableError, first_solution
from tests.support.sampling import examples

SLICES = 4
ERROR = "fault"
Names = list[tuple[int, str, str]]
"""Of each device: its claim's index, its request and its own name."""

DEVICES = st.lists(
    st.tuples(st.sampled_from([0, 1]), st.sampled_from([0, 1, 2]), st.sampled_from([0, 1, 2])),
    min_size=1,
    max_size=5,
)
REQUESTS = st.builds(
    request,
    count=st.integers(1, 3),
    selector=st.sampled_from(["", "", "numa=0", "numa=1"]),
    mode=st.sampled_from(["ExactCount", "ExactCount", "ExactCount", "All"]),
    admin=st.sampled_from([False, False, True]),
)
CONSTRAINTS = st.builds(
    DeviceConstraint,
    attribute=st.sampled_from([f"{dra.DRIVER}/numa", f"{dra.DRIVER}/model"]),
    is_distinct=st.booleans(),
    requests=st.sampled_from([(), ("r0",), ("r1/s0",), ("r1",)]),
)


def renamed(name: str, original: ClaimDeviceRequest) -> ClaimDeviceRequest:
    return ClaimDeviceRequest(
        **{**{key: getattr(original, key) for key in original.__struct_fields__}, "name": name}
    )


@st.composite
def claims(draw: st.DrawFn) -> ClaimContent:
    """Draw a claim with up to two requests, the second of which may have alternatives."""
    requests: list[ClaimDeviceRequest | FirstAvailableRequest] = [renamed("r0", draw(REQUESTS))]
    if draw(st.booleans()):
        alternatives = draw(st.lists(REQUESTS, min_size=1, max_size=2))
        requests.append(
            first_of(
                *(renamed(f"s{i}", alternative) for i, alternative in enumerate(alternatives)),
                name="r1",
            )
        )
    return content(*requests, constraints=draw(st.lists(CONSTRAINTS, max_size=2)))


def build_devices(drawn: list[tuple[int, int, int]]) -> list[SliceDevice]:
    """Return devices, each with its NUMA node, its model and how many slices it takes."""
    return [
        dra_device(
            f"d{index}",
            {"numa": numa, "model": model},
            consumes={"slices": str(takes)} if takes else None,
        )
        for index, (numa, model, takes) in enumerate(drawn)
    ]


@pytest.mark.exhaustive
@settings(max_examples=examples(400))
@given(
    drawn=DEVICES,
    contents=st.lists(claims(), min_size=1, max_size=2),
    used=st.frozensets(st.sampled_from(["d0", "d1", "d2"]), max_size=2),
)
def test_search_finds_the_first_solution_of_brute_force(
    drawn: list[tuple[int, int, int]], contents: list[ClaimContent], used: frozenset[str]
) -> None:
    devices = build_devices(drawn)
    used &= {device.name for device in devices}

    expected = brute_force(contents, devices, used)
    actual = search(contents, devices, used)

    assert actual == expected


def brute_force(
    contents: list[ClaimContent], devices: list[SliceDevice], used: frozenset[str]
) -> Names | str | None:
    try:
        solution = first_solution(contents, devices, used, {"slices": SLICES})
    except UnsatisfiableError:
        return ERROR
    if solution is None:
        return None
    return [(index, name, device.name) for index, name, _, device in solution]


def search(
    contents: list[ClaimContent], devices: list[SliceDevice], used: frozenset[str]
) -> Names | str | None:
    prepared = [prepare_claim("x", item, {"gpu": dra.CLASS}) for item in contents]
    pools = pools_of([resource_slice(*devices, shared={"slices": str(SLICES)})])
    views = [view for pool in pools if (view := pool_view(pool, Node(name="a"))) is not None]
    usage = ClaimUsage([dra.claim_allocation(*used)])
    try:
        solution = DeviceSearch(
            prepared, views, usage.for_pool, SelectorCache(AttributeSelectors())
        ).find()
    except ClaimAllocationError:
        return ERROR
    if solution is None:
        return None
    return [
        (index, pick.alternative.name, pick.candidate.device.name)
        for index, claim in enumerate(solution)
        for pick in claim
    ]


@settings(max_examples=examples(100))
@given(
    nodes=st.lists(DEVICES, min_size=1, max_size=3),
    claim_content=claims(),
    allocated=st.lists(st.tuples(st.integers(0, 2), st.integers(0, 2)), max_size=4, unique=True),
)
def test_shared_and_fresh_allocators_give_the_same_result(
    nodes: list[list[tuple[int, int, int]]],
    claim_content: ClaimContent,
    allocated: list[tuple[int, int]],
) -> None:
    slices = [
        resource_slice(*build_devices(drawn), node=f"n{index}", shared={"slices": str(SLICES)})
        for index, drawn in enumerate(nodes)
    ]
    placed = ClaimUsage(
        dra.claim_allocation(f"d{device}", pool=f"n{node}") for node, device in allocated
    )
    reused = ClaimAllocator(objects(*slices), AttributeSelectors())

    for index in range(len(nodes)):
        fresh = ClaimAllocator(objects(*slices), AttributeSelectors())
        results = [
            allocator.evaluator((claim_content,)).evaluate(
                allocator.pool_index.for_node(Node(name=f"n{index}"), f"n{index}"),
                placed.for_pool,
            )
            for allocator in (reused, fresh)
        ]

        assert results[0] == results[1]
