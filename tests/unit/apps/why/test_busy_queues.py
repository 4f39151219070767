"""Verdicts on a cluster that Kueue has filled: room, preemption, and when a job starts."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders import kueue
from tests.support.builders.queued_jobs import api_object, gpu_node, gpu_pool, pod_spec

RACK, HOST = "example.com/rack", "kubernetes.io/hostname"
IN_A_RACK = {"metadata": {"annotations": {f"{kueue.GROUP}/podset-required-topology": RACK}}}
PREEMPTS = {"preemption": {"withinClusterQueue": "LowerPriority"}}
START = "2026-03-01T10:00:00Z"


def cluster(nodes="a0 a1", *, quota=16, has_topology=False, **spec):
    """Return nodes of 8 GPUs, whose names start with their rack, and the queue `q`."""
    levels = [{"nodeLabel": RACK}, {"nodeLabel": HOST}]
    return [
        *(gpu_node(name, **{RACK: name[0]}) for name in nodes.split()),
        kueue.kueue_object("Topology", "t", {"levels": levels}),
        kueue.flavor("gpu", topologyName="t" if has_topology else ""),
        *kueue.queue("q", {"gpu": quota}, **spec),
    ]


def running(name, nodes, gpus=8, *, has_topology=False, minutes=None, **spec):
    """Return a Workload of low priority that was admitted at `START`, and its pods."""
    names = nodes.split()
    limit = {} if minutes is None else {"maximumExecutionTimeSeconds": minutes * 60}
    item = kueue.running(name, "q", "gpu", len(names), gpus, **{"priority": -1, **limit, **spec})
    for condition in item["status"]["conditions"]:
        condition["lastTransitionTime"] = START
    if has_topology:
        domains = [{"values": [node], "count": 1} for node in names]
        (assignment,) = item["status"]["admission"]["podSetAssignments"]
        assignment["topologyAssignment"] = {"levels": [HOST], "domains": domains}
    owners = item["metadata"]["ownerReferences"]
    pods = [
        api_object("v1", "Pod", key, pod_spec(gpus, nodeName=node), {"phase": "Running"},
                   namespace="ml", uid=key, ownerReferences=owners)
        for node in names
        for key in [f"{name}-{node}"]
    ]  # fmt: skip
    return [item, *pods]


def waiting(name, pods, gpus=8, *, request=None, **spec):
    item = kueue.workload(name, "q", pods, gpus, status=kueue.rejected("no room"), **spec)
    item["spec"]["podSets"][0]["topologyRequest"] = request
    return item


@pytest.fixture
def ask(tmp_path, capsys):
    """Return a function that gives the exit code and the report on these objects."""

    def call(objects, *flags, command="why"):
        path = tmp_path / "input.json"
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        name = ["-n", "ml", "job/j"] if command == "why" else []
        code = run([command, "-f", str(path), *name, "-o", "json", *flags])
        report = json.loads(capsys.readouterr().out)
        return code, report["jobs"][0] if command == "why" else report

    return call


def victims(job):
    return [victim["job"] for victim in job["victims"]]


@pytest.mark.parametrize(("quota", "verdict"), [(16, "WaitsForQuota"), (99, "WaitsForNodes")])
def test_a_job_waits_while_assignments_fill_its_topology(ask, quota, verdict):
    full = [*cluster(quota=quota, has_topology=True), *running("x", "a0 a1", has_topology=True)]

    code, job = ask([*full, kueue.job("j", "q")], "--allow-waiting")

    assert (code, job["verdict"], job["mustEnd"]) == (0, verdict, ["ml/x"])


def test_a_job_that_no_rack_can_hold_never_starts_even_while_it_lacks_quota(ask):
    busy = [*cluster("a0 b0", has_topology=True), *running("x", "a0", has_topology=True)]

    assert ask([*busy, kueue.job("j", "q", 2, 8, pod=IN_A_RACK)])[1]["verdict"] == "Never"


@pytest.mark.parametrize(
    ("strategy", "verdict"), [("StrictFIFO", "WaitsForQuota"), ("BestEffortFIFO", "StartsNow")]
)
def test_a_job_that_waits_for_a_rack_holds_no_quota_but_blocks_a_strict_queue(
    ask, strategy, verdict
):
    objects = cluster(quota=17, has_topology=True, queueingStrategy=strategy)
    objects += [
        *running("x", "a0", 1, has_topology=True),
        waiting("big", 2, request={"required": RACK}),
    ]

    assert ask([*objects, kueue.job("j", "q")])[1]["verdict"] == verdict


def test_a_job_is_admitted_with_the_pods_for_which_there_is_room(ask):
    metadata = {"annotations": {f"{kueue.GROUP}/job-min-parallelism": "1"}}
    manifest = kueue.job("j", "q", 4, 8, metadata=metadata)

    code, job = ask([*cluster(quota=99, has_topology=True), manifest])

    assert (code, job["starting"]) == (0, 2)


@pytest.mark.parametrize(("gpus", "verdict"), [(4, "Never"), (8, "StartsNow")])
def test_pods_with_a_host_port_start_only_if_kueue_puts_them_apart(ask, gpus, verdict):
    manifest = kueue.job("j", "q", 2, gpus)
    (container,) = manifest["spec"]["template"]["spec"]["containers"]
    container["ports"] = [{"containerPort": 80, "hostPort": 80}]

    job = ask([*cluster(has_topology=True), manifest])[1]

    assert (job["verdict"], "to a0," in job["answer"]) == (verdict, verdict == "Never")


LAYERS = json.dumps([{"topology": RACK, "size": 2}, {"topology": HOST, "size": 1}])


@pytest.mark.parametrize(
    ("slices", "verdict"),
    [
        ({"podset-slice-required-topology": HOST, "podset-slice-size": "2"}, "Unknown"),
        ({"podset-slice-required-topology-constraints": LAYERS}, "Never"),
    ],
)
def test_a_count_that_the_slice_size_does_not_divide_gets_no_yes(ask, slices, verdict):
    metadata = {"annotations": {f"{kueue.GROUP}/{key}": value for key, value in slices.items()}}

    code, job = ask(
        [*cluster(has_topology=True), kueue.job("j", "q", 5, pod={"metadata": metadata})]
    )

    assert (code, job["verdict"], "Run 6 pods" in job["remedy"]) == (1, verdict, True)


@pytest.mark.parametrize(("flags", "expected"), [([], 1), (["--allow-preemption"], 0)])
def test_a_job_starts_after_preemption(ask, flags, expected):
    full = [*cluster(**PREEMPTS), *running("x", "a0"), *running("y", "a1", priority=-2)]

    code, job = ask([*full, kueue.job("j", "q", 1, 8)], *flags)

    assert (code, job["verdict"], job["preemptedBy"]) == (
        expected,
        "StartsAfterPreemption",
        "Kueue",
    )
    assert job["victims"] == [{"job": "Job/ml/y", "pods": 1, "devices": 8, "mayEnd": False}]


@pytest.mark.parametrize(("completions", "may_end"), [(None, True), (2, False)])
def test_a_work_queue_does_not_survive_its_suspension(ask, completions, may_end):
    full = [*cluster(**PREEMPTS), *running("x", "a0"), *running("y", "a1", priority=-2)]
    spec = {"parallelism": 1, "completions": completions, "template": {"spec": pod_spec(8)}}
    (owner,) = full[-1]["metadata"]["ownerReferences"]
    status = {"active": 1, "succeeded": 1}
    victim = api_object("batch/v1", "Job", "y", spec, status, namespace="ml", uid=owner["uid"])

    _, job = ask([*full, victim, kueue.job("j", "q", 1, 8)], "job/j")

    assert [item["mayEnd"] for item in job["victims"]] == [may_end]


def test_victims_free_the_quota_of_their_namespace(ask):
    gpus = {"requests.nvidia.com/gpu": "16"}
    status = {"hard": gpus, "used": gpus}
    quota = api_object("v1", "ResourceQuota", "gpus", {"hard": gpus}, status, namespace="ml")
    full = [*cluster(**PREEMPTS), *running("x", "a0"), *running("y", "a1", priority=-2)]

    job = ask([*full, quota, kueue.job("j", "q", 1, 8)])[1]

    assert (job["verdict"], victims(job)) == ("StartsAfterPreemption", ["Job/ml/y"])


def test_preemption_for_room_evicts_only_jobs_of_the_rack_that_it_frees(ask):
    objects = cluster("a0 a1 b0 b1", quota=99, has_topology=True, **PREEMPTS)
    for node, priority in {"a0": -3, "a1": 5, "b0": -1}.items():
        objects += running(f"on-{node}", node, 1, has_topology=True, priority=priority)

    job = ask([*objects, kueue.job("j", "q", 2, 8, pod=IN_A_RACK)])[1]

    assert (job["verdict"], victims(job)) == ("StartsAfterPreemption", ["Job/ml/on-b0"])


@pytest.mark.parametrize(
    ("pools", "verdict"), [([], "WaitsForNodes"), ([gpu_pool(3)], "StartsAfterScaleUp")]
)
def test_preemption_that_frees_quota_but_no_node_does_not_start_a_job(ask, pools, verdict):
    full = [*running("x", "a0 a1", 4), *running("y", "a0 a1", 4, priority=5)]
    objects = [*cluster(**PREEMPTS), *full, *pools, kueue.job("j", "q", 1, 8)]

    code, job = ask(objects, "--allow-scale-up")

    assert (code, job["verdict"], victims(job)) == (1, verdict, ["Job/ml/x"])


@pytest.mark.parametrize(("priority", "verdict"), [(-1, "StartsAfterPreemption"), (5, "Unknown")])
def test_a_waiting_job_of_another_queue_may_take_the_freed_quota(ask, priority, verdict):
    objects = cluster("a0 a1 a2", quota=8, cohortName="c", **PREEMPTS)
    objects += [*kueue.queue("p", {"gpu": 8}, cohortName="c"), waiting("rival", 1, queueName="p")]
    objects += [*running("x", "a0", priority=-2), *running("y", "a1", priority=priority)]

    job = ask([*objects, kueue.job("j", "q", 1, 8)])[1]

    assert (job["verdict"], victims(job)) == (verdict, ["Job/ml/x"])
    assert job["possibleVictims"] == ["Job/ml/y"] * (verdict != "Unknown")


def test_victims_that_leave_one_by_one_may_cost_another(ask):
    objects = cluster(
        "a0 a1 a2", quota=16, cohortName="c", preemption={"reclaimWithinCohort": "Any"}
    )
    objects += [
        *kueue.queue("p", {"gpu": 4}, cohortName="c"),
        *kueue.queue("r", {"gpu": 4}, cohortName="c"),
    ]
    for name, queue, nodes, gpus, priority in (
        ("x", "p", "a0", 4, -3), ("y", "p", "a1", 8, -2), ("z", "r", "a0 a2 a2", 4, -1),
    ):  # fmt: skip
        item, *pods = running(name, nodes, gpus, priority=priority, queueName=queue)
        item["status"]["admission"]["clusterQueue"] = queue
        objects += [item, *{pod["metadata"]["name"]: pod for pod in pods}.values()]

    job = ask([*objects, kueue.job("j", "q", 3, 4)])[1]

    assert (victims(job), job["possibleVictims"]) == (["Job/ml/x", "Job/ml/y"], ["Job/ml/z"])


@pytest.mark.parametrize("has_topology", [False, True])
def test_no_node_is_planned_for_a_job_that_preempts(ask, has_topology):
    objects = cluster(quota=99 if has_topology else 16, has_topology=has_topology, **PREEMPTS)
    objects += [*running("x", "a0 a1", has_topology=has_topology), gpu_pool(9)]

    _, plan = ask([*objects, kueue.job("j", "q", 1, 8)], command="plan")

    assert [group["sizeAfter"] for group in plan["groups"]] == [2]
    assert "Kueue preempts ml/x" in plan["apart"][0]["reason"]


@pytest.mark.parametrize(("preemptor", "size"), [("uid-job-j", 2), ("another", 3)])
def test_no_node_is_added_while_the_victims_of_an_admitted_job_stop(ask, preemptor, size):
    victim, *stopping = running("x", "a0 a1")
    message = f"Preempted to accommodate a workload (UID: {preemptor}, JobUID: uid-j) due to it"
    victim["status"] = kueue.rejected("Preempted")
    victim["status"]["conditions"].append(
        {"type": "Preempted", "status": "True", "message": message}
    )
    for pod in stopping:
        pod["metadata"]["deletionTimestamp"] = START
    admitted, pending = running("j", "a0")
    del pending["spec"]["nodeName"]
    rejection = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    pending["status"] = {"phase": "Pending", "conditions": [rejection]}
    objects = [*cluster(), victim, *stopping, admitted, pending, gpu_pool(9)]

    _, plan = ask(objects, command="plan")

    assert [group["sizeAfter"] for group in plan["groups"]] == [size]
    assert victims(ask(objects)[1]) == ["Job/ml/x"] * (size == 2)


def test_new_nodes_are_planned_only_for_the_jobs_that_the_quota_covers(ask):
    objects = [*cluster(quota=24, has_topology=True), *running("x", "a0 a1", has_topology=True)]
    pool = gpu_pool(9)
    pool["groups"][0]["template"] = {"labels": {RACK: "a"}}
    jobs = [kueue.job(name, "q", 1, 8) for name in "jk"]

    _, plan = ask([*objects, pool, *jobs], command="plan")

    assert [group["sizeAfter"] for group in plan["groups"]] == [3]


def test_a_waiting_job_gets_its_place_and_the_latest_start(ask):
    objects = [*cluster(), *running("x", "a0", minutes=30), *running("y", "a1", minutes=90)]

    job = ask([*objects, waiting("first", 1), kueue.job("j", "q", 1, 8)])[1]

    assert (job["place"], job["ahead"], job["mustEnd"]) == (2, ["ml/first"], ["ml/x", "ml/y"])
    assert (job["latestStart"], "1 h 30 min" in job["answer"]) == ("2026-03-01T11:30:00Z", True)
    assert "if every job runs to its limit" in job["answer"]


def requeued(name, pods, reason="PodsReadyTimeout", **spec):
    """Return a Workload that was created at `START`, evicted at 10:10 and queued again."""
    item = waiting(name, pods, **spec)
    evicted = {"type": "Evicted", "status": "True", "reason": reason}
    item["status"]["conditions"].append(evicted | {"lastTransitionTime": "2026-03-01T10:10:00Z"})
    return item


def requeuing_by(timestamp):
    strategy = {"timestamp": timestamp} if timestamp else {}
    return kueue.configuration(waitForPodsReady={"requeuingStrategy": strategy})


@pytest.mark.parametrize(
    ("config", "reason", "place"),
    [
        ([requeuing_by("Creation")], "PodsReadyTimeout", 2),
        ([requeuing_by("Eviction")], "PodsReadyTimeout", 1),
        ([requeuing_by(None)], "PodsReadyTimeout", 1),
        ([requeuing_by("Creation")], "AdmissionCheck", 1),
        ([], "AdmissionCheck", 1),
    ],
)
def test_a_requeued_job_is_ordered_by_the_configured_timestamp(ask, config, reason, place):
    objects = [*cluster(), *running("x", "a0 a1", minutes=30), requeued("old", 2, reason)]

    assert ask([*objects, *config, waiting("j", 2, minute=5)])[1]["place"] == place


def test_no_place_is_given_if_it_depends_on_an_unknown_requeuing_timestamp(ask):
    objects = [*cluster(), *running("x", "a0 a1", minutes=30), requeued("old", 2)]

    job = ask([*objects, waiting("j", 2, minute=5)])[1]

    assert (job["verdict"], job["place"], job["latestStart"]) == ("WaitsForQuota", None, "")


def test_an_unknown_requeuing_timestamp_leaves_a_younger_job_its_place_and_time(ask):
    old = requeued("old", 2, maximumExecutionTimeSeconds=600)
    objects = [*cluster(), *running("x", "a0 a1", minutes=30), old]

    job = ask([*objects, waiting("j", 2, minute=15)])[1]

    assert (job["place"], job["latestStart"]) == (2, "2026-03-01T10:40:00Z")


@pytest.mark.parametrize(("limit", "expected"), [(600, "2026-03-01T10:40:00Z"), (None, "")])
def test_the_limit_of_a_job_ahead_counts_from_its_own_start(ask, limit, expected):
    objects = [*cluster(), *running("x", "a0 a1", minutes=30)]
    first = waiting("first", 2, maximumExecutionTimeSeconds=limit)

    job = ask([*objects, first, kueue.job("j", "q")])[1]

    assert (job["latestStart"], job["mustEnd"]) == (expected, [])


@pytest.mark.parametrize(("seconds", "expected"), [(120, "2026-03-01T10:02:05Z"), (2**63 - 1, "")])
def test_the_deadline_of_a_job_is_a_time_limit(ask, seconds, expected):
    stored = kueue.job("x", "q", 2, 8, metadata={"uid": "uid-x"})
    stored["spec"] |= {"suspend": False, "activeDeadlineSeconds": seconds}
    stored["status"] = {"active": 2, "startTime": "2026-03-01T10:00:05Z"}

    job = ask([*cluster(), *running("x", "a0 a1"), stored, kueue.job("j", "q")])[1]

    assert job["latestStart"] == expected


@pytest.mark.parametrize("is_evicted", [False, True])
@pytest.mark.parametrize(("now", "has_time"), [("10:10", True), ("12:00", False)])
def test_no_time_is_given_behind_a_job_that_is_long_overdue(ask, is_evicted, now, has_time):
    overdue = running("x", "a0 a1", minutes=None if is_evicted else 1)
    if is_evicted:
        evicted = {"type": "Evicted", "status": "True", "lastTransitionTime": START}
        overdue[0]["status"]["conditions"].append(evicted)
    later = waiting("later", 2, priority=-5)
    later["metadata"]["creationTimestamp"] = f"2026-03-01T{now}:00Z"

    job = ask([*cluster(), *overdue, later, kueue.job("j", "q")])[1]

    assert (job["mustEnd"], bool(job["latestStart"])) == (["ml/x"], has_time)


@pytest.mark.parametrize(("pods", "is_flawed"), [(2, False), (3, True)])
def test_a_head_that_blocks_its_queue_for_good_is_named_as_such(ask, pods, is_flawed):
    objects = [*cluster(queueingStrategy="StrictFIFO"), *running("x", "a0"), waiting("head", pods)]

    job = ask([*objects, kueue.job("j", "q")])[1]

    assert (job["verdict"], job["behind"]) == ("WaitsForQuota", "ml/head")
    assert ("can never be admitted" in job["answer"]) == is_flawed


def test_the_jobs_that_must_end_are_those_of_the_emptiest_rack(ask):
    objects = cluster("a0 a1 b0 b1", quota=99, has_topology=True)
    for name, node, gpus in (("x", "a0", 8), ("y", "a1", 8), ("z", "b0", 1)):
        objects += running(name, node, gpus, has_topology=True)

    job = ask([*objects, kueue.job("j", "q", 2, 8, pod=IN_A_RACK)])[1]

    assert (job["mustEnd"], job["latestStart"]) == (["ml/z"], "")
