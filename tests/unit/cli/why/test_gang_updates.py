"""`why` and `gang plan` predict the evictions of a rolling update as the scheduler makes them."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders.updating import updating
from tests.support.harness.reports import Reports

SURPLUS = "it is a surge pod that the update does not need"


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.fixture
def gang_plan(tmp_path, capsys):
    def execute(objects):
        path = tmp_path / "cluster.json"
        path.write_text(json.dumps({"kind": "List", "items": objects}))
        run(["gang", "plan", "-f", str(path)])
        return " ".join(capsys.readouterr().out.split())

    return execute


@pytest.mark.parametrize(
    ("objects", "evicts"),
    [
        pytest.param(updating(4, old="rrrr", new="p"), False, id="surge"),
        pytest.param(updating(4, old="rrr", new="rp", minReadySeconds=60), False, id="min ready"),
        pytest.param(updating(2, old="rr", new="p", paused=True), False, id="paused"),
        pytest.param(updating(2, old="rr", new="p"), True, id="maxUnavailable of 0"),
        pytest.param(updating(4, old="rrr", new="pp"), True, id="other room"),
    ],
)
def test_why_and_gang_plan_agree_on_the_victims(reports, gang_plan, objects, evicts):
    plan, (_, why) = gang_plan(objects), reports.text("why", objects, "deploy/w")

    assert ("preempted by default/w-new" in plan) == evicts
    assert ("starts after springtide-gang preempts Job default/train" in why) == evicts
    assert (SURPLUS in plan) == (SURPLUS in why) == (not evicts)


@pytest.mark.parametrize(("replicas", "is_named"), [(2, True), (4, False)])
def test_gang_plan_names_max_surge_if_the_strategy_is_the_cause(gang_plan, replicas, is_named):
    plan = gang_plan(updating(replicas, old="rr", new="p"))

    assert "2 pods would be evicted" in plan
    assert ("maxSurge" in plan and "Set maxUnavailable: 1" in plan) == is_named


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [("rrrt", "pp", "waiting for other pods to leave old3"), ("rrr", "lp", "w-new-0")],
)
def test_an_update_that_goes_on_is_not_called_stuck(reports, old, new, expected):
    objects = updating(4, old=old, new=new)

    assert expected in reports.text("why", objects, "deploy/w")[1]
    assert SURPLUS in reports.text("why", objects, "pod/w-new-1")[1]


@pytest.mark.parametrize("has_deployment", [False, True])
def test_why_warns_if_the_input_lacks_the_deployment(reports, has_deployment):
    *objects, deployment = updating(4, old="rrr", new="lp")

    _, report = reports.json("why", objects + [deployment] * has_deployment, "deploy/w")

    assert ("no eviction for its update is predicted" in str(report["problems"])) != has_deployment
    assert report["jobs"][0]["victims"] == []
