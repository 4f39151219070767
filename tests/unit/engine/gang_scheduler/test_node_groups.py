"""A queue's affinity to node groups."""

import pytest

from tests.unit.engine.gang_scheduler.test_fair_share import cluster_of

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def nodes_in_order(near, away, *, is_inherited=False):
    """Return the nodes that successive jobs of the queue get."""
    spec = {"affinity": {"nodeGroupAffinity": near, "nodeGroupAntiAffinity": away}}
    cluster = cluster_of(0, team=spec, **({"dev": {"parent": "team"}} if is_inherited else {}))
    for name in "abc":
        cluster.add_node(name, labels={"volcano.sh/nodegroup-name": name})
    cluster.add_node("x")
    for index in range(4):
        cluster.add_job(f"j{index}", queue="dev" if is_inherited else "team")
    return "".join(item.node for item in cluster.cycle().assignments)


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("near", "away", "nodes"),
    [
        ({}, {}, "abcx"),
        ({REQUIRED: ["b"]}, {}, "b"),
        ({PREFERRED: ["b"]}, {}, "b"),
        ({REQUIRED: ["b"], PREFERRED: ["a"]}, {}, "ba"),
        ({REQUIRED: ["a", "c"], PREFERRED: ["c"]}, {}, "ca"),
        ({REQUIRED: ["a", "b"]}, {REQUIRED: ["a"]}, "b"),
        ({REQUIRED: ["c"]}, {PREFERRED: ["a"]}, "ca"),
        ({}, {REQUIRED: ["b"], PREFERRED: ["a"]}, "cxa"),
    ],
)
def test_jobs_stay_in_the_node_groups_of_their_queue(near, away, nodes):
    assert nodes_in_order(near, away) == nodes


def test_a_queue_inherits_the_affinity_of_its_parent():
    assert nodes_in_order({REQUIRED: ["b"]}, {}, is_inherited=True) == "b"
