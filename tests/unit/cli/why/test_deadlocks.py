"""Pods that work only together are judged together."""

import pytest

from bench.dra_forms import Form, in_form
from tests.support.builders import kueue, pools
from tests.support.builders.device_holders import on_the_day
from tests.support.builders.half_started import (
    child,
    job_pods,
    leader_worker_pods,
    member,
    nodes,
    training_job,
)
from tests.support.harness.reports import Reports

POOL = {"eks.amazonaws.com/nodegroup": "g"}
DEADLOCK = "It is deadlocked with PyTorchJob default/b: they hold each other's room"


@pytest.fixture
def reports(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "400")
    return Reports(tmp_path, capsys)


def pool(size, *, is_fixed=True):
    found = nodes(size)
    for item in found:
        item["metadata"]["labels"] = item["metadata"].get("labels", {}) | POOL
    group = {"name": "g", "nodeSelector": {"matchLabels": POOL}, "maxSize": size}
    limit = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}
    return [*found, limit] if is_fixed else found


def half(name, node, lacking=1, *, since="09:00", spec=None):
    objects = training_job(name=name, spec=spec, Master=[node], Worker=[""] * lacking)
    for pod in objects[1:]:
        pod["metadata"]["creationTimestamp"] = on_the_day(since)
        for condition in pod["status"]["conditions"]:
            condition["lastTransitionTime"] = on_the_day(since)
    return objects


def pair(**options):
    return [*half("a", "n0", **options), *half("b", "n1", **options)]


def replica(name, node):
    return member(name, child("ReplicaSet", "chat"), node, {})


def autoscaler_event(pod, reason, message):
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": pod, "namespace": "default"},
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": pod},
        "reason": reason,
        "message": message,
        "source": {"component": "cluster-autoscaler"},
        "type": "Normal",
        "lastTimestamp": on_the_day("11:58"),
    }


def ask(reports, cluster, name="pytorchjob/a"):
    code, report = reports.json("why", cluster, name, "--allow-waiting")
    return code, report["jobs"][0]


def advice(verdict):
    return [item["text"] for item in verdict["advice"]]


def test_two_jobs_that_each_hold_half_are_deadlocked(reports):
    code, verdict = ask(reports, [*pool(2), *pair()])

    assert (code, verdict["verdict"], verdict["outlook"]) == (1, "Never", "Blocked")
    assert verdict["answer"].startswith(DEADLOCK)
    assert verdict["evidence"][0] == "PyTorchJob default/b is on n1, and needs room for 1 more pod."
    assert verdict["evidence"][1].startswith("This job has held 8 GPUs for 3 hours")
    assert advice(verdict)[:2] == [
        "Stop PyTorchJob default/b, or shrink this job to 8 GPUs.",
        "Raise maxSize of group g from 2 to 4.",
    ]
    assert advice(verdict)[2].startswith("Gang scheduling prevents this")


def test_gpus_from_claims_give_the_same_advice(reports):
    *members, limit = pool(2)

    _, verdict = ask(reports, [*in_form([*members, *pair()], Form.CLAIMS), limit])

    assert verdict["answer"].startswith(DEADLOCK)
    assert advice(verdict)[0] == "Stop PyTorchJob default/b, or shrink this job to 8 GPUs."


def test_a_deadlock_in_a_fixed_pool_fails_at_once(reports):
    code, verdict = ask(reports, [*pool(2), *pair(since="11:59")])

    assert (code, verdict["cause"]["kind"], verdict["outlook"]) == (1, "Deadlock", "Waiting")


@pytest.mark.parametrize(
    ("since", "code", "expected"), [("11:46", 0, "StartsAfterScaleUp"), ("11:45", 1, "Never")]
)
def test_an_unseen_autoscaler_has_a_quarter_of_an_hour(reports, since, code, expected):
    status, verdict = ask(reports, [*pool(2, is_fixed=False), *pair(since=since)])

    assert (status, verdict["verdict"]) == (code, expected)
    assert verdict["answer"].startswith(DEADLOCK)
    assert advice(verdict)[1] == "Add 1 node to g yourself (the input shows no autoscaler)."


def test_the_list_the_page_and_a_pod_name_the_other_job(reports):
    cluster = [*pool(2), *pair()]

    listed, of_pod = (reports.text("why", cluster, *names)[1] for names in ((), ["a-worker-0"]))
    rows = {row["job"]: row for row in reports.page(cluster)["waiting"]}

    assert DEADLOCK in listed
    assert "because PyTorchJob default/a is deadlocked with PyTorchJob default/b" in of_pod
    assert rows["PyTorchJob/default/a"]["summary"].startswith(DEADLOCK)


def test_the_advice_stops_as_many_jobs_as_it_takes(reports):
    jobs = [*half("a", "n0", 2), *half("b", "n1", 2), *half("c", "n2", 2, since="10:00")]
    small = [*half("a", "n0"), *jobs[4:]]

    assert advice(ask(reports, [*pool(3), *jobs])[1])[0].startswith(
        "Stop PyTorchJob default/c and PyTorchJob default/b,"
    )
    assert advice(ask(reports, [*pool(3), *small])[1])[0].startswith("Stop PyTorchJob default/c,")


def test_a_job_that_will_end_resolves_it(reports):
    code, verdict = ask(reports, [*pool(3), *pair(), *job_pods("other", ["n2"])])

    assert (code, verdict["verdict"]) == (0, "WaitsForNodes")
    assert "This job has held 8 GPUs for 3 hours" in verdict["evidence"][-1]


def test_one_job_that_completes_resolves_it_for_the_next(reports):
    jobs = [*half("a", "n0", 2), *half("b", "n1"), *job_pods("other", ["n2"])]

    assert ask(reports, [*pool(3), *jobs])[1]["cause"]["kind"] == "NodesInUse"


def test_a_service_does_not_end(reports):
    _, verdict = ask(reports, [*pool(3), *pair(), replica("chat-0", "n2")])

    assert verdict["answer"].startswith(DEADLOCK)


def test_a_job_that_only_waits_for_a_service_is_not_deadlocked(reports):
    jobs = [
        *half("a", "n0", 2),
        *half("b", "n1", 2),
        replica("chat-0", "n2"),
        replica("chat-1", "n3"),
    ]

    assert ask(reports, [*pool(4), *jobs])[1]["verdict"] == "WaitsForNodes"


def test_a_free_node_resolves_it(reports):
    verdicts = [ask(reports, [*pool(3), *pair()], f"pytorchjob/{name}")[1] for name in "ab"]

    assert sorted(item["verdict"] for item in verdicts) == ["StartsNow", "WaitsForNodes"]


def test_elastic_jobs_work_with_what_they_have(reports):
    elastic = {"elasticPolicy": {"minReplicas": 1, "maxReplicas": 2}}
    jobs = [
        *training_job(name="a", spec=elastic, Worker=["n0", ""]),
        *training_job(name="b", spec=elastic, Worker=["n1", ""]),
    ]

    code, verdict = ask(reports, [*pool(2), *jobs])

    assert (code, verdict["verdict"]) == (0, "WaitsForNodes")
    assert "held" not in " ".join(verdict["evidence"])


def test_independent_pods_only_wait(reports):
    jobs = [*job_pods("a", ["n0", ""]), *job_pods("b", ["n1", ""])]

    assert ask(reports, [*pool(2), *jobs], "job/a")[0] == 0


def test_a_job_that_preempts_the_other_is_not_deadlocked(reports):
    urgent = half("a", "n0")
    for pod in urgent[1:]:
        pod["spec"]["priority"] = 100
    cluster = [*pool(2), *urgent, *half("b", "n1")]

    kinds = [ask(reports, cluster, f"pytorchjob/{name}")[1]["cause"]["kind"] for name in "ab"]

    assert kinds == ["Preemption", "NodesInUse"]


def test_a_half_started_job_that_only_waits_is_not_told_to_buy_first(reports):
    cluster = [*pool(2, is_fixed=False), *half("a", "n0"), *job_pods("other", ["n1"])]

    code, verdict = ask(reports, cluster)

    assert (code, verdict["withoutNewNodes"]) == (0, "WaitsForNodes")
    assert verdict["answer"].startswith("It is half started, and waits for nodes:")
    assert advice(verdict)[0].startswith("Wait for other jobs to end")


def test_an_autoscaler_that_refuses_both_jobs_resolves_nothing(reports):
    refusals = [
        autoscaler_event(
            name, "NotTriggerScaleUp", "pod didn't trigger scale-up: 1 max node group size reached"
        )
        for name in ("a-worker-0", "b-worker-0")
    ]

    code, verdict = ask(reports, [*pool(2, is_fixed=False), *pair(), *refusals])

    assert (code, verdict["cause"]["kind"]) == (1, "Deadlock")
    assert verdict["answer"].startswith(DEADLOCK)
    assert advice(verdict)[1] == "Add 1 node to g yourself."


@pytest.mark.parametrize("is_fixed", [True, False])
def test_a_node_that_is_coming_for_one_job_resolves_it_for_both(reports, is_fixed):
    event = autoscaler_event(
        "b-worker-0", "TriggeredScaleUp", "pod triggered scale-up: [{other 0->1 (max: 1)}]"
    )
    cluster = [*pool(2, is_fixed=is_fixed), *pair(), event]

    kinds = {ask(reports, cluster, f"pytorchjob/{name}")[1]["cause"]["kind"] for name in "ab"}

    assert kinds.isdisjoint({"Deadlock", "HalfStarted"})


@pytest.mark.parametrize(("gpus", "kind"), [("16", "Deadlock"), ("32", "ScaleUp")])
def test_karpenter_resolves_it_unless_its_pool_is_full(reports, gpus, kind):
    members = nodes(2)
    for node in members:
        node["metadata"]["labels"] = {"karpenter.sh/nodepool": "gpu"}
    node_pool = pools.node_pool(limits={"nvidia.com/gpu": gpus})

    _, verdict = ask(reports, [*members, node_pool, *pair(since="11:59")])

    assert verdict["cause"]["kind"] == kind


@pytest.mark.parametrize(("since", "kind"), [("11:26", "NodesInUse"), ("11:25", "Deadlock")])
def test_kueue_has_time_to_evict_one_of_the_jobs(reports, since, kind):
    cluster = [*pool(2), *pair(since=since), kueue.flavor("f"), *kueue.queue("q", {"f": 32})]
    for name in "ab":
        workload = kueue.running(name, "q", "f", pods=2, gpus=8)
        owner = {"apiVersion": "kubeflow.org/v1", "kind": "PyTorchJob", "name": name}
        owner |= {"uid": f"PyTorchJob-{name}", "controller": True}
        workload["metadata"] |= {"namespace": "default", "ownerReferences": [owner]}
        cluster.append(workload)

    assert ask(reports, cluster)[1]["cause"]["kind"] == kind


def test_two_jobs_that_each_hold_half_of_a_quota_are_deadlocked(reports):
    hard = {"requests.nvidia.com/gpu": "16"}
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "spec": {"hard": hard}}
    quota |= {
        "metadata": {"name": "q", "namespace": "default"},
        "status": {"hard": hard, "used": hard},
    }
    created = [item for item in pair() if "worker" not in item["metadata"]["name"]]

    code, verdict = ask(reports, [*pool(4), quota, *created])

    assert (code, verdict["cause"]["kind"]) == (1, "Deadlock")
    assert advice(verdict)[0].startswith("Stop PyTorchJob default/b")


def test_another_job_is_blocked_by_the_deadlock(reports):
    code, verdict = ask(reports, [*pool(2), *pair(), *job_pods("c", [""])], "job/c")

    assert code == 1
    assert verdict["answer"].startswith(
        "It is blocked by PyTorchJob default/b and PyTorchJob default/a"
    )
    assert advice(verdict)[0] == "Stop PyTorchJob default/b."


def test_a_new_deadlock_is_not_blamed_for_another_job(reports):
    cluster = [*pool(2), *pair(since="11:46"), *job_pods("c", [""])]

    assert ask(reports, cluster, "job/c")[1]["verdict"] == "WaitsForNodes"


def test_a_job_that_fits_no_node_keeps_its_own_cause(reports):
    cluster = [*pool(2), *pair(), *job_pods("c", [""], gpus=16)]

    assert ask(reports, cluster, "job/c")[1]["cause"]["kind"] == "PodFitsNowhere"


@pytest.mark.parametrize(
    ("is_fixed", "more"),
    [
        (True, "Raise maxSize of group g from 2 to 4."),
        (False, "Add 2 nodes to g yourself (the input shows no autoscaler)."),
    ],
)
def test_a_job_that_is_too_large_holds_its_nodes_in_vain(reports, is_fixed, more):
    job = training_job(name="a", Master=["n0"], Worker=["n1", "", ""])

    code, verdict = ask(reports, [*pool(2, is_fixed=is_fixed), *job])

    assert (code, verdict["cause"]["kind"]) == (1, "HalfStarted")
    assert "it needs 4 pods at once" in verdict["answer"]
    assert advice(verdict)[:2] == ["Stop it, or shrink this job to 16 GPUs.", more]


def test_a_cordoned_node_is_the_cause_of_a_half_started_job(reports):
    first, second = pool(2, is_fixed=False)
    second["spec"] = {"unschedulable": True}

    _, verdict = ask(reports, [first, second, *half("a", "n0")])

    assert "cordoned" in " ".join([verdict["answer"], *verdict["evidence"]])
    assert advice(verdict)[0] == "Uncordon node n1."


def test_the_groups_of_a_leader_worker_set_block_each_other(reports):
    cluster = [*pool(2), *leader_worker_pods(["n0", ""], ["n1", ""])]

    code, verdict = ask(reports, cluster, "leaderworkerset/llm")

    assert code == 1
    assert verdict["answer"].startswith("It is deadlocked: its groups 0 and 1 hold")
    assert advice(verdict)[0].startswith("Lower its replicas")


def test_a_group_has_no_room_beside_a_complete_one(reports):
    cluster = [*pool(3), *leader_worker_pods(["n0", "n1"], ["n2", ""])]

    _, verdict = ask(reports, cluster, "leaderworkerset/llm")

    assert "its group 1 needs 2 pods at once" in verdict["answer"]
    assert advice(verdict)[0] == "Lower its replicas, so that each group gets all its pods."


def test_a_job_that_lacks_only_a_pod_without_devices_is_not_told_to_shrink(reports):
    jobs = [*training_job(name="a", Worker=["n0"], Master=[""]), *half("b", "n1")]
    worker, master, other = (jobs[index]["spec"]["containers"][0] for index in (1, 2, 4))
    whole = {"cpu": pool(1)[0]["status"]["allocatable"]["cpu"], "nvidia.com/gpu": "8"}
    worker["resources"]["requests"] = other["resources"]["requests"] = whole
    master["resources"] = {"requests": {"cpu": "1"}}

    _, verdict = ask(reports, [*pool(2), *jobs])

    assert advice(verdict)[0] == "Stop PyTorchJob default/b."
