"""Replays are valid, deterministic and depend only on the input and policy."""

import random
from collections.abc import Iterator, Sequence

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.apps.replay import ReplayRequest, run
from springtide.apps.replay.policies import parse_policy_pair
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.replay import TimelineEvent, arrivals_only, build_timeline, replay_pods
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.device import Device, Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.state.registry import build_families, policy_table
from springtide.wire.documents import DecodedInput
from tests.support.builders.records import card, node, pod
from tests.support.fakes.clock import FixedClock
from tests.support.harness.replay import VGPU_NODE
from tests.support.sampling import examples

NAMES = (
    "binpack/spread",
    "binpack/binpack",
    "spread/spread",
    "spread/binpack",
    "fragmentation/fragmentation",
)
CARDS = st.lists(
    st.builds(
        card,
        memory=st.sampled_from([10000, 24576]),
        slots=st.sampled_from([1, 10]),
        model=st.sampled_from(["NVIDIA-A10", "NVIDIA-A100"]),
    ),
    max_size=3,
)


def _node(index: int, cpu: int, devices: Sequence[Device]) -> Node:
    numbered = tuple(
        replace(device, id=f"GPU-{index}-{position}", index=position)
        for position, device in enumerate(devices)
    )
    return node(f"node-{index}", cpu=cpu, cards=numbered)


NODES = st.lists(st.tuples(st.sampled_from([1, 4, 16]), CARDS), min_size=1, max_size=4).map(
    lambda drawn: [_node(index, cpu, devices) for index, (cpu, devices) in enumerate(drawn)]
)
PLAIN = st.builds(pod, cpu=st.sampled_from(["0", "500m", "2"]))
ON_CARDS = st.builds(
    pod,
    cpu=st.sampled_from(["0", "500m", "2"]),
    gpu=st.sampled_from([1, 1, 2]),
    gpumem=st.sampled_from([1000, 6000, 10000]),
    gpucores=st.sampled_from([0, 40, 100]),
    annotations=st.sampled_from([{}, {}, {}, {"hami.io/node-scheduler-policy": "spread"}]),
)


def _name_pods(pods: Sequence[tuple[Pod, int, int]]) -> list[Pod]:
    """Return the pods with unique names and creation times, some of them bound to a node."""
    return [
        replace(
            template,
            name=f"pod-{number}",
            uid=f"uid-{number}",
            created=f"2026-11-30T06:00:{second:02}Z" if second else "",
            node_name=f"node-{node_index}" if node_index >= 0 else "",
            annotations={
                **template.annotations,
                **({VGPU_NODE: f"node-{node_index}"} if node_index >= 0 else {}),
            },
        )
        for number, (template, second, node_index) in enumerate(pods)
    ]


PODS = st.lists(
    st.tuples(PLAIN | ON_CARDS | ON_CARDS, st.integers(0, 9), st.sampled_from([-1, -1, 0])),
    min_size=1,
    max_size=14,
).map(_name_pods)
LIFETIMES = st.lists(st.tuples(st.integers(0, 9), st.none() | st.integers(0, 12)), min_size=14)


def _ledger(nodes: Sequence[Node], families: dict[str, DeviceFamily]) -> Ledger:
    ledger = Ledger()
    for member in nodes:
        inventories = {name: family.inventory(member) for name, family in families.items()}
        ledger.add_node(
            member,
            {name: item for name, item in inventories.items() if isinstance(item, Inventory)},
        )
    return ledger


def _build_tables(nodes: Sequence[Node], name: str) -> tuple[ClassTables, PodClassifier]:
    policies = parse_policy_pair(name)
    families = build_families(None, policies)
    ignored = frozenset(name for family in families.values() for name in family.resource_names())
    framework = Framework(FrameworkConfig(ignored_resources=ignored))
    table = policy_table(families, policies)
    return ClassTables(
        _ledger(nodes, families), framework, families, policies=table
    ), PodClassifier(families)


def _overcommitted(ledger: Ledger) -> Iterator[str]:
    """Yield what is in use beyond its total, but for resources that devices stand for."""
    yield from (resource for resource in ledger.overcommitted() if "/nvidia.com/" not in resource)
    for columns in ledger.devices.values():
        if (columns.cores_used > columns.cores_total).any():
            yield f"{columns.family} cores"


def _timeline(lifetimes: Sequence[tuple[int, int | None]], count: int) -> tuple[TimelineEvent, ...]:
    arrivals = sorted(at for at, _ in lifetimes[:count])
    return build_timeline(arrivals, [departure for _, departure in lifetimes[:count]])


@pytest.mark.exhaustive
@settings(max_examples=examples(60), deadline=None)
@given(nodes=NODES, pods=PODS, lifetimes=LIFETIMES, name=st.sampled_from(NAMES))
def test_placements_keep_the_ledger_consistent_and_never_overcommit(
    nodes: list[Node], pods: list[Pod], lifetimes: list[tuple[int, int | None]], name: str
) -> None:
    tables, classifier = _build_tables(nodes, name)
    pending = [replace(original, node_name="") for original in pods]

    for outcome in replay_pods(pending, _timeline(lifetimes, len(pods)), classifier, tables):
        tables.ledger.check()
        assert list(_overcommitted(tables.ledger)) == []
        if outcome.placement is None:
            fresh = ClassTables(tables.ledger, tables.framework, tables.families)
            rows = range(tables.ledger.count)
            assert all(isinstance(fresh.place(outcome.pod_class, row), Rejection) for row in rows)


@settings(max_examples=examples(40), deadline=None)
@given(nodes=NODES, pods=PODS, name=st.sampled_from(NAMES))
def test_replay_is_deterministic_for_the_same_pods_and_policy(
    nodes: list[Node], pods: list[Pod], name: str
) -> None:
    pending = [replace(original, node_name="") for original in pods]

    runs = [
        [
            outcome.placement
            for outcome in replay_pods(pending, arrivals_only(len(pending)), *setup[::-1])
        ]
        for setup in (_build_tables(nodes, name), _build_tables(nodes, name))
    ]

    assert runs[0] == runs[1]


@pytest.mark.exhaustive
@settings(max_examples=examples(40), deadline=None)
@given(
    nodes=NODES,
    pods=PODS,
    names=st.tuples(st.sampled_from(NAMES), st.sampled_from(NAMES)),
    seed=st.integers(0, 99),
)
def test_the_order_of_the_input_changes_nothing(
    nodes: list[Node], pods: list[Pod], names: tuple[str, str], seed: int
) -> None:
    request = ReplayRequest(policy=names[0], against=names[1])
    rng = random.Random(seed)
    decoded = DecodedInput(nodes=tuple(nodes), pods=tuple(pods))
    shuffled = DecodedInput(
        nodes=tuple(rng.sample(nodes, len(nodes))), pods=tuple(rng.sample(pods, len(pods)))
    )

    first = run(decoded, request, clock=FixedClock())
    second = run(shuffled, request, clock=FixedClock())

    assert first == second
    assert first.is_same or names[0] != names[1]


@pytest.mark.exhaustive
@settings(max_examples=examples(40), deadline=None)
@given(nodes=NODES, pods=PODS, names=st.tuples(st.sampled_from(NAMES), st.sampled_from(NAMES)))
def test_the_numbers_of_a_report_add_up(
    nodes: list[Node], pods: list[Pod], names: tuple[str, str]
) -> None:
    decoded = DecodedInput(nodes=tuple(nodes), pods=tuple(pods))

    report = run(decoded, ReplayRequest(policy=names[0], against=names[1]), clock=FixedClock())

    changes = report.changes
    counts = (changes.placed, changes.refused, changes.node, changes.devices)
    assert sum(counts) == len(report.differences)
    first, second = report.runs[:2]
    assert second.placed - first.placed == changes.placed - changes.refused
    for policy_run in report.runs:
        assert policy_run.placed + policy_run.refused == report.pods
        assert sum(reason.pods for reason in policy_run.reasons) == policy_run.refused
        for family in policy_run.families:
            assert 0 <= family.unusable_mib <= family.free_mib <= family.memory_mib
    assert len(first.emptied) - len(second.emptied) == second.nodes_in_use - first.nodes_in_use
