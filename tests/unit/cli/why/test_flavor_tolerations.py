"""A job that waits for quota will get the tolerations of its flavor."""

import pytest

from tests.support.builders import lives
from tests.support.builders.kueue import flavor, job, queue, running
from tests.support.harness.reports import Reports

TAINT = {"key": "pool", "value": "a", "effect": "NoSchedule"}


@pytest.mark.parametrize(("tolerations", "verdict"), [([TAINT], "WaitsForQuota"), ([], "Never")])
def test_only_a_taint_that_no_flavor_tolerates_rules_out_a_waiting_job(
    tmp_path, capsys, tolerations, verdict
):
    (node,) = lives.nodes(1)
    node["metadata"]["labels"]["pool"] = "a"
    node["spec"] = {"taints": [TAINT]}
    objects = [node, flavor("a", tolerations=tolerations), *queue("q", {"a": 4})]
    objects += [running("first", "q", "a", gpus=4), job("second", "q", gpus=4)]

    _, report = Reports(tmp_path, capsys).json("why", objects, "job/ml/second")

    assert report["jobs"][0]["verdict"] == verdict
