"""An update is judged as `kubectl apply` leaves it, and every manifest gets a verdict."""

import json

import pytest

from springtide.cli.main import run
from springtide.wire.k8s.controllers.apply import three_way_merge
from tests.support.builders.applied import (
    Reports,
    job,
    manifest,
    node,
    running,
    service,
    stored,
    template,
)

NEXT = template(image="app:2")
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
CLAIM = {"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}}
A, B, C = ({"name": name} for name in "abc")


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def applied(last, nodes, workload=None):
    """Return the objects of a `workload` for which kubectl has last applied `last`."""
    first, *others = running(workload or last, nodes)
    first["metadata"]["annotations"] = {LAST_APPLIED: json.dumps(last)}
    return [first, *others]


@pytest.mark.parametrize(
    ("field", "old", "last", "new", "expected"),
    [
        ("labels", {"a": 1, "b": 1, "c": 1}, {"b": 1}, {"a": 2}, {"a": 2, "c": 1}),
        ("env", [A, B, C], [A, C], [A], [A, B]),
        ("containers", [A | {"x": 1}], None, [A | {"y": 2}], [A | {"x": 1, "y": 2}]),
        ("tolerations", [A, B], None, [A], [A]),
        ("volumes", [A | {"emptyDir": {}}], None, [A | {"nfs": {}}], [A | {"nfs": {}}]),
        ("strategy", {"rollingUpdate": {}}, None, {"type": "Recreate"}, {"type": "Recreate"}),
    ],
)
def test_a_field_is_removed_only_if_it_was_applied_last(field, old, last, new, expected):
    assert three_way_merge(old, last, new, field=field) == expected


@pytest.mark.parametrize(("mode", "count"), [("strategic", 1), ("server", 2)])
def test_the_server_tells_spread_constraints_apart_by_two_keys(mode, count):
    old, new = ([{"topologyKey": "zone", "whenUnsatisfiable": when}] for when in "ab")

    assert (
        len(three_way_merge(old, None, new, mode=mode, field="topologySpreadConstraints")) == count
    )


@pytest.mark.parametrize(
    ("replicas", "only_stored", "kind"),
    [
        (4, {}, "HasRoom"),
        (4, {"strategy": {"rollingUpdate": {"maxUnavailable": 0}}}, "Rollout"),
        (1, {"strategy": {"type": "Recreate"}}, "HasRoom"),
        (4, {"paused": True}, "Paused"),
    ],
)
def test_a_setting_that_only_the_stored_object_has_stays(reports, replicas, only_stored, kind):
    workload = service(replicas, **only_stored)
    cluster = [node("a", replicas), *applied(service(replicas), "a" * replicas, workload)]
    update = [service(replicas, NEXT)]

    assert reports.verdict(cluster, update)["cause"]["kind"] == kind
    assert reports.run("plan", cluster, update)[0] == (kind != "HasRoom")


def test_what_another_tool_has_added_is_no_change_but_a_removal_is(reports):
    annotated = service()
    annotated["spec"]["template"]["metadata"]["annotations"] = {"example.com/reloaded": "1"}

    kept = reports.verdict([node("a"), *applied(service(), "a", annotated)], [service()])
    removed = reports.verdict([node("a"), *applied(annotated, "a")], [service()])

    assert (kept["verdict"], removed["cause"]["kind"]) == ("Scheduled", "Rollout")


@pytest.mark.parametrize(
    ("kind", "gpus", "before", "after", "starts"),
    [
        ("StatefulSet", 8, (1, 8), (2, 4), False),
        ("StatefulSet", 12, (1, 8), (2, 4), True),
        ("Deployment", 8, (1, 4), (4, 1), False),
        ("Deployment", 10, (1, 4), (4, 1), True),
        ("Deployment", 7, (1, 4), (4, 1), True),
        ("Deployment", 16, (2, 8), (2, 4), False),
    ],
)
def test_why_and_plan_see_a_first_step_without_room(reports, kind, gpus, before, after, *, starts):
    old, new = (service(count, template(size), kind) for count, size in (before, after))
    cluster = [node("a", gpus), *applied(old, "a" * before[0])]

    assert reports.verdict(cluster, [new])["cause"]["kind"] == ("HasRoom" if starts else "Rollout")
    assert reports.run("plan", cluster, [new])[0] == (not starts)


def cron(schedule):
    return manifest(
        "batch/v1", "CronJob", {"schedule": schedule, "jobTemplate": {"spec": job()["spec"]}}
    )


def indexed(completions):
    return job(completionMode="Indexed", parallelism=2, completions=completions)


def with_claim():
    return service(kind="StatefulSet", volumeClaimTemplates=[CLAIM])


@pytest.mark.parametrize(
    ("last", "new", "field"),
    [
        (service(kind="StatefulSet"), with_claim(), "volumeClaimTemplates"),
        (with_claim(), service(kind="StatefulSet"), "volumeClaimTemplates"),
        (service(kind="StatefulSet"), service(kind="StatefulSet", serviceName="w"), "serviceName"),
        (job(parallelism=2), job(parallelism=2, completions=2), "completions"),
        (job(), job(podFailurePolicy={"rules": [{"action": "Ignore"}]}), "podFailurePolicy"),
        (job(), job(managedBy="example.com/other"), "managedBy"),
        (indexed(2), indexed(3), "parallelism"),
        (indexed(3), indexed(2), ""),
        (job(), job(completions=1, completionMode="NonIndexed"), ""),
        (None, service(minReadySeconds=600), "progressDeadlineSeconds"),
        (None, service(strategy={"rollingUpdate": {"maxUnavailable": "150%"}}), "100%"),
        (None, cron("TZ=UTC 0 3 * * *"), "timeZone"),
        (None, cron("0 25 * * *"), "hour"),
        (None, cron("*/5 1-3,7 ? JAN-mar mon"), ""),
        (None, manifest("autoscaling/v2beta2", "HorizontalPodAutoscaler", {}), "autoscaling/v2"),
        (None, stored(job(paralelism=1), uid=""), "paralelism"),
        (
            None,
            manifest("ray.io/v1", "RayCluster", {"headGroupSpec": {"template": NEXT}}, "A_b"),
            "name",
        ),
    ],
)
def test_the_api_server_checks_the_applied_object(reports, last, new, field):
    verdict = reports.verdict([node("a", 8), *(applied(last, "") if last else ())], [new])

    assert (verdict["verdict"], field in verdict["answer"]) == (
        "Never" if field else "StartsNow",
        True,
    )


def agent(gpus, **spec):
    value = service(pods=template(gpus, **spec), kind="DaemonSet")
    del value["spec"]["replicas"]
    return value


@pytest.mark.parametrize(
    ("cluster", "new", "code"),
    [
        ([], agent(1), 1),
        ([], agent(1, nodeSelector={"pool": "none"}), 0),
        (applied(agent(0), "a"), agent(1), 1),
        (applied(agent(0), "a"), agent(0), 0),
    ],
)
def test_a_daemon_set_that_starts_pods_on_existing_nodes_is_no_success(reports, cluster, new, code):
    for command in ("why", "plan"):
        assert reports.run(command, [node("a"), *cluster], [new, job(name="j")])[0] == code


def test_a_manifest_without_a_verdict_does_not_pass_on_another_job(reports, tmp_path, capsys):
    cluster = [node("a"), *running(job(), [""])]
    (tmp_path / "empty.yaml").write_text("# Nothing was rendered.\n")

    assert reports.run("why", cluster, [manifest("v1", "Service", {})])[0] == 0
    assert reports.run("why", cluster, [manifest("argoproj.io/v1", "WorkflowTemplate", {})])[0] == 1
    assert run(["why", "-f", f"{tmp_path}/cluster.json", "-f", f"{tmp_path}/empty.yaml"]) == 1
    assert "has no object" in capsys.readouterr().out


@pytest.mark.parametrize(("gpus", "code"), [(4, 0), (8, 1)])
def test_a_pod_that_names_its_node_is_checked_against_that_node(reports, gpus, code):
    pods = template(gpus, nodeName="a", restartPolicy="Never")
    tainted = node("a", 4) | {"spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}]}}

    for new in (
        manifest("v1", "Pod", pods["spec"]),
        manifest("batch/v1", "Job", {"template": pods}),
    ):
        for command in ("why", "plan"):
            assert reports.run(command, [tainted, node("b", 8)], [new])[0] == code


def test_a_repeated_key_is_read_as_by_kubectl(reports, tmp_path, capsys):
    reports.run("why", [node("a")])
    text = json.dumps(job()).replace('"name": "w"', '"name": "x", "name": "w"')
    (tmp_path / "job.yaml").write_text(f"--- {text}")

    assert (
        run(["why", "-f", f"{tmp_path}/cluster.json", "-f", f"{tmp_path}/job.yaml", "--warnings"])
        == 0
    )
    captured = capsys.readouterr()
    assert "Job default/w" in captured.out
    assert 'duplicate key "name"' in captured.err


def test_a_manifest_without_a_name_is_told_so_beside_null_annotations(reports, tmp_path, capsys):
    cluster = [node("a"), stored(job(), annotations=None)]
    reports.run("why", cluster, [job(), job(name="")])

    assert run(["why", f"{tmp_path}/cluster.json", f"{tmp_path}/manifest.json"]) == 1
    assert "has no name" in capsys.readouterr().out
