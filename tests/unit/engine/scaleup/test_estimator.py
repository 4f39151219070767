"""The estimator beyond the upstream cases, including devices."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.base import quantity
from springtide.engine.scaleup.batch_packer import NOT_SIMULATED
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import ContainerResize, Pod, PodResize
from tests.support.builders.records import (
    anti_affinity_to,
    card,
    cards,
    mig_card,
    node,
    pod,
    replicas,
    term,
)
from tests.support.harness.estimator import run_estimate, template


def small_node(*, cpu: str, memory: str, pods: int = 10) -> Node:
    return node("template", cpu=cpu, memory=memory, pods=pods)


def test_fastpath_counts_one_node_per_anti_affine_pod() -> None:
    pending = replicas(
        4, pod(cpu="10m", labels={"app": "a"}, neighbours=anti_affinity_to(HOSTNAME_LABEL, "a"))
    )

    result = run_estimate(template(node("template")), [pending], fastpath=True)

    assert [len(new_node.pods) for new_node in result.nodes] == [1, 1, 1, 1]
    assert result.nodes[1].name.startswith(NOT_SIMULATED)


def test_counted_nodes_are_named_so_and_hold_their_pods() -> None:
    base = small_node(cpu="10", memory="20000Mi")
    pending = replicas(20, pod(cpu="10m", memory="100Mi"))

    result = run_estimate(template(base), [pending], fastpath=True)

    first, second = result.nodes
    assert first.name == "template-e-0"
    assert second.name.startswith(NOT_SIMULATED)
    assert (first.pods, second.pods) == (pending[:10], pending[10:])


def test_fastpath_batch_leaves_capacity_on_earlier_nodes_to_others() -> None:
    small = replicas(4, pod("small", cpu="100m"))
    many = replicas(20, pod("many", cpu="300m"))

    result = run_estimate(
        template(small_node(cpu="1", memory="1Gi")), [many, small], nodes_max=4, fastpath=True
    )

    assert len(result.placed) == 15
    assert result.unplaced == many[11:]


def test_nothing_is_counted_once_no_node_is_permitted() -> None:
    large = replicas(1, pod("large", cpu="900m"))
    many = replicas(20, pod("many", cpu="300m"))

    result = run_estimate(
        template(small_node(cpu="1", memory="1Gi")), [large, many], nodes_max=1, fastpath=True
    )

    assert (result.placed, result.unplaced) == (large, many)
    assert result.is_limited


def test_a_counted_batch_that_fits_no_node_costs_none() -> None:
    huge = replicas(20, pod("huge", cpu="3", others={"example.com/x": 1}))

    result = run_estimate(template(node()), [huge], fastpath=True)

    assert (result.node_count, result.unplaced) == (0, huge)


def test_hostname_affinity_disables_the_fastpath() -> None:
    pending = by_name(replicas(20, pod(cpu="300m")))

    result = run_estimate(
        template(small_node(cpu="1", memory="1Gi")), [pending], nodes_max=4, fastpath=True
    )

    assert [item.name for item in result.nodes] == [f"template-e-{index}" for index in range(4)]
    assert result.unplaced == pending[12:]
    assert result.is_limited


def test_batches_resume_the_search_after_the_last_match() -> None:
    fillers = [replicas(1, pod(f"fill-{index}", cpu="700m")) for index in range(3)]
    crumbs = [replicas(1, pod(f"crumb-{index}", cpu="50m")) for index in range(4)]

    result = run_estimate(template(small_node(cpu="1", memory="1Gi")), [*fillers, *crumbs])

    assert [[pod.name for pod in item.pods] for item in result.nodes] == [
        ["fill-0-0", "crumb-0-0", "crumb-3-0"],
        ["fill-1-0", "crumb-1-0"],
        ["fill-2-0", "crumb-2-0"],
    ]


def test_a_batch_that_fits_no_empty_node_costs_no_node() -> None:
    whole = replicas(2, pod("whole", cpu="8"))
    huge = replicas(2, pod("huge", cpu="9"))

    result = run_estimate(template(node(cpu=8)), [huge, whole])

    # The empty node that the huge pods did not fit is used by the others.
    assert [item.name for item in result.nodes] == ["node-e-0", "node-e-1"]
    assert result.unplaced == huge
    assert not result.is_limited


def test_an_empty_node_that_did_not_help_is_not_followed_by_another() -> None:
    huge, larger = replicas(1, pod("huge", cpu="9")), replicas(1, pod("larger", cpu="10"))

    result = run_estimate(template(node(cpu=8)), [huge, larger], nodes_max=1)

    assert result.node_count == 0
    assert not result.is_limited


def test_pods_of_the_template_take_their_part_of_every_new_node() -> None:
    agent = pod("agent", cpu="500m", ports=[9100])

    result = run_estimate(
        template(small_node(cpu="1", memory="1Gi"), pods=[agent]),
        [replicas(4, pod(cpu="250m")), replicas(1, pod("clash", ports=[9100]))],
    )

    assert result.node_count == 2
    assert [pod.name for pod in result.unplaced] == ["clash-0"]


def test_a_resize_in_progress_on_the_template_counts_with_the_larger_amount() -> None:
    agent = pod("agent", cpu="100m")
    allocated = (("cpu", quantity.parse("600m")),)
    resizing = replace(
        agent, resize=PodResize(containers=(ContainerResize(name="main", allocated=allocated),))
    )
    pending = replicas(2, pod(cpu="300m"))

    packed = run_estimate(template(node(cpu=1), pods=[resizing]), [pending])
    stepped = run_estimate(template(node(cpu=1), pods=[resizing]), [by_name(pending)])

    assert packed.node_count == stepped.node_count == 2


def test_a_cordoned_template_takes_pods_on_its_last_node_only() -> None:
    tolerant = pod("tolerant", cpu="100m")

    result = run_estimate(template(node(is_unschedulable=True)), [replicas(2, tolerant)])

    assert result.node_count == 0


def test_pods_that_name_their_node_are_placed_one_by_one() -> None:
    chosen = term("kubernetes.io/hostname", "In", "node-e-1")
    picky = replicas(2, pod("picky", cpu="100m", terms=(chosen,)))

    result = run_estimate(template(node(cpu=1)), [replicas(4, pod("plain", cpu="500m")), picky])

    assert result.node_count == 2
    assert result.unplaced == picky


def test_devices_are_packed_card_by_card() -> None:
    pending = replicas(5, pod(gpu=1, gpumem=10240))

    result = run_estimate(template(node(), devices=cards(1)), [pending])

    assert [len(item.pods) for item in result.nodes] == [2, 2, 1]
    (totals,) = result.devices
    assert (totals.memory_used_mib, totals.memory_total_mib) == (5 * 10240, 3 * 24576)


def test_mig_instances_are_packed_by_their_placements() -> None:
    halves = replicas(3, pod("half", gpu=1, gpumem=20000))
    smalls = replicas(5, pod("small", gpu=1, gpumem=5000))

    result = run_estimate(template(node(), devices=[mig_card()]), [halves, smalls])

    assert [len(item.pods) for item in result.nodes] == [2, 5, 1]
    assert result.unplaced == ()


def test_counted_nodes_count_as_devices_too() -> None:
    pending = replicas(7, pod(gpu=1, gpumem=10240))

    packed = run_estimate(template(node(), devices=cards(1)), [pending])
    counted = run_estimate(template(node(), devices=cards(1)), [pending], fastpath=True)

    assert counted.node_count == packed.node_count == 4
    assert counted.devices[0].memory_total_mib == packed.devices[0].memory_total_mib


def test_pods_of_two_kinds_share_cards() -> None:
    result = run_estimate(
        template(node(), devices=[card(memory=10000)]),
        [replicas(3, pod("a", gpu=1, gpumem=6000)), replicas(3, pod("b", gpu=1, gpumem=4000))],
    )

    assert result.node_count == 3


def test_nodes_in_different_states_advance_once_for_a_pod_each() -> None:
    first = replicas(1, pod("first", cpu="500m", gpu=1, gpumem=1000))
    spacer = replicas(1, pod("spacer", cpu="600m"))
    both = replicas(2, pod("both", gpu=1, gpumem=1000))

    result = run_estimate(template(node(cpu=1), devices=cards(1)), [spacer, first, both])

    assert [len(item.pods) for item in result.nodes] == [2, 2]
    assert result.devices[0].memory_used_mib == 3000


def by_name(pods: Sequence[Pod]) -> tuple[Pod, ...]:
    anywhere = term("kubernetes.io/hostname", "NotIn", "nobody")
    return tuple(
        replace(pod, spec=replace(pod.spec, required_node_terms=(anywhere,))) for pod in pods
    )
