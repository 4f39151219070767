"""A report reads a real API server whose fair queuing gives its user very few seats."""

import json
import re

import pytest

from springtide.cli.main import run
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, assets, control_plane
from tests.support.builders.queued_jobs import gpu_node, pod_spec
from tests.support.harness.polling import eventually

PROGRAMS = assets()
FLOW_CONTROL = "/apis/flowcontrol.apiserver.k8s.io/v1"
QUEUES = {"queues": 128, "handSize": 6, "queueLengthLimit": 50}
"""Those of the level `global-default`, which serves users."""

pytestmark = [pytest.mark.skipif(PROGRAMS is None, reason=MISSING), pytest.mark.timeout(180)]


def confine_reader(plane, response):
    """Let the user `reader` read everything, on a priority level with one seat."""
    user = {"kind": "User", "name": "reader"}
    role = {"kind": "ClusterRole", "name": "cluster-admin"}
    binding = {"metadata": {"name": "reader"}, "roleRef": role, "subjects": [user]}
    plane.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding)
    limited = {"nominalConcurrencyShares": 1, "borrowingLimitPercent": 0, "limitResponse": response}
    level = {"metadata": {"name": "tight"}, "spec": {"type": "Limited", "limited": limited}}
    plane.create(f"{FLOW_CONTROL}/prioritylevelconfigurations", level)
    everything = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"]}
    rule = {
        "subjects": [{"kind": "User", "user": {"name": "reader"}}],
        "resourceRules": [everything | {"clusterScope": True}],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
    }
    spec = {"priorityLevelConfiguration": {"name": "tight"}, "matchingPrecedence": 100}
    schema = {"metadata": {"name": "tight"}, "spec": spec | {"rules": [rule]}}
    plane.create(f"{FLOW_CONTROL}/flowschemas", schema)
    eventually(lambda: plane.request("GET", f"{FLOW_CONTROL}/flowschemas/tight")["status"], bool)


@pytest.mark.parametrize(
    "response", [{"type": "Reject"}, {"type": "Queue", "queuing": QUEUES}], ids=["reject", "queue"]
)
def test_why_reads_every_kind_through_one_seat(response, tmp_path, capsys):
    options = PlaneOptions(api_flags=["--max-requests-inflight=100"])
    with control_plane(PROGRAMS, tmp_path, options) as plane:
        plane.create("/api/v1/nodes", gpu_node("a"))
        plane.create(
            "/api/v1/namespaces/default/pods", {"metadata": {"name": "p"}, "spec": pod_spec(9)}
        )
        confine_reader(plane, response)

        code = run(["why", "--kubeconfig", plane.kubeconfig("reader"), "-o", "json", "-v", "6"])

    printed = capsys.readouterr()
    report, statuses = json.loads(printed.out), re.findall(r"status=(\d+)", printed.err)
    assert (code, report["pods"][0]["pods"]) == (1, ["default/p"])
    assert not any("Not read" in note for note in report["input"]["notes"])
    assert "200" in statuses
    if response["type"] == "Queue":
        assert "429" not in statuses
    else:
        assert 0 < statuses.count("429") < statuses.count("200")
