"""NodeResourcesFit by a table of upstream cases, and what the table leaves out."""

from collections.abc import Mapping, Sequence

import pytest

from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.scheduler.framework.node_resources_fit import BITS
from springtide.model.node import Node
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection
from tests.support.harness.filter_plugins import (
    container,
    filter_node,
    resolvable,
    resource_list,
    unresolvable,
)

AAA, BBB, ODD, HUGE = (
    "example.com/aaa",
    "example.com/bbb",
    "kubernetes.io/something",
    "hugepages-2Mi",
)
ALLOCATABLE: dict[str, str | int] = {
    "cpu": "10m",
    "memory": 20,
    "pods": 32,
    AAA: 5,
    "ephemeral-storage": 20,
    HUGE: 5,
}
RULE = "NodeResourcesFit"
CPU, MEMORY = "Insufficient cpu", "Insufficient memory"

Amounts = Mapping[str, str | int]


def node(resources: Amounts) -> Node:
    return Node(name="node", allocatable=resource_list(resources))


def small(cpu: int, memory: int) -> dict[str, str | int]:
    return {"cpu": f"{cpu}m", "memory": memory}


def spec_of(
    *containers: Amounts, init: Sequence[Amounts] = (), overhead: Amounts | None = None
) -> PodSpec:
    return PodSpec(
        containers=tuple(map(container, containers)),
        init_containers=tuple(map(container, init)),
        overhead=resource_list(overhead or {}),
    )


def short(*reasons: str) -> Rejection:
    return resolvable(RULE, *reasons)


def never(*reasons: str) -> Rejection:
    return unresolvable(RULE, *reasons)


def ignoring(*names: str, groups: Sequence[str] = ()) -> FrameworkConfig:
    return FrameworkConfig(ignored_resources=frozenset(names), ignored_groups=frozenset(groups))


@pytest.mark.parametrize(
    ("spec", "used", "expected"),
    [
        pytest.param(spec_of(), small(10, 20), None, id="no requests on a full node"),
        pytest.param(spec_of(small(1, 1)), small(10, 20), short(CPU, MEMORY), id="full node"),
        pytest.param(
            spec_of(small(1, 1), init=[small(3, 1)]),
            small(8, 19),
            short(CPU),
            id="init container lacks CPU",
        ),
        pytest.param(
            spec_of(small(1, 1), init=[small(3, 1), small(2, 1)]),
            small(8, 19),
            short(CPU),
            id="largest init container lacks CPU",
        ),
        pytest.param(
            spec_of(small(1, 1), init=[small(1, 3)]),
            small(9, 19),
            short(MEMORY),
            id="init container lacks memory",
        ),
        pytest.param(
            spec_of(small(1, 1), init=[small(1, 1)]),
            small(9, 19),
            None,
            id="init container is not added",
        ),
        pytest.param(spec_of(small(1, 1)), small(5, 5), None, id="room to spare"),
        pytest.param(spec_of(small(2, 1)), small(9, 5), short(CPU), id="too little CPU"),
        pytest.param(spec_of(small(1, 2)), small(5, 19), short(MEMORY), id="too little memory"),
        pytest.param(spec_of(small(5, 1)), small(5, 19), None, id="exact fit"),
        pytest.param(
            spec_of({AAA: 10}),
            {},
            never(f"Insufficient {AAA}"),
            id="extended resource above allocatable",
        ),
        pytest.param(
            spec_of({AAA: 1}),
            {AAA: 5},
            short(f"Insufficient {AAA}"),
            id="extended resource used up",
        ),
        pytest.param(
            spec_of({AAA: 3}, {AAA: 3}),
            {AAA: 2},
            never(f"Insufficient {AAA}"),
            id="containers add up above allocatable",
        ),
        pytest.param(
            spec_of({}, init=[{AAA: 3}, {AAA: 3}]),
            {AAA: 2},
            None,
            id="init containers do not add up",
        ),
        pytest.param(
            spec_of({}, init=[{AAA: 6}, {AAA: 3}]),
            {AAA: 2},
            never(f"Insufficient {AAA}"),
            id="init container above allocatable",
        ),
        pytest.param(
            spec_of({BBB: 1}), {}, never(f"Insufficient {BBB}"), id="resource that the node lacks"
        ),
        pytest.param(
            spec_of({HUGE: 10}),
            {},
            never(f"Insufficient {HUGE}"),
            id="huge pages above allocatable",
        ),
        pytest.param(
            spec_of(small(1, 1), overhead=small(1, 15)),
            small(5, 5),
            short(MEMORY),
            id="overhead lacks memory",
        ),
        pytest.param(spec_of({AAA: 0}), {AAA: 5}, None, id="zero of a used-up resource"),
        pytest.param(spec_of(small(1, 1)), small(12, 1), short(CPU), id="overcommitted CPU"),
        pytest.param(
            spec_of(small(11, 25)), {}, never(CPU, MEMORY), id="CPU and memory above allocatable"
        ),
    ],
)
def test_every_shortage_is_reported_and_is_unresolvable_above_allocatable(
    spec: PodSpec, used: Amounts, expected: Rejection | None
) -> None:
    rejection = filter_node(spec, node(ALLOCATABLE), running=[spec_of(used)])

    assert rejection == expected


@pytest.mark.parametrize(
    ("name", "config", "expected"),
    [
        pytest.param(BBB, ignoring(BBB), None, id="extended resource by name"),
        pytest.param(BBB, ignoring(groups=["example.com"]), None, id="extended resource by group"),
        pytest.param(ODD, ignoring(), never(f"Insufficient {ODD}"), id="nothing ignored"),
        pytest.param(ODD, ignoring(ODD), never(f"Insufficient {ODD}"), id="by name"),
        pytest.param(
            ODD, ignoring(groups=["kubernetes.io"]), never(f"Insufficient {ODD}"), id="by group"
        ),
        pytest.param("cpu", ignoring("cpu"), never(CPU), id="a native name"),
        pytest.param("plain", ignoring(), None, id="a name that is never counted"),
    ],
)
def test_only_extended_resources_can_be_ignored(
    name: str, config: FrameworkConfig, expected: Rejection | None
) -> None:
    rejection = filter_node(spec_of({name: 10}), node(ALLOCATABLE), config=config)

    assert rejection == expected
    assert Framework(config).checks_resource(name) == (expected is not None)


@pytest.mark.parametrize(
    ("max_pods", "running"),
    [
        pytest.param(1, [spec_of()], id="a node at its pod limit"),
        pytest.param(0, [], id="a node that takes no pods"),
    ],
)
def test_too_many_pods_is_resolvable(max_pods: int, running: Sequence[PodSpec]) -> None:
    rejection = filter_node(spec_of(), node(ALLOCATABLE | {"pods": max_pods}), running=running)

    assert rejection == short("Too many pods")


def test_shortages_are_reported_in_a_fixed_order() -> None:
    spec = spec_of({"vendor.io/b": 1, "vendor.io/a": 1, "ephemeral-storage": 99, "cpu": 1})

    rejection = filter_node(spec, node(ALLOCATABLE | {"pods": 0}))

    assert rejection == never(
        "Too many pods",
        CPU,
        "Insufficient ephemeral-storage",
        "Insufficient vendor.io/a",
        "Insufficient vendor.io/b",
    )


def test_more_resources_than_bits_still_reject() -> None:
    names = [f"vendor.io/r{index:03}" for index in range(BITS + 10)]
    everything: dict[str, str | int] = dict.fromkeys(names, 1)

    last = filter_node(spec_of(everything), node({**ALLOCATABLE, **dict.fromkeys(names[:-1], 1)}))
    none = filter_node(spec_of(everything), node(ALLOCATABLE))

    assert last == never(f"Insufficient {names[BITS - 2]}")
    assert none == never(*(f"Insufficient {name}" for name in names[: BITS - 1]))
