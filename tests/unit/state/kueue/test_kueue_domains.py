"""Kueue's choice of nodes for a pod set. A node's name starts with that of its rack."""

import pytest
from msgspec.structs import replace

from springtide.base.quantity import NANO, Quantity
from springtide.engine.kueue.domains import Domains, link_overlapping, place_pod_sets
from springtide.model.kueue import Flavor, PodSet, TopologyNeed
from springtide.model.node import HOSTNAME_LABEL as HOST
from springtide.model.node import Node
from springtide.model.pod import Container, PodSpec

RACK, GPU = "example.com/rack", "nvidia.com/gpu"
FREE = {"a0": 4, "a1": 3, "a2": 1, "b0": 3, "b1": 2}


def amounts(**counts):
    return tuple((name, Quantity(nano=count * NANO)) for name, count in counts.items())


def pod_set(count, gpus=1, *, group="", **need):
    spec = PodSpec(containers=(Container(name="main", requests=amounts(**{GPU: gpus})),))
    return PodSet(name="main", count=count, spec=spec, group=group, topology=TopologyNeed(**need))


def on_node(name, pods):
    return replace(pods, spec=replace(pods.spec, node_selector=((HOST, name),)))


def nodes(free=FREE):
    return [
        Node(name=name, labels={RACK: name[0], HOST: name}, allocatable=amounts(pods=9, **{GPU: n}))
        for name, n in free.items()
    ]


def place(*pod_sets, levels=(RACK, HOST), free=FREE):
    domains = Domains(Flavor(), levels, nodes(free))
    placements = place_pod_sets([(domains, item) for item in pod_sets])
    return placements and [
        {domains.paths[leaf][-1]: count for leaf, count in item.counts.items()}
        for item in placements
    ]


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        pytest.param(pod_set(4, required=RACK), {"b0": 3, "b1": 1}, id="tightest_rack"),
        pytest.param(pod_set(5, 2, required=RACK), None, id="no_rack"),
        pytest.param(pod_set(2, required=HOST), {"b1": 2}, id="tightest_node"),
        pytest.param(pod_set(5, preferred=HOST), {"b0": 3, "b1": 2}, id="next_level"),
        pytest.param(pod_set(9, preferred=RACK), {"a0": 4, "a1": 3, "b1": 2}, id="several_racks"),
        pytest.param(pod_set(3), {"b0": 3}, id="unconstrained_in_the_smaller_rack"),
        pytest.param(pod_set(5), {"a2": 1, "b1": 2, "b0": 2}, id="unconstrained_fills_gaps"),
        pytest.param(
            pod_set(6, required=RACK, slices=((HOST, 3),)), {"a0": 3, "a1": 3}, id="slices"
        ),
        pytest.param(pod_set(8, slices=((HOST, 2**70),)), None, id="absurd_slices"),
        pytest.param(pod_set(8, slices=((HOST, 4),)), None, id="too_few_slices"),
        pytest.param(pod_set(2, required=HOST, slices=((RACK, 2),)), None, id="slice_too_wide"),
    ],
)
def test_a_pod_set_gets_the_nodes_that_kueue_chooses(pods, expected):
    assert place(pods) == (expected and [expected])


def test_a_later_pod_set_gets_what_the_earlier_one_leaves():
    assert place(pod_set(1, 4), pod_set(1, 4)) is None


def test_a_leader_shares_the_rack_of_its_workers():
    leader, workers = (pod_set(n, group="g", required=RACK) for n in (1, 5))

    placed = place(leader, workers)

    assert {node[0] for counts in placed for node in counts} == {"a"}
    assert [sum(counts.values()) for counts in placed] == [5, 1]


@pytest.mark.parametrize(("gpus", "expected"), [(5, None), (4, [{"a": 1}])])
def test_without_a_node_level_a_pod_must_still_fit_one_node(gpus, expected):
    assert place(pod_set(1, gpus, required=RACK), levels=(RACK,)) == expected


@pytest.mark.parametrize("levels", [(RACK,), (RACK, HOST)])
def test_a_node_selector_counts_at_any_lowest_level(levels):
    assert place(on_node("b1", pod_set(2, required=RACK)), levels=levels) is not None
    assert place(on_node("b1", pod_set(3, required=RACK)), levels=levels) is None


def test_a_leader_takes_a_node_that_its_own_selector_accepts():
    leader, workers = (pod_set(n, group="g", required=RACK) for n in (1, 2))

    assert place(on_node("a2", leader), on_node("a0", workers)) == [{"a0": 2}, {"a2": 1}]
    assert place(on_node("b0", leader), on_node("a0", workers)) is None


@pytest.mark.parametrize(("label", "fits"), [((HOST, "a0"), False), ((RACK, "b"), True)])
def test_flavors_share_the_room_on_their_common_nodes(label, fits):
    whole, part = (Domains(Flavor(node_labels=f), (RACK, HOST), nodes()) for f in ((), (label,)))
    link_overlapping([whole, part])
    (taken,) = place_pod_sets([(part, pod_set(3))])

    taken.take_room(1)

    assert (place_pod_sets([(whole, pod_set(1, 4))]) is not None) == fits


def test_a_flavor_without_nodes_has_no_room():
    assert place(pod_set(1, preferred=HOST), free={}) is None
