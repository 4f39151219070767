"""The manifest of a workload that is running is a rollout."""

import json

import pytest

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
from tests.support.builders.queued_jobs import GPU, gpu_pool

NEXT = template(image="app:2")
ONE_AT_A_TIME = {"rollingUpdate": {"maxUnavailable": 1}}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def full(replicas, spare=0, kind="Deployment", gpus=1):
    """Return nodes of which all but the spare ones run a replica."""
    names = [f"n{index}" for index in range(replicas + spare)]
    workload = service(replicas, template(gpus), kind)
    return [*(node(name, gpus, pool="gpu") for name in names), *running(workload, names[:replicas])]


@pytest.mark.parametrize(
    ("replicas", "spare", "strategy", "expected"),
    [
        (1, 0, {}, "Never"),
        (3, 0, {}, "Never"),
        (3, 1, {}, "StartsNow"),
        (4, 0, {}, "StartsNow"),
        (1, 0, ONE_AT_A_TIME, "StartsNow"),
        (1, 0, {"rollingUpdate": {"maxSurge": 0}}, "StartsNow"),
        (2, 0, {"type": "Recreate"}, "StartsNow"),
    ],
)
def test_a_new_image_needs_room_for_the_surge(reports, replicas, spare, strategy, expected):
    verdict = reports.verdict(full(replicas, spare), [service(replicas, NEXT, strategy=strategy)])

    assert verdict["verdict"] == expected
    assert ("maxUnavailable" in verdict["remedy"]) == (expected == "Never")


def test_a_live_cluster_shows_the_old_template_in_its_replica_set(reports):
    cluster = [item for item in full(1) if item["kind"] != "Deployment"]

    assert reports.verdict(cluster, [service(1, NEXT)])["verdict"] == "Never"
    assert reports.verdict(cluster, [service(1)])["verdict"] == "Scheduled"


def test_the_defaults_of_the_api_server_are_no_change(reports):
    defaulted = template("1000m", dnsPolicy="ClusterFirst", securityContext={})
    cluster = [node("a"), *running(service(1, defaulted), ["a"])]

    assert reports.verdict(cluster, [service(1)])["verdict"] == "Scheduled"


def test_a_smaller_pod_must_still_start_before_an_old_one_ends(reports):
    verdict = reports.verdict(full(2, gpus=4), [service(2, template(1))])

    assert verdict["verdict"] == "Never"
    assert "rollout" in verdict["answer"]


def test_every_new_pod_must_fit_in_the_end(reports):
    cluster = [*full(2), node("large", 2)]
    update = service(2, template(2), strategy=ONE_AT_A_TIME)

    verdict = reports.verdict(cluster, [update])

    assert (verdict["verdict"], "rollout" in verdict["answer"]) == ("Never", False)


@pytest.mark.parametrize(("gpus", "expected"), [(4, "Never"), (5, "StartsNow")])
def test_the_last_old_pod_runs_beside_all_new_ones(reports, gpus, expected):
    cluster = [node("a", gpus), *running(service(2), ["a", "a"])]

    assert reports.verdict(cluster, [service(2, template(2))])["verdict"] == expected


@pytest.mark.parametrize(("nodes", "expected"), [(["a", "b"], "Never"), (["b", "a"], "StartsNow")])
def test_a_stateful_set_replaces_its_highest_ordinal_first(reports, nodes, expected):
    old = running(service(2, template(3), "StatefulSet"), nodes)
    update = service(2, template(2, nodeSelector={"pool": "new"}), "StatefulSet")

    verdict = reports.verdict([node("a", 4, pool="new"), node("b", 3), *old], [update])

    assert verdict["verdict"] == expected


def test_the_surge_is_planned_and_uses_quota(reports):
    hard = {f"requests.{GPU}": "2"}
    quota = stored(manifest("v1", "ResourceQuota", {"hard": hard}), {"hard": hard, "used": hard})
    update = [service(2, NEXT)]

    (group,) = reports.run("plan", [*full(2), gpu_pool(9)], update)[1]["groups"]

    assert group["sizeAfter"] - group["sizeBefore"] == 1
    assert "rollout" in reports.verdict([*full(2, 1), quota], update)["answer"]
    assert reports.run("why", [*full(2), quota], [service(2, NEXT, strategy=ONE_AT_A_TIME)])[0] == 0


@pytest.mark.parametrize(("surge", "expected"), [(1, "Unknown"), (0, "StartsNow")])
def test_a_long_rollout_stalls_if_the_quota_denies_its_surge(reports, surge, expected):
    hard = {f"requests.{GPU}": "6"}
    quota = stored(manifest("v1", "ResourceQuota", {"hard": hard}), {"hard": hard, "used": hard})
    update = service(6, NEXT, strategy={"rollingUpdate": {"maxSurge": surge}})

    assert reports.verdict([*full(6, 2), quota], [update])["verdict"] == expected


def test_usage_counts_the_old_pods(reports):
    with_update = reports.run("usage", full(2), [service(2, template(8))])[1]
    without = reports.run("usage", full(2))[1]

    assert with_update | {"input": None} == without | {"input": None}


def test_a_manifest_without_replicas_keeps_their_number(reports):
    update = service(1, NEXT)
    del update["spec"]["replicas"]

    assert len(reports.verdict(full(3, 1), [update])["pending"]) == 3


@pytest.mark.parametrize(
    ("gpus", "strategy", "expected"),
    [
        (1, {}, "StartsNow"),
        (2, {}, "Never"),
        (2, {"type": "OnDelete"}, "Scheduled"),
        (2, {"rollingUpdate": {"partition": 2}}, "Scheduled"),
    ],
)
def test_a_stateful_set_replaces_its_pods_in_place(reports, gpus, strategy, expected):
    update = service(2, template(gpus, "app:2"), "StatefulSet", updateStrategy=strategy)

    assert reports.verdict(full(2, kind="StatefulSet"), [update])["verdict"] == expected


@pytest.mark.parametrize(
    ("settings", "expected"),
    [({}, "Never"), ({"rollingUpdate": {}}, "Never"), ({"rollingUpdate": None}, "Scheduled")],
)
def test_on_delete_must_remove_the_stored_rolling_update(reports, settings, expected):
    defaults = {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}
    stored = service(1, template(), "StatefulSet", updateStrategy=defaults)
    stored["metadata"]["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": "{}"}
    update = service(1, NEXT, "StatefulSet", updateStrategy={"type": "OnDelete"} | settings)

    verdict = reports.verdict([node("a"), *running(stored, ["a"])], [update])

    assert verdict["verdict"] == expected
    assert ("rollingUpdate: null" in verdict["answer"]) == (expected == "Never")


def test_a_stuck_rollout_is_recognized(reports):
    _, *new = running(service(1, NEXT), [""], "new")

    verdict = reports.verdict([*full(1), *new], (), "deploy/w")

    assert (verdict["verdict"], "maxUnavailable" in verdict["remedy"]) == ("Never", True)


def pinned_job(*, is_applied):
    value = job()
    value["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "a"}
    applied = json.dumps(value if is_applied else job())
    return stored(value, annotations={"kubectl.kubernetes.io/last-applied-configuration": applied})


def test_a_job_may_keep_what_a_queue_added_and_change_its_size_while_suspended(reports):
    nodes = [node("a", 8)]

    assert (
        reports.verdict([*nodes, pinned_job(is_applied=False)], [job()])["verdict"] == "StartsNow"
    )
    assert reports.verdict([*nodes, stored(job(suspend=True))], [job(2)])["verdict"] == "StartsNow"


def other_selector():
    value = service(1)
    value["spec"]["selector"]["matchLabels"]["v"] = value["spec"]["template"]["metadata"]["labels"][
        "v"
    ] = "2"
    return value


@pytest.mark.parametrize(
    ("cluster", "update", "field"),
    [
        (full(1, 1), other_selector(), "spec.selector"),
        (
            [item for item in full(1, 1) if item["kind"] != "Deployment"],
            other_selector(),
            "selector",
        ),
        ([stored(job(suspend=True))], job(image="app:2"), "spec.template"),
        ([stored(job(completions=1))], job(completions=2), "spec.completions"),
        ([pinned_job(is_applied=True)], job(), "spec.template"),
        (running(job(), ["a"]), job(image="app:2"), "spec.template"),
        (
            [stored(job(), {"conditions": [{"type": "Complete", "status": "True"}]})],
            job(),
            "has ended",
        ),
        ([], service(strategy={"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 0}}), "both 0"),
        ([], service(strategy={"type": "Recreate", "rollingUpdate": {}}), "rollingUpdate"),
    ],
)
def test_an_update_that_cannot_be_applied_is_rejected(reports, cluster, update, field):
    verdict = reports.verdict([node("a", 8), *cluster], [update])

    assert (verdict["verdict"], field in verdict["answer"]) == ("Never", True)


@pytest.mark.parametrize(("priority", "expected"), [(0, "Never"), (10, "StartsAfterPreemption")])
def test_a_new_pod_of_higher_priority_preempts_its_own_old_one(reports, priority, expected):
    update = service(1, template(image="app:2", priority=priority))

    assert reports.verdict(full(1), [update])["verdict"] == expected
