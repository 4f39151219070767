"""`springtide consolidate` prices the rules that keep nodes, and proposes cheaper nodes."""

import pytest

from springtide.engine.scaledown import consolidation
from springtide.model.node_protection import DO_NOT_DISRUPT
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node
from tests.support.builders.scale_down import budget, invoke, oversized_pool, report_of, running_pod

EMPTY_DIR = [{"name": "cache", "emptyDir": {}}]
PROTECTED = {"annotations": {DO_NOT_DISRUPT: "true"}}
TYPE = "node.kubernetes.io/instance-type"


def web(node="a-1", gpus=1, **fields):
    return running_pod(f"web-{node}", node, {GPU: gpus}, **fields)


def with_spare_node(*objects, nodes=1, **group):
    """Return nodes of group `a` for 10 per hour, and b-1, which stays and has eight free GPUs."""
    names = [*(f"a-{number}" for number in range(1, nodes + 1)), "b-1"]
    other = running_pod("other", "b-1", meta={"labels": {}})
    groups = node_groups(a={"price": 10, **group})
    return [groups, *(plain_node(name, {GPU: 8}) for name in names), other, *objects]


def costs(objects, *flags):
    rules = report_of("consolidate", objects, *flags)["ruleCosts"]
    return {rule["reason"]: (rule["nodes"], round(rule["monthlyCost"])) for rule in rules}


@pytest.mark.parametrize(
    ("objects", "reason"),
    [
        (with_spare_node(web(volumes=EMPTY_DIR)), "LocalStorageRequested"),
        (with_spare_node(web(gpus=7)), "NotUnderutilized"),
        (with_spare_node(web(owner="")), "NotReplicated"),
        (with_spare_node(web(meta=PROTECTED)), "NotSafeToEvictAnnotation"),
        (with_spare_node(web(), budget(0)), "NotEnoughPdb"),
        (with_spare_node(web(), minSize=1), "NodeGroupMinSizeReached"),
    ],
)
def test_a_rule_costs_the_node_that_it_keeps(objects, reason):
    assert costs(objects) == {reason: (["a-1"], 7300)}


def test_a_node_that_two_rules_keep_counts_for_neither():
    assert costs(with_spare_node(web(volumes=EMPTY_DIR), budget(0))) == {}


def test_a_rule_costs_what_lifting_it_saves():
    pods = [web(f"a-{number}", 4, volumes=EMPTY_DIR) for number in range(1, 6)]
    objects = with_spare_node(*pods, nodes=5)

    ((nodes, cost),) = costs(objects).values()

    lifted = report_of("consolidate", objects, "--skip-nodes-with-local-storage=false")
    assert (len(nodes), cost) == (len(lifted["removable"]), lifted["monthlySaving"]) == (3, 21900)


def test_the_output_names_the_volume_the_cost_and_the_flag():
    output = invoke("consolidate", with_spare_node(web(volumes=EMPTY_DIR))).stdout

    assert "emptyDir volume (cache)" in output
    assert "keeps 1 node whose pods fit elsewhere, for 7,300 per month." in output
    assert "--skip-nodes-with-local-storage=false" in output


def test_busy_nodes_beyond_the_limit_are_named_as_not_tried(monkeypatch):
    monkeypatch.setattr(consolidation, "BUSY_NODES_MAX", 0)
    objects = with_spare_node(web(gpus=7))

    report = report_of("consolidate", objects, "--scale-down-gpu-utilization-threshold=1")

    assert report["kept"][0]["reason"] == "NotTried"


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (oversized_pool(web()), ["gpu-g5.xlarge"]),
        (oversized_pool(web(gpus=2)), ["gpu-g5.12xlarge"]),
        (oversized_pool(web(gpus=5)), []),
        (oversized_pool(web(), types=["g4dn.xlarge"]), []),
        (oversized_pool(web(nodeSelector={TYPE: "g5.48xlarge"})), []),
        (oversized_pool(web(meta=PROTECTED)), []),
        (oversized_pool(web(), capacity="spot"), []),
        (oversized_pool(web(), consolidationPolicy="WhenEmpty"), []),
    ],
)
def test_the_cheapest_node_of_the_pool_that_holds_the_pods_is_proposed(objects, expected):
    report = report_of("consolidate", objects, "--spot-discount=50")

    assert [node["newGroup"] for node in report["replaceable"]] == expected
    assert (report["removable"], report["saving"]) == ([], 0)


def test_a_pool_policy_costs_the_replacement_that_it_forbids():
    (node,) = report_of("consolidate", oversized_pool(web()))["replaceable"]

    kept = oversized_pool(web(), consolidationPolicy="WhenEmpty")

    assert costs(kept) == {"NodePoolPolicy": (["a-1"], round(730 * node["saving"]))}
