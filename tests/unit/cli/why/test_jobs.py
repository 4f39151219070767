"""`why` gives a job one verdict, with which `plan` and `headroom` agree."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders import kueue
from tests.support.builders.queued_jobs import (
    GPU,
    api_object,
    batch_job,
    gpu_node,
    gpu_pool,
    pod_spec,
    queue,
    stored_gang,
    volcano_job,
)

NODES = [gpu_node("a"), gpu_node("b")]
ETL = stored_gang("etl", ["a"])
STORED = {"uid": "uid-old", "creationTimestamp": "2026-03-01T10:00:00Z"}


@pytest.fixture
def command(tmp_path, capsys):
    def execute(name, objects, *options, output="json"):
        path = tmp_path / "input.json"
        path.write_text(json.dumps([*NODES, *objects]))
        code = run([name, "-f", str(path), "-o", output, *options])
        captured = capsys.readouterr()
        if code > 1:
            return code, captured.err
        return code, json.loads(captured.out) if output == "json" else captured.out

    return execute


@pytest.fixture
def verdict(command):
    def execute(*objects, name=None):
        code, report = command("why", objects, *filter(None, [name]))
        (job,) = report["jobs"]
        assert (code == 0) == report["fits"] == (job["verdict"] in {"StartsNow", "Scheduled"})
        return job

    return execute


def added(report):
    return sum(group["sizeAfter"] - group["sizeBefore"] for group in report["groups"])


@pytest.mark.parametrize(
    ("sizes", "expected", "nodes"),
    [
        ((1, 16, 2), "StartsNow", 0),
        ((3, 32, 4), "StartsAfterScaleUp", 2),
        ((2, 16, 4), "WaitsForQuota", 0),
        ((2, 32, 2), "WaitsForNodes", 0),
        ((3, 16, 9), "Never", 0),
        ((3, 32, 2), "Never", 0),
        ((3, 24, 2), "Never", 0),
    ],
)
def test_verdict_exit_codes_and_plan_agree(command, verdict, sizes, expected, nodes):
    pods, capability, max_size = sizes
    objects = [*ETL, queue("team", capability), gpu_pool(max_size), volcano_job("train", pods)]

    job = verdict(*objects)

    assert (job["job"], job["verdict"]) == ("Job/default/train", expected)
    assert sum(item["nodes"] for item in job["scaleUp"]) == nodes
    assert added(command("plan", objects)[1]) == nodes
    assert command("why", objects, "--allow-scale-up")[0] == (not expected.startswith("Starts"))
    assert command("why", objects, "--allow-waiting")[0] == (expected == "Never")


def test_a_waiting_job_names_the_missing_quota_and_its_holders(command, verdict):
    objects = [*ETL, *stored_gang("eval", ["b"], 2), queue("team", 16), volcano_job("train", 1)]

    (shortfall,) = verdict(*objects)["shortfalls"]
    text = command("why", objects, output="table")[1]

    assert (shortfall["resource"], shortfall["requested"], shortfall["missing"]) == (GPU, 8, 2)
    assert " ".join(text.split()).startswith(
        "Job default/train (1 pod of 8 GPUs) waits for 2 more nvidia.com/gpu of quota in Volcano's "
        "queue team, used by "
        "default/etl (8) and default/eval (2). To start it now, raise the capability of queue team "
        "to 18 nvidia.com/gpu."
    )
    assert text.count("waits for") == 1


def test_the_capability_of_a_parent_counts_the_jobs_of_siblings(verdict):
    queues = [queue("org", 12), queue("team", parent="org"), queue("other", parent="org")]

    job = verdict(*queues, *stored_gang("etl", ["a"], queue="other"), volcano_job("train", 1))

    assert job["shortfalls"][0]["holders"] == [{"job": "default/etl", "amount": 8}]
    assert "queue org to 16" in job["remedy"]


def test_a_job_that_names_no_queue_is_in_the_default_one(verdict):
    assert verdict(queue("default", 4), volcano_job("train", 1, queue=""))["verdict"] == "Never"


def test_other_schedulers_ignore_the_default_queue(verdict):
    assert verdict(queue("default", 4), batch_job("train", 1))["verdict"] == "StartsNow"


def test_an_elastic_job_starts_what_its_queue_allows(verdict):
    job = verdict(queue("team", 8), volcano_job("train", 2, minimum=1))

    assert (job["verdict"], job["starting"]) == ("WaitsForQuota", 1)


def test_an_enqueued_job_holds_its_quota_against_a_higher_priority(verdict):
    earlier = stored_gang("etl", [""], phase="Inqueue")

    job = verdict(queue("team", 8), *earlier, volcano_job("train", 1, priority=9))

    assert job["shortfalls"][0]["holders"] == [{"job": "default/etl", "amount": 8}]


def test_the_unused_guarantee_of_another_queue_is_not_promised(verdict):
    other = queue("other", guarantee={"resource": {GPU: 12}})
    job = volcano_job("train", 1)
    job["spec"]["schedulerName"] = "springtide-gang"

    entry = verdict(queue("team"), other, job)

    assert (entry["verdict"], entry["provisional"]) == ("Unknown", "StartsNow")
    assert "guarantees" in entry["remedy"]


def test_a_job_stays_in_the_node_groups_of_its_queue(verdict):
    groups = {"requiredDuringSchedulingIgnoredDuringExecution": ["x"]}
    inside = gpu_node("c", **{"volcano.sh/nodegroup-name": "x"})
    objects = [inside, queue("team", affinity={"nodeGroupAffinity": groups})]

    assert verdict(*objects, volcano_job("train", 1))["verdict"] == "StartsNow"
    assert verdict(*objects, volcano_job("train", 2))["verdict"] == "Never"


@pytest.mark.parametrize(
    ("objects", "remedy"),
    [
        ([queue("team", 8), volcano_job("train", 2)], "Raise the capability of queue team to 16"),
        ([queue("other"), volcano_job("train", 1)], "Submit the job to an open queue"),
        (
            [queue("team"), gpu_pool(3), volcano_job("train", 5)],
            "at most 3 pods, or raise maxSize of group gpu from 3 to 5",
        ),
        (
            [gpu_pool(3), batch_job("train", 5)],
            "at most 3 pods, or raise maxSize of group gpu from 3 to 5",
        ),
        ([gpu_pool(3), batch_job("train", 1, 10)], "8 instead of 10"),
        ([batch_job("train", 1, nodeSelector={"zone": "x"})], "zone"),
    ],
)
def test_a_job_that_can_never_start_gets_the_smallest_change(verdict, objects, remedy):
    job = verdict(*objects)

    assert job["verdict"] == "Never"
    assert remedy in job["remedy"]


@pytest.mark.parametrize(("hard", "expected"), [(8, "WaitsForQuota"), (4, "Never")])
def test_a_resource_quota_delays_or_rules_out_a_job(verdict, hard, expected):
    amounts = {f"requests.{GPU}": hard}
    quota = api_object("v1", "ResourceQuota", "gpus", {"hard": amounts}, {"used": amounts})

    job = verdict(*ETL, queue("team"), quota, batch_job("train", 1))

    assert job["verdict"] == expected
    assert "default/gpus" in job["answer"] + job["remedy"]


def test_earlier_pending_pods_come_first(verdict):
    earlier = stored_gang("etl", ["", ""], phase="Inqueue")

    job = verdict(queue("team"), gpu_pool(9), *earlier, batch_job("train", 1))

    assert job["scaleUp"] == [{"group": "gpu", "nodes": 1}]


def test_a_manifest_is_judged_without_the_stuck_jobs_of_the_cluster(verdict):
    stuck = volcano_job("old", 9)
    stuck["metadata"] |= STORED

    assert verdict(queue("team", 16), stuck, volcano_job("train", 1))["verdict"] == "StartsNow"


def test_missing_queues_leave_only_their_jobs_unknown(command):
    objects = [volcano_job("train", 1), batch_job("plain", 1)]

    code, report = command("why", objects, "--allow-waiting")

    verdicts = {job["job"]: job["verdict"] for job in report["jobs"]}
    assert verdicts == {"Job/default/train": "Unknown", "Job/default/plain": "StartsNow"}
    assert (code, command("why", objects, "--allow-incomplete")[0]) == (1, 0)


def test_a_foreign_scheduling_gate_is_never_allowed(command):
    objects = [batch_job("train", 1, schedulingGates=[{"name": "example.com/hold"}])]

    code, report = command("why", objects, "--allow-waiting", "--allow-incomplete")

    assert (code, report["jobs"][0]["verdict"]) == (1, "Unknown")


def test_a_pod_that_is_no_job_still_fails_the_check(command):
    bare = api_object("v1", "Pod", "huge", pod_spec(99))

    assert command("why", [bare, batch_job("train", 1)], "--allow-waiting")[0] == 1


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("job/etl", "Scheduled"),
        ("pg/etl", "Scheduled"),
        ("Jobs/default/etl", "Scheduled"),
        ("vcjob/train", "Never"),
        ("job.batch/train", "StartsNow"),
    ],
)
def test_jobs_are_named_as_in_kubectl(verdict, name, expected):
    objects = [*ETL, queue("team", 8), volcano_job("train", 2), batch_job("train", 1)]

    assert verdict(*objects, name=name)["verdict"] == expected


def test_a_pod_in_a_namespace_that_is_named_like_a_kind_comes_first(command):
    pod = api_object("v1", "Pod", "train", pod_spec(1), {"phase": "Pending"}, namespace="job")

    _, report = command("why", [pod, batch_job("train", 1)], "job/train")

    assert (report["jobs"], report["pods"][0]["pods"]) == ([], ["job/train"])


def test_a_deployment_is_found_by_the_pods_of_its_replica_set(verdict):
    owners = [{"kind": "ReplicaSet", "name": "web-5d", "uid": "rs", "controller": True}]
    metadata = {"ownerReferences": owners, "labels": {"pod-template-hash": "5d"}, "uid": "p"}
    pod = api_object("v1", "Pod", "web-5d-x", pod_spec(1), {"phase": "Pending"}, **metadata)

    assert verdict(pod, name="deploy/web")["pending"] == ["default/web-5d-x"]


def test_a_named_job_that_is_malformed_is_unknown(verdict):
    assert verdict(batch_job("train", -1), name="job/train")["verdict"] == "Unknown"


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("job/trian", "Did you mean job/default/train?"),
        ("job/train", "Use job.batch/train or vcjob"),
    ],
)
def test_an_unknown_or_ambiguous_name_is_a_usage_error(command, name, message):
    code, error = command("why", [volcano_job("train", 2), batch_job("train", 1)], name)

    assert code == 2
    assert message in " ".join(error.split())


def test_headroom_of_a_queue_is_the_lesser_of_quota_and_fit(command):
    closed = queue("closed") | {"status": {"state": "Closed"}}
    queues = [queue("team", 12), queue("large", 64), queue("free"), closed]

    _, report = command("headroom", [*ETL, *queues])

    rooms = {
        r["queue"]: (r["used"], r["quotaLeft"], r["fits"], r["canStart"]) for r in report["queues"]
    }
    assert rooms == {
        "team": (8, 4, 8, 4),
        "large": (0, 64, 8, 8),
        "free": (0, None, 8, 8),
        "closed": (0, 0, 8, 0),
    }


def test_headroom_of_a_manifest_is_capped_by_its_queue(command, tmp_path):
    manifest = tmp_path / "job.json"
    manifest.write_text(json.dumps(volcano_job("train", 1, 2)))

    _, report = command("headroom", [*ETL, queue("team", 12)], "--manifest", str(manifest))

    (ask,) = report["asks"]
    assert ask["more"] == 2
    assert "quota of Volcano's queue team" in [limit["reason"] for limit in ask["limits"]]


def more_by_workload(report):
    return {ask["name"]: ask["more"] for ask in report["asks"] if ask["source"] != "Ladder"}


def test_headroom_of_equal_workloads_is_capped_by_the_queue_of_each(command):
    gangs = [*stored_gang("etl", ["a"], 2), *stored_gang("eval", ["a"], 2, queue="free")]

    _, report = command("headroom", [*gangs, queue("team", 7), queue("free")])

    assert more_by_workload(report) == {"default/etl": 2, "default/eval": 6}


def running_pod(job, **spec):
    owners = [{"kind": "Job", "name": job, "uid": f"uid-{job}", "controller": True}]
    metadata = {"namespace": "ml", "uid": f"{job}-0", "ownerReferences": owners}
    spec = pod_spec(1, nodeName="a", **spec)
    return api_object("v1", "Pod", job, spec, {"phase": "Running"}, **metadata)


def test_headroom_of_a_workload_is_capped_by_the_flavors_of_kueue_that_it_can_use(command):
    objects = [
        gpu_node("c") | {"metadata": {"name": "c", "labels": {"pool": "spot"}}},
        *(kueue.flavor(name) for name in ("gpu", "spot")),
        *kueue.queue("q", {"gpu": 5, "spot": 2}),
        *(kueue.running(name, "q", "gpu") for name in ("etl", "pinned")),
        running_pod("etl"),
        running_pod("pinned", nodeSelector={"pool": "gpu"}),
        running_pod("outside"),
    ]

    _, report = command("headroom", objects)

    assert more_by_workload(report) == {"ml/etl": 3 + 2, "ml/pinned": 3, "ml/outside": 21}


def test_headroom_does_not_combine_the_quota_of_two_flavors_for_one_pod(command, tmp_path):
    manifest = tmp_path / "job.json"
    manifest.write_text(json.dumps(kueue.job("train", "q", pod={"requests": {"cpu": 1}})))
    flavors = [
        {
            "name": name,
            "resources": [
                {"name": "cpu", "nominalQuota": cpus},
                {"name": GPU, "nominalQuota": gpus},
            ],
        }
        for name, cpus, gpus in (("x", 1, 8), ("y", 8, 1))
    ]
    groups = [{"coveredResources": ["cpu", GPU], "flavors": flavors}]
    objects = [kueue.flavor(name, nodeLabels={}) for name in "xy"]
    objects += kueue.queue("q", {}, resourceGroups=groups)

    _, report = command("headroom", objects, "--manifest", str(manifest))

    assert more_by_workload(report) == {"ml/train": 2}


@pytest.mark.parametrize(("pods", "nodes", "is_satisfied"), [(3, 1, True), (2, 0, False)])
def test_min_resources_cause_a_scale_up_only_for_pods_that_exist(
    command, pods, nodes, is_satisfied
):
    gang = stored_gang("big", [""] * pods, phase="Pending", minMember=1, minResources={GPU: 24})
    small = batch_job("small", int(not is_satisfied), 1)

    _, report = command("plan", [queue("team"), gpu_pool(9), *gang, small])

    assert (added(report), report["isSatisfied"]) == (nodes, is_satisfied)
    assert not report["stuck"]


@pytest.mark.parametrize(
    ("queues", "text"),
    [
        ([queue("team", "many")], "queue team is malformed"),
        ([queue("org", "many"), queue("team", parent="org")], "queue org is malformed"),
        ([queue("org", parent="team"), queue("team", parent="org")], "team > org > team"),
        (
            [queue("org", 8), queue("team", parent="org"), queue("etl", "many", parent="org")],
            "queue etl is malformed",
        ),
    ],
)
def test_a_broken_queue_leaves_only_the_jobs_that_depend_on_it_unknown(command, queues, text):
    objects = [*queues, queue("other"), *stored_gang("etl", ["a"], queue="etl"), gpu_pool(9)]
    objects += [volcano_job("train", 1), volcano_job("eval", 1, queue="other")]

    code, report = command("why", objects, "job/train", "--allow-waiting")

    assert (code, report["jobs"][0]["verdict"]) == (1, "Unknown")
    assert text in report["jobs"][0]["answer"]
    assert command("why", objects, "job/eval")[0] == 0
    assert added(command("plan", objects)[1]) == 0


def test_a_job_in_the_only_queue_is_unknown_if_that_is_malformed(verdict):
    job = verdict(queue("default", "many"), volcano_job("train", 1, queue=""))

    assert job["verdict"] == "Unknown"


@pytest.mark.parametrize(
    ("capability", "opts_in", "expected"),
    [(8, "true", "WaitsForQuota"), (16, "true", "StartsNow"), (16, "false", "Unknown")],
)
def test_volcano_removes_its_gate_when_the_queue_has_room(verdict, capability, opts_in, expected):
    gate = "scheduling.volcano.sh/queue-allocation-gate"
    group, pod = stored_gang("train", [""], phase="Inqueue")
    pod["metadata"]["annotations"][gate] = opts_in
    pod["spec"]["schedulingGates"] = [{"name": gate}]

    job = verdict(*ETL, queue("team", capability), group, pod, name="pg/train")

    assert job["verdict"] == expected


@pytest.mark.parametrize(("gpus", "expected"), [(8, "WaitsForNodes"), (9, "Never")])
def test_an_elastic_job_may_run_its_pods_in_turns_if_each_fits(verdict, gpus, expected):
    job = volcano_job("train", 3, minimum=1)
    job["spec"]["tasks"].append({"name": "z", "replicas": 1, "template": {"spec": pod_spec(gpus)}})

    assert verdict(queue("team"), job)["verdict"] == expected


def kueue_queue(gpus, **flavor):
    return [kueue.flavor("gpu", **flavor), *kueue.queue("q", {"gpu": gpus})]


def test_a_job_that_kueue_admits_in_part_starts_now(verdict):
    metadata = {"annotations": {f"{kueue.GROUP}/job-min-parallelism": "2"}}

    job = verdict(*kueue_queue(5), kueue.job("train", "q", 8, metadata=metadata))

    assert (job["verdict"], job["starting"]) == ("StartsNow", 5)
    assert job["answer"].endswith("Kueue lowers its parallelism from 8 to 5.")


@pytest.mark.parametrize(("size", "name"), [(1, "Pod/ml/p0"), (2, "PodGroup/ml/g")])
def test_plain_pods_in_a_queue_of_kueue_get_a_verdict(command, size, name):
    marks = {"namespace": "ml", "labels": {f"{kueue.GROUP}/queue-name": "q"}}
    if size > 1:
        marks["labels"][f"{kueue.GROUP}/pod-group-name"] = "g"
        marks["annotations"] = {f"{kueue.GROUP}/pod-group-total-count": str(size)}
    pods = [api_object("v1", "Pod", f"p{n}", pod_spec(1), **marks) for n in range(size)]
    objects = [*kueue_queue(4), kueue.running("etl", "q", "gpu", gpus=4), *pods]

    code, report = command("why", objects, "--allow-waiting")

    assert [(job["job"], job["verdict"]) for job in report["jobs"]] == [(name, "WaitsForQuota")]
    assert code == 0


def topology_queue(*levels, **flavor):
    topology = kueue.kueue_object("Topology", "t", {"levels": [{"nodeLabel": n} for n in levels]})
    return [topology, *kueue_queue(64, topologyName="t", **flavor)]


def test_a_job_that_fits_no_domain_gets_the_smallest_change_and_one_explanation(command):
    pod = {"metadata": {"annotations": {f"{kueue.GROUP}/podset-required-topology": "rack"}}}
    racks = [gpu_node(name, rack=name[0]) for name in ("r1", "r2", "s1")]
    objects = [*racks, *topology_queue("rack"), kueue.job("train", "q", 3, 8, pod=pod)]

    text = " ".join(command("why", objects, output="table")[1].split())

    assert "can never start with flavor gpu: it needs 3 pods in one rack domain" in text
    assert "1. Add nodes to one domain. 2. Run at most 2 pods." in text
    assert text.count("has room for 2") == 1


@pytest.mark.parametrize(
    ("level", "tolerations", "expected"),
    [
        ("kubernetes.io/hostname", [], "Never"),
        ("kubernetes.io/hostname", [{"key": GPU, "operator": "Exists"}], "StartsNow"),
        ("pool", [], "Never"),
        ("pool", [{"key": GPU, "operator": "Exists"}], "StartsNow"),
    ],
)
def test_kueue_chooses_nodes_without_the_toleration_that_the_cluster_adds(
    verdict, level, tolerations, expected
):
    node = gpu_node("c", **{"eks.amazonaws.com/nodegroup": "gpu", "kind": "tainted"})
    node["spec"] = {"taints": [{"key": GPU, "effect": "NoSchedule"}]}
    queues = topology_queue(level, nodeLabels={"kind": "tainted"}, tolerations=tolerations)

    job = verdict(node, gpu_pool(3), *queues, kueue.job("train", "q"))

    assert job["verdict"] == expected
    assert ("tolerate the taint" in job["remedy"]) == (expected == "Never")


@pytest.mark.parametrize(
    ("mode", "expected"), [("HTTPMode", "StartsNow"), ("SidecarMode", "Never")]
)
def test_the_submitter_in_the_head_of_a_ray_job_counts_against_quota(verdict, mode, expected):
    head = {"template": kueue.template(0, requests={"cpu": 1})}
    spec = {"submissionMode": mode, "rayClusterSpec": {"headGroupSpec": head}}
    spec["shutdownAfterJobFinishes"] = True
    labels = {f"{kueue.GROUP}/queue-name": "q"}
    job = api_object("ray.io/v1", "RayJob", "train", spec, namespace="ml", labels=labels)
    quotas = [("cpu", 1), ("memory", "8Gi"), (GPU, 8)]
    groups = [kueue.resource_groups({name[:3]: size}, name)[0] for name, size in quotas]
    flavors = [kueue.flavor(name[:3], nodeLabels={}) for name, _ in quotas]

    assert (
        verdict(*flavors, *kueue.queue("q", {}, resourceGroups=groups), job)["verdict"] == expected
    )


def ray_cluster(queue_name, tier):
    labels = {"queue-name": queue_name, "network-topology-mode": "hard"}
    labels["network-topology-highest-tier-allowed"] = str(tier)
    head = {"template": {"spec": pod_spec(8)}}
    spec = {"headGroupSpec": head, "workerGroupSpecs": [head | {"groupName": "w", "replicas": 1}]}
    labels = {f"volcano.sh/{key}": value for key, value in labels.items()}
    return [api_object("ray.io/v1", "RayCluster", "train", spec, labels=labels)]


def train_job(queue_name, tier):
    version, pod = "trainer.kubeflow.org/v1alpha1", {"template": {"spec": pod_spec(8)}}
    runtime = {
        "mlPolicy": {"numNodes": 2},
        "podGroupPolicy": {"volcano": {"networkTopology": {"highestTierAllowed": tier}}},
        "template": {"spec": {"replicatedJobs": [{"name": "node", "template": {"spec": pod}}]}},
    }
    annotations = {"scheduling.volcano.sh/queue-name": queue_name}
    spec = {"runtimeRef": {"name": "torch"}, "annotations": annotations}
    return [
        api_object(version, "ClusterTrainingRuntime", "torch", runtime),
        api_object(version, "TrainJob", "train", spec),
    ]


@pytest.mark.parametrize("workload", [ray_cluster, train_job])
@pytest.mark.parametrize(
    ("capability", "tier", "text"),
    [(16, 2, "starts now"), (8, 2, "queue team is limited"), (16, 1, "in one HyperNode of tier 1")],
)
def test_operators_pass_on_the_queue_and_the_topology(verdict, workload, capability, tier, text):
    def hyper_node(name, tier, kind, *names):
        members = [{"type": kind, "selector": {"exactMatch": {"name": n}}} for n in names]
        spec = {"tier": tier, "members": members}
        return api_object("topology.volcano.sh/v1alpha1", "HyperNode", name, spec)

    tree = [hyper_node(f"r{name}", 1, "Node", name) for name in "ab"]
    tree.append(hyper_node("spine", 2, "HyperNode", "ra", "rb"))

    job = verdict(*tree, queue("team", capability), *workload("team", tier))

    assert text in job["answer"]
    assert job["verdict"] == ("StartsNow" if text == "starts now" else "Never")


def test_a_job_that_lacks_the_queue_that_kueue_demands_is_told_so(verdict):
    config = kueue.configuration(manageJobsWithoutQueueName=True)

    job = verdict(config, *kueue_queue(8), kueue.job("train", ""))

    assert job["answer"].startswith("It can never start in Kueue: it names no queue")


@pytest.mark.parametrize(
    ("actions", "expected"),
    [
        ("enqueue, allocate", "has no action preempt"),
        ("enqueue, allocate, preempt", "only for a job that it has found room to enqueue"),
    ],
)
def test_a_gang_is_told_what_keeps_volcano_from_preempting(verdict, actions, expected):
    config = json.dumps({"actions": actions, "tiers": [{"plugins": [{"name": "overcommit"}]}]})
    config_map = api_object("v1", "ConfigMap", "volcano-scheduler-configmap")
    config_map["data"] = {"volcano-scheduler.conf": config}

    job = verdict(*ETL, config_map, queue("team", 32), volcano_job("train", 2, priority=10))

    assert job["verdict"] == "WaitsForNodes"
    assert expected in job["remedy"]


def test_a_pod_that_fits_is_told_that_its_scheduler_has_not_tried_it(command):
    pod = api_object("v1", "Pod", "new", pod_spec(1), {"phase": "Pending"}, **STORED)

    (entry,) = command("why", [pod], "new")[1]["pods"]

    assert entry["answer"].endswith('Its scheduler "default-scheduler" has not reported on it yet.')
    assert entry["chain"].startswith(entry["answer"])
