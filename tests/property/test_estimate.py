"""Invariants of the estimator."""

from collections.abc import Sequence
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.scaleup.estimator import NodeEstimate
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS
from tests.support.builders.records import (
    affinity_to,
    anti_affinity_to,
    card,
    cards,
    mig_card,
    node,
    pod,
    replicas,
    spread,
    term,
)
from tests.support.harness.estimator import in_batches, run_estimate, template
from tests.support.sampling import examples

# Matches every node, but makes the pod's filters depend on node names.
ANYWHERE = term("kubernetes.io/hostname", "NotIn", "nobody")

NODES: st.SearchStrategy[Node] = st.builds(
    node,
    cpu=st.sampled_from([1, 4, 8]),
    memory=st.sampled_from(["2Gi", "64Gi"]),
    pods=st.sampled_from([3, 10, 110]),
    others=st.sampled_from([{}, {"example.com/x": 3}]),
    is_unschedulable=st.sampled_from([False, False, False, True]),
)
DEVICES = st.sampled_from(
    [(), (card(),), cards(2), cards(4, memory=10000), (mig_card(),), (mig_card(), card("GPU-1"))]
)
PODS: st.SearchStrategy[Pod] = st.one_of(
    st.builds(
        pod,
        cpu=st.sampled_from(["0", "100m", "300m", "1", "5"]),
        memory=st.sampled_from(["0", "100Mi", "1Gi"]),
        others=st.sampled_from([{}, {}, {"example.com/x": 1}, {"example.com/y": 1}]),
        ports=st.sampled_from([(), (), (80,), (80, 81), (81,)]),
    ),
    st.builds(
        pod,
        cpu=st.sampled_from(["0", "500m"]),
        gpu=st.integers(1, 2),
        gpumem=st.sampled_from([0, 1000, 5000, 9000, 20000, 50000]),
        gpucores=st.sampled_from([0, 30, 100]),
        annotations=st.sampled_from(
            [{}, {"hami.io/gpu-scheduler-policy": "binpack"}, {"nvidia.com/numa-bind": "true"}]
        ),
    ),
)
APPS = st.sampled_from(["web", "db"])
TOPOLOGY_KEYS = st.sampled_from(["zone", "kubernetes.io/hostname"])
NEIGHBOURS = st.one_of(
    st.just(NO_INTER_POD_CONSTRAINTS),
    st.builds(affinity_to, TOPOLOGY_KEYS, APPS),
    st.builds(anti_affinity_to, TOPOLOGY_KEYS, APPS),
    st.builds(spread, TOPOLOGY_KEYS, app=APPS),
)


@st.composite
def scenarios(draw: st.DrawFn) -> tuple[NodeTemplate, list[tuple[Pod, ...]]]:
    """Draw a template, perhaps with pods of its own, and batches for its nodes."""
    own = [
        replace(drawn, name=f"own-{index}", uid=f"own-{index}")
        for index, drawn in enumerate(draw(st.lists(PODS, max_size=2)))
        if not drawn.spec.containers[0].limits
    ]
    batches = [
        replicas(draw(st.integers(1, 15)), replace(drawn, name=f"p{index}", uid=f"p{index}"))
        for index, drawn in enumerate(draw(st.lists(PODS, min_size=1, max_size=5)))
    ]
    return template(draw(NODES), pods=own, devices=draw(DEVICES)), batches


def with_name_affinity(batches: Sequence[Sequence[Pod]]) -> list[tuple[Pod, ...]]:
    """Return the same pods with an affinity term that reads node names and rejects none."""
    return [
        tuple(
            replace(member, spec=replace(member.spec, required_node_terms=(ANYWHERE,)))
            for member in pods
        )
        for pods in batches
    ]


def names(estimate: NodeEstimate) -> tuple[object, ...]:
    """Return the parts of an estimate that do not depend on the pods' specs."""
    return (
        [(new_node.name, [pod.name for pod in new_node.pods]) for new_node in estimate.nodes],
        [member.name for member in estimate.placed],
        [member.name for member in estimate.unplaced],
        estimate.devices,
        estimate.is_limited,
    )


@pytest.mark.exhaustive
@settings(max_examples=examples(150))
@given(scenarios(), st.integers(0, 6), st.integers(0, 3), st.integers(0, 3))
def test_packing_equals_placing_one_by_one(
    scenario: tuple[NodeTemplate, list[tuple[Pod, ...]]],
    nodes_max: int,
    existing: int,
    settled: int,
) -> None:
    node_template, batches = scenario

    packed = run_estimate(
        node_template, batches, nodes_max=nodes_max, existing=existing, settled=settled
    )
    stepped = run_estimate(
        node_template,
        with_name_affinity(batches),
        nodes_max=nodes_max,
        existing=existing,
        settled=settled,
    )

    assert names(packed) == names(stepped)


@settings(max_examples=examples(150))
@given(scenarios(), st.integers(0, 6), st.data())
def test_packing_under_inter_pod_constraints_equals_placing_one_by_one(
    scenario: tuple[NodeTemplate, list[tuple[Pod, ...]]], nodes_max: int, data: st.DataObject
) -> None:
    node_template, plain = scenario
    zonal = replace(node_template, node=replace(node_template.node, labels={"zone": "a"}))
    batches = []
    for pods in plain:
        spec = replace(pods[0].spec, neighbours=data.draw(NEIGHBOURS))
        labels = {"app": data.draw(APPS)}
        batches.append([replace(member, spec=spec, labels=labels) for member in pods])

    packed = run_estimate(zonal, batches, nodes_max=nodes_max)
    stepped = run_estimate(zonal, with_name_affinity(batches), nodes_max=nodes_max)

    assert names(packed) == names(stepped)


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(scenario=scenarios(), nodes_max=st.integers(0, 6), fastpath=st.booleans())
def test_every_pod_is_either_placed_once_or_unplaced(
    scenario: tuple[NodeTemplate, list[tuple[Pod, ...]]], nodes_max: int, *, fastpath: bool
) -> None:
    node_template, batches = scenario

    estimate = run_estimate(node_template, batches, nodes_max=nodes_max, fastpath=fastpath)

    uids = sorted(member.uid for pods in batches for member in pods)
    assert sorted(member.uid for member in (*estimate.placed, *estimate.unplaced)) == uids
    on_nodes = [member.uid for item in estimate.nodes for member in item.pods]
    assert sorted(on_nodes) == sorted(member.uid for member in estimate.placed)
    assert all(item.pods for item in estimate.nodes)
    assert not nodes_max or estimate.node_count <= nodes_max


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(scenario=scenarios(), fastpath=st.booleans())
def test_estimate_is_deterministic(
    scenario: tuple[NodeTemplate, list[tuple[Pod, ...]]], *, fastpath: bool
) -> None:
    node_template, batches = scenario

    assert run_estimate(node_template, batches, fastpath=fastpath) == run_estimate(
        node_template, batches, fastpath=fastpath
    )


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(scenarios(), st.randoms(use_true_random=False))
def test_mixing_the_replicas_of_workloads_changes_no_count(
    scenario: tuple[NodeTemplate, list[tuple[Pod, ...]]], rng: Random
) -> None:
    node_template, batches = scenario
    ordered = in_batches([member for pods in batches for member in pods])
    # Each batch keeps its place, which is decided by its first pod; everything else is mixed.
    firsts, others = (
        [pods[0] for pods in ordered],
        [member for pods in ordered for member in pods[1:]],
    )
    rng.shuffle(others)

    mixed = run_estimate(node_template, in_batches([*firsts, *others]))
    plain = run_estimate(node_template, ordered)

    assert mixed.node_count == plain.node_count
    assert len(mixed.placed) == len(plain.placed)
    assert mixed.devices == plain.devices


def test_packing_equals_placing_one_by_one_among_many_differently_filled_nodes() -> None:
    node_template = template(node(cpu=8), devices=cards(2, memory=10000))
    sizes = [*((4, 4900 - 300 * index) for index in range(12)), (9, 2500), (30, 700)]
    batches = [
        replicas(count, pod(f"p{index}", cpu="100m", gpu=1, gpumem=memory))
        for index, (count, memory) in enumerate(
            [(20, 9000), *((2, 5100 + 400 * n) for n in range(10)), *sizes]
        )
    ]

    packed = run_estimate(node_template, batches)

    assert len(packed.nodes) > 20
    assert names(packed) == names(run_estimate(node_template, with_name_affinity(batches)))
