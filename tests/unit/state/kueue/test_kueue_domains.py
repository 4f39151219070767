"""Kueue's choice of nodes for a pod set. A node's name starts with that of its rack."""

import pytest

from springtide.base.quantity import NANO, Quantity
from springtide.engine.kueue.domains import Domains, place_pod_sets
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


def place(*pod_sets, levels=(RACK, HOST), free=FREE):
    nodes = [
        Node(name=name, labels={RACK: name[0], HOST: name}, allocatable=amounts(pods=9, **{GPU: n}))
        for name, n in free.items()
    ]
    domains = Domains(Flavor(), levels, nodes)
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
        pytest.param(pod_set(3), {"a1": 3}, id="unconstrained_on_one_node"),
        pytest.param(pod_set(5), {"a2": 1, "b1": 2, "a1": 2}, id="unconstrained_fills_gaps"),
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


def test_without_a_node_level_kueue_adds_up_the_nodes_of_a_rack():
    assert place(pod_set(1, 5, required=RACK), levels=(RACK,)) == [{"a": 1}]


def test_a_flavor_without_nodes_has_no_room():
    assert place(pod_set(1, preferred=HOST), free={}) is None
