"""`doctor` and `consolidate` name a mark whose server is gone, and no other."""

import json

import pytest

from springtide.base.annotations import BOOKING_LABEL, OWNED_LABEL, PROTECTED_WITH
from springtide.base.taints import DELETION_TAINT
from springtide.engine.scaledown.drainability import HANDOVER_TAINT
from springtide.model.deletion_costs import COST_ANNOTATION, MANAGED_COST_ANNOTATION
from springtide.model.device_profile import MISMATCH_TAINT
from springtide.model.node_protection import SCALE_DOWN_DISABLED as DISABLED
from tests.integration.doctor.test_doctor import Cluster
from tests.support.builders.pools import node
from tests.support.harness.reports import Reports

PROTECTED = {DISABLED: "true", PROTECTED_WITH: DISABLED}
CURRENT, STALE = "2025-12-31T23:59:00Z", "2025-12-31T23:00:00Z"
SERVER = {
    "app.kubernetes.io/name": "springtide-autoscaler",
    "app.kubernetes.io/part-of": "springtide",
}


def pod(name, labels, node_name="a"):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "ops", "labels": labels},
        "spec": {"nodeName": node_name, "containers": [{"name": "c"}]},
        "status": {"phase": "Running"},
    }


def config_map(name, status):
    return {"metadata": {"name": name, "namespace": "ops"}, "data": {"status": json.dumps(status)}}


def autoscaler_status(time, writer="springtide"):
    status = {"writer": writer, "clusterWide": {"health": {"lastProbeTime": time}}}
    return config_map("springtide-autoscaler-status", status)


def findings(cluster):
    return [item for item in cluster.report().findings if item.check == "marks"]


def protected():
    cluster = Cluster()
    cluster.annotations |= PROTECTED
    cluster.pods.append(pod("springtide-placeholder-x", {OWNED_LABEL: "true"}))
    return cluster


@pytest.mark.parametrize("statuses", [[], [(STALE,)], [(CURRENT, "")]])
def test_a_protection_and_a_placeholder_without_an_autoscaler_are_findings(statuses):
    cluster = protected()
    cluster.configmaps += (autoscaler_status(*status) for status in statuses)

    on_node, placeholder = findings(cluster)

    assert f"its annotation {DISABLED} is on 1 node (a)" in on_node.message
    assert on_node.remedy == "If it was uninstalled, run springtide cleanup."
    assert placeholder.object == "Pod/ops/springtide-placeholder-x"


def test_a_pod_or_a_current_status_shows_that_the_autoscaler_runs():
    inside, outside = protected(), protected()
    inside.pods.append(pod("server", SERVER))
    outside.configmaps.append(autoscaler_status(CURRENT))

    assert findings(inside) == findings(outside) == []


def test_others_marks_are_not_named_and_an_inert_one_is_a_note():
    cluster = Cluster()
    cluster.annotations[DISABLED] = "true"
    cluster.nodes[0]["spec"] = {"taints": [{"key": DELETION_TAINT, "effect": "NoSchedule"}]}
    cluster.nodes[0]["metadata"]["labels"] = {BOOKING_LABEL: "v1-1"}

    assert findings(cluster) == []
    assert any(BOOKING_LABEL in note for note in cluster.report().used_notes)


@pytest.mark.parametrize(("time", "count"), [(CURRENT, 0), (STALE, 1)])
def test_the_status_tells_whether_the_gang_scheduler_runs_behind_volcano(time, count):
    cluster = Cluster()
    cluster.pods[0]["spec"]["schedulerName"] = "volcano"
    cluster.pods[0]["metadata"]["annotations"] |= {
        COST_ANNOTATION: "1",
        MANAGED_COST_ANNOTATION: "1",
    }
    cluster.configmaps.append(config_map("volcano-status", {"time": time}))

    assert ["--scheduler-name=volcano" in item.remedy for item in findings(cluster)] == [
        True
    ] * count


@pytest.mark.parametrize(("host", "has_other", "is_named"), [("a", 1, 1), ("b", 1, 0), ("a", 0, 0)])
def test_a_server_on_a_gpu_node_is_a_note_if_there_is_another_node(host, has_other, is_named):
    cluster = Cluster()
    cluster.nodes[0]["metadata"]["labels"] = {"gpu": "on"}
    cluster.nodes += [{"metadata": {"name": "b"}}] * has_other
    cluster.pods.append(pod("server", SERVER, host))

    assert sum(f"server on {host}" in note for note in cluster.report().used_notes) == is_named


@pytest.mark.parametrize("is_running", [False, True])
def test_consolidate_names_a_protection_whose_autoscaler_is_gone(tmp_path, capsys, is_running):
    idle = node("idle", {"kubernetes.azure.com/agentpool": "t4"}, annotations=PROTECTED)
    objects = [idle, node("a", {}, gpus=0), pod("server", SERVER if is_running else {})]

    _, text = Reports(tmp_path, capsys).text("consolidate", objects)

    assert (f"{DISABLED} is on 1 node (idle)" in " ".join(text.split())) != is_running


def test_an_anonymized_snapshot_of_a_running_autoscaler_raises_no_alarm(tmp_path, capsys):
    draining = node("a", {}, taints=[{"key": HANDOVER_TAINT, "effect": "NoSchedule"}])
    reports = Reports(tmp_path, capsys)
    _, snapshot = reports.text("snapshot", [draining, pod("server", SERVER)], "--anonymize")
    assert HANDOVER_TAINT in snapshot

    assert "cleanup" not in reports.text("consolidate", json.loads(snapshot)["items"])[1]


@pytest.mark.parametrize(("image", "count"), [("projecthami/hami", 1), ("ml/springtide", 0)])
def test_hamis_own_scheduler_does_not_pass_for_our_extender(image, count):
    cluster, labels = Cluster(), {"app.kubernetes.io/component": "hami-scheduler"}
    cluster.nodes[0]["spec"] = {
        "taints": [{"key": MISMATCH_TAINT, "value": "l4", "effect": "NoSchedule"}]
    }
    cluster.pods.append(pod("scheduler", labels))
    cluster.deployments[0]["metadata"]["labels"] = labels
    cluster.deployments[0]["spec"]["template"]["spec"]["containers"][0]["image"] = image

    assert len(findings(cluster)) == count
