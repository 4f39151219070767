"""`why` and the page agree on whether the node that only an event reports is coming."""

import pytest

from tests.support.builders import lives
from tests.support.builders.lives import LONG_AGO, nodes, pod
from tests.support.builders.statuses import at
from tests.support.harness.reports import Reports


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


JOB = lives.job(name="big")
WAIT = "Wait for the node that the autoscaler has requested."
CLOUD_NAME = "eks-gpu-a2c4e6f8-1234-5678-9abc-def012345678"


def pending(name="big-0"):
    return pod(name, JOB, at(-20), node="", status=lives.rejected(at(-20)))


def cluster(*objects, newest=LONG_AGO):
    """Return a full group, whose second node has joined at the time `newest`."""
    full = nodes(2)
    full[1]["metadata"]["creationTimestamp"] = newest
    for node in full:
        node["metadata"]["labels"]["eks.amazonaws.com/nodegroup"] = "gpu"
    return [*full, pod("a", None), pod("b", None, node="n1"), pending(), *objects]


def triggered(minutes, group="gpu", name="big-0"):
    message = f"pod triggered scale-up: [{{{group} 2->3 (max: 6)}}]"
    return lives.event(
        pending(name), "TriggeredScaleUp", message, at(minutes), by="cluster-autoscaler"
    )


def failed(minutes):
    return lives.event(
        pending(),
        "FailedScaleUp",
        "no capacity",
        at(minutes),
        by="cluster-autoscaler",
        is_warning=True,
    )


def nominated(place):
    message = f"Pod should schedule on: {place}"
    return lives.event(pending(), "Nominated", message, at(-1), by="karpenter")


def purchases(page):
    return [item["title"] for item in page["attention"] if item["title"].startswith("Scale up")]


CASES = {
    "recent": (cluster(triggered(-14)), True),
    "stale": (cluster(triggered(-16)), False),
    "failed": (cluster(triggered(-2), failed(-1)), False),
    "tried again": (cluster(failed(-2), triggered(-1)), True),
    "cloud's name": (cluster(triggered(-3, CLOUD_NAME)), True),
    "taken by another pod": (cluster(triggered(-3, CLOUD_NAME), newest=at(-1)), False),
    "new claim": (cluster(nominated("nodeclaim/gpu-x")), True),
    "existing node": (cluster(nominated("nodeclaim/gpu-x, node/n1")), False),
}


@pytest.mark.parametrize(("objects", "is_coming"), CASES.values(), ids=CASES)
def test_node_is_awaited_everywhere_or_nowhere(reports, objects, is_coming):
    page = reports.page(objects)

    assert bool(page["underWay"]) == is_coming
    assert purchases(page) == ([] if is_coming else ["Scale up by 1 node"])
    for names in ((), ("ml/big-0",)):
        code, text = reports.text("why", objects, *names)
        assert (code, WAIT in text) == (1, is_coming)
        assert "no autoscaler" not in text


def test_request_for_too_few_nodes_leaves_the_rest_to_add(reports):
    objects = cluster(pending("big-1"), triggered(-1), triggered(-1, name="big-1"))

    page = reports.page(objects)

    assert [row["count"] for row in page["underWay"]["newNodes"]] == [1]
    assert purchases(page) == ["Scale up by 1 node"]
    assert "Wait for the autoscaler, or scale up yourself" in reports.text("why", objects)[1]


def test_input_without_events_shows_no_autoscaler(reports):
    assert "the input shows no autoscaler" in reports.text("why", cluster())[1]


@pytest.mark.parametrize(("launched", "code"), [("True", 0), ("False", 1)])
def test_claim_of_an_unknown_pool_is_awaited_unless_its_launch_failed(reports, launched, code):
    conditions = [lives.condition("Launched", launched, at(-1), "Reason", "text")]
    claim = lives.stored("karpenter.sh/v1", "NodeClaim", "gpu-x", {}, at(-1))
    claim["status"] = {"conditions": conditions}
    (small,) = nodes(1)
    small["status"]["capacity"]["nvidia.com/gpu"] = "1"
    objects = [small, pending(), nominated("nodeclaim/gpu-x"), claim]

    found, text = reports.text("why", objects, "job/ml/big", "--allow-scale-up")

    assert (found, "its scale-up failed; NodeClaim gpu-x" in text) == (code, bool(code))


@pytest.mark.parametrize(("case", "code"), [("failed", 1), ("tried again", 0)])
def test_scale_up_is_accepted_once_a_new_request_follows_the_failure(reports, case, code):
    assert reports.text("why", CASES[case][0], "job/ml/big", "--allow-scale-up")[0] == code
