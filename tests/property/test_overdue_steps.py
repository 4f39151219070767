"""Whichever actor leaves out its step, `why` names it once the step is overdue, and not before."""

from random import Random

import pytest

from tests.support.builders import kueue
from tests.support.builders.queued_jobs import (
    VOLCANO,
    api_object,
    gpu_node,
    gpu_pool,
    pod_spec,
    queue,
    volcano_job,
)
from tests.support.builders.statuses import NOON, at, warning
from tests.support.harness.reports import Reports
from tests.support.sampling import exhaustive

ALLOW_ALL = ("--allow-waiting", "--allow-incomplete")
LONG_AGO = at(-10_000)


def stored(version, kind, name, spec, since, *, status=None, **metadata):
    metadata |= {"namespace": "ml", "uid": f"uid-{name}", "creationTimestamp": since}
    return api_object(version, kind, name, spec, status, **metadata)


def owned_by(name, kind="Job"):
    return [{"kind": kind, "name": name, "uid": f"uid-{name}", "controller": True}]


def running(name, node, gpus, **metadata):
    status = {"phase": "Running", "startTime": LONG_AGO}
    status["conditions"] = [{"type": "Ready", "status": "True"}]
    return stored(
        "v1", "Pod", name, pod_spec(gpus, nodeName=node), LONG_AGO, status=status, **metadata
    )


def job(since, *, active=0, suspend=False, **metadata):
    spec = {"template": {"spec": pod_spec(8)}, "suspend": suspend}
    return stored("batch/v1", "Job", "w", spec, since, status={"active": active}, **metadata)


def job_with_pod(since, *, is_rejected=False, **spec):
    rejection = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    conditions = [rejection | {"lastTransitionTime": since}] if is_rejected else []
    status = {"phase": "Pending", "conditions": conditions}
    pod = stored(
        "v1", "Pod", "w-0", pod_spec(8, **spec), since, status=status, ownerReferences=owned_by("w")
    )
    return [job(since, active=1), pod]


def cluster(rng, **labels):
    """Return partly used nodes, and the node `free`, which alone has room for the job."""
    objects = []
    for name in ("free", *(f"n{index}" for index in range(rng.randint(1, 5)))):
        node = gpu_node(name, **labels)
        node["status"]["conditions"][0]["lastHeartbeatTime"] = NOON
        node["metadata"]["creationTimestamp"] = LONG_AGO
        used = () if name == "free" else rng.choice([[8], [1], [4, 2], [2, 2, 2]])
        objects += [node, *(running(f"{name}-{n}", name, gpus) for n, gpus in enumerate(used))]
    return objects


FULL = running("holder", "free", 8)
KUEUE = [kueue.flavor("gpu"), *kueue.queue("q", {"gpu": 8})]
QUEUED = {"labels": {"kueue.x-k8s.io/queue-name": "q"}}
AUTOSCALER = running("cluster-autoscaler-5d8f-x", "n0", 0, labels={"app": "cluster-autoscaler"})
TEMPLATE = {"template": {"spec": pod_spec(8)}}


def workload(since, value):
    value["metadata"]["creationTimestamp"] = since
    return value


def queued(since, status=None):
    pending = workload(since, kueue.workload("w", "q", 1, 8, status=status))
    return [*KUEUE, job(since, suspend=True, **QUEUED), pending]


def evicted(since):
    victim = workload(LONG_AGO, kueue.running("victim", "q", "gpu", 1, 8))
    eviction = {"type": "Evicted", "status": "True", "lastTransitionTime": since}
    victim["status"]["conditions"].append(eviction)
    return [*queued(since, kueue.rejected("no quota")), victim]


def unchecked(since):
    reserved = workload(since, kueue.running("w", "q", "gpu", 1, 8))
    reserved["status"]["conditions"] = [
        {"type": "QuotaReserved", "status": "True", "lastTransitionTime": since}
    ]
    reserved["status"]["admissionChecks"] = [{"name": "budget", "state": "Pending"}]
    return [*KUEUE, job(since, suspend=True, **QUEUED), reserved]


def not_enqueued(since):
    value = volcano_job("w", 1)
    group = {"minMember": 1, "queue": "team"}
    return [
        queue("team"),
        stored(value["apiVersion"], "Job", "w", value["spec"], since),
        stored(
            VOLCANO,
            "PodGroup",
            "w-1",
            group,
            since,
            status={"phase": "Pending"},
            ownerReferences=owned_by("w"),
        ),
    ]


def unprovisioned(since):
    storage_class = api_object("storage.k8s.io/v1", "StorageClass", "fast")
    storage_class |= {
        "provisioner": "example.com/disk",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    spec = {"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}}
    chosen = {"volume.kubernetes.io/selected-node": "free"}
    claim = stored("v1", "PersistentVolumeClaim", "data", spec, since, annotations=chosen)
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    return [storage_class, claim, *job_with_pod(since, volumes=volumes)]


def pytorch(since):
    spec = {"pytorchReplicaSpecs": {"Master": TEMPLATE}}
    return [stored("kubeflow.org/v1", "PyTorchJob", "w", spec, since)]


# The actor's name in the answer, the job's kind, its objects, and its verdict while it is young.
ACTORS = {
    "kube-controller-manager": ("job", lambda since: [job(since)], "StartsNow"),
    "the SparkApplication operator": (
        "sparkapplication",
        lambda since: [
            stored("sparkoperator.k8s.io/v1beta2", "SparkApplication", "w", {"driver": {}}, since)
        ],
        "StartsNow",
    ),
    "the PyTorchJob operator": ("pytorchjob", pytorch, "StartsNow"),
    "the Whirligig operator": (
        "whirligig",
        lambda since: [stored("example.com/v1", "Whirligig", "w", TEMPLATE, since)],
        "Unknown",
    ),
    "Kueue": ("job", queued, "StartsNow"),
    "the admission check budget": ("job", unchecked, "Unknown"),
    "Job ml/victim": ("job", evicted, "WaitsForQuota"),
    "Volcano's scheduler": ("vcjob", not_enqueued, "StartsNow"),
    'the scheduler "default-scheduler"': ("job", job_with_pod, "StartsNow"),
    "the provisioner example.com/disk": ("job", unprovisioned, "StartsNow"),
    "the autoscaler": (
        "job",
        lambda since: [FULL, gpu_pool(20), AUTOSCALER, *job_with_pod(since, is_rejected=True)],
        "StartsAfterScaleUp",
    ),
    "Karpenter": (
        "job",
        lambda since: [FULL, gpu_pool(20), *job_with_pod(since, is_rejected=True)],
        "StartsAfterScaleUp",
    ),
    "the kubelet of node free": (
        "job",
        lambda since: job_with_pod(since, nodeName="free"),
        "Scheduled",
    ),
    "pod ml/holder": (
        "job",
        lambda since: [
            running("holder", "free", 8, deletionTimestamp=since),
            *job_with_pod(since, is_rejected=True),
        ],
        "WaitsForNodes",
    ),
}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.mark.parametrize("actor", ACTORS)
@pytest.mark.parametrize("seeds", [range(1), exhaustive(range(1, 40))])
def test_the_answer_names_the_actor_whose_step_is_overdue(reports, actor, seeds):
    kind, build, prediction = ACTORS[actor]
    labels = {"karpenter.sh/nodepool": "gpu"} if actor == "Karpenter" else {}
    for seed in seeds:
        rng = Random(seed)
        others, since = cluster(rng, **labels), at(-rng.randint(16, 5_000))
        old, young = [*others, *build(since)], [*others, *build(at(-rng.random()))]

        code, report = reports.json("why", old, "-n", "ml", f"{kind}/w", *ALLOW_ALL)
        bare_code, bare = reports.text("why", old, *ALLOW_ALL)
        early = reports.job(young, "-n", "ml", f"{kind}/w")

        (late,) = report["jobs"]
        assert (code, bare_code, report["fits"]) == (1, 1, False), seed
        assert actor in late["answer"].partition(". ")[0], seed
        assert actor in " ".join(bare.split()), seed
        assert (late["overdue"]["since"], late["provisional"]) == (since, None), seed
        assert (early["verdict"], early["overdue"]) == (prediction, None), seed


def built_by(actor):
    return ACTORS[actor][1]


def still_gated(since):
    admitted = workload(LONG_AGO, kueue.running("w", "q", "gpu", 1, 8))
    for condition in admitted["status"]["conditions"]:
        condition["lastTransitionTime"] = since
    _, pod = job_with_pod(LONG_AGO, schedulingGates=[{"name": "kueue.x-k8s.io/topology"}])
    return [*KUEUE, job(LONG_AGO, active=1, **QUEUED), pod, admitted]


def evicted_with_grace_until(since):
    pod = running("victim-0", "n0", 0, ownerReferences=owned_by("victim"), deletionTimestamp=since)
    return [*evicted(at(-60)), pod]


def unknown_scheduler(since):
    return job_with_pod(since, schedulerName="mine")


def scheduler_last_active(since):
    older = running("older", "n0", 0)
    older["status"]["startTime"] = since
    return [older, *job_with_pod(at(-60))]


def rejected_with_room(since):
    owner, pod = job_with_pod(at(-60), is_rejected=True)
    pod["status"]["conditions"][0]["message"] = "0/9 nodes are available: 9 Insufficient cpu."
    holder = running("holder", "free", 8)
    ended = {"type": "Ready", "status": "False", "lastTransitionTime": since}
    holder["status"] |= {"phase": "Succeeded", "conditions": [ended]}
    return [owner, pod, holder]


def node_requested(since):
    owner, pod = job_with_pod(at(-60), is_rejected=True)
    event = warning(pod, "TriggeredScaleUp", "gpu 2->3", component="cluster-autoscaler")
    event["metadata"]["namespace"] = "ml"
    event |= {"type": "Normal", "lastTimestamp": since}
    return [FULL, gpu_pool(20), AUTOSCALER, owner, pod, event]


# The minutes that a step may take, the job's objects, and what the answer says once they are over.
LIMITS = {
    "create pods": (2, built_by("kube-controller-manager"), "has not created its pods"),
    "admit": (2, queued, "Kueue has not admitted it"),
    "enqueue": (2, not_enqueued, "Volcano's scheduler has not admitted it"),
    "admission check": (15, unchecked, "has not passed it"),
    "resume": (2, still_gated, "Kueue has not resumed it"),
    "free quota": (15, evicted, "Job ml/victim has not stopped"),
    "free quota after the grace period": (15, evicted_with_grace_until, "has not stopped"),
    "free room": (15, built_by("pod ml/holder"), "pod ml/holder has not stopped"),
    "create volume": (5, unprovisioned, "has not created its volume"),
    "schedule": (2, job_with_pod, "has not scheduled it"),
    "schedule by an unknown scheduler": (2, unknown_scheduler, "has not scheduled it"),
    "schedule after older pods": (2, scheduler_last_active, "has not scheduled it"),
    "try again": (6, rejected_with_room, "has not scheduled it"),
    "request node": (5, built_by("the autoscaler"), "has not added a node"),
    "deliver node": (15, node_requested, "has not delivered a usable node"),
    "start": (15, built_by("the kubelet of node free"), "has not started it"),
}


@pytest.mark.parametrize(("minutes", "build", "complaint"), LIMITS.values(), ids=LIMITS)
def test_a_step_is_overdue_just_after_its_limit_and_not_before(reports, minutes, build, complaint):
    name = "vcjob/w" if build is not_enqueued else "job/w"
    below, above = (
        [*cluster(Random(0)), *build(at(-minutes + seconds / 60))] for seconds in (1, -1)
    )

    early = reports.job(below, "-n", "ml", name)
    code, late = reports.json("why", above, "-n", "ml", name, *ALLOW_ALL)

    assert early["overdue"] is None
    assert complaint in late["jobs"][0]["answer"]
    assert (code, late["jobs"][0]["overdue"] is not None) == (1, True)


@pytest.mark.parametrize(("seconds", "is_named"), [(899, False), (901, True)])
def test_a_holder_of_quota_is_blamed_after_15_minutes_without_a_node(reports, seconds, is_named):
    _, pod = job_with_pod(at(-seconds / 60), is_rejected=True, nodeSelector={"rack": "none"})
    pod["metadata"] |= {"name": "other-0", "ownerReferences": owned_by("other")}

    answer = reports.job([*cluster(Random(0)), *holding_quota(NOON), pod], "-n", "ml", "job/w")

    assert answer["verdict"] == "WaitsForQuota"
    assert ("does not run" in answer["answer"]) == is_named


@pytest.mark.parametrize(("seconds", "is_promised"), [(899, True), (901, False)])
def test_a_holders_time_limit_is_trusted_for_15_minutes_after_it(reports, seconds, is_promised):
    *objects, holder = holding_quota(NOON)
    holder["spec"]["maximumExecutionTimeSeconds"] = 3600
    for condition in holder["status"]["conditions"]:
        condition["lastTransitionTime"] = at(-60 - seconds / 60)

    answer = reports.job([*cluster(Random(0)), *objects, holder], "-n", "ml", "job/w")

    assert (answer["verdict"], bool(answer["latestStart"])) == ("WaitsForQuota", is_promised)


@pytest.mark.parametrize(("minutes", "code"), [(14, 0), (16, 1)])
def test_no_flag_accepts_a_job_that_is_held_up_only_as_a_whole(reports, minutes, code):
    owner, first = job_with_pod(NOON, is_rejected=True)
    owner["spec"]["parallelism"] = owner["status"]["active"] = 2
    second = first | {"metadata": first["metadata"] | {"name": "w-1", "uid": "uid-w-1"}}
    holder = running("holder", "held", 8, deletionTimestamp=at(-minutes))
    objects = [*cluster(Random(0)), gpu_node("held"), holder, owner, first, second]

    result, report = reports.json("why", objects, "-n", "ml", "job/w", *ALLOW_ALL)

    assert not any(pod["overdue"] for pod in report["pods"])
    assert (report["jobs"][0]["verdict"], result) == ("WaitsForNodes", code)


SCHEDULER = {"labels": {"app": "my-scheduler"}}
CRASHING = running("my-scheduler-5d8f-x", "n0", 0, **SCHEDULER)
CRASHING["status"] = {"phase": "Running", "startTime": LONG_AGO, "reason": "CrashLoopBackOff"}
UNBOUND = job_with_pod(NOON, is_rejected=True)
UNBOUND[1]["status"]["conditions"][0] |= {"reason": "SchedulerError", "message": "node is locked"}
DENIAL = warning(pytorch(NOON)[0], "NewKindOfRefusal", "a label is required", minutes=0)


@pytest.mark.parametrize(
    ("objects", "kind", "word"),
    [
        ([CRASHING, *job_with_pod(NOON, schedulerName="my-scheduler")], "job", "CrashLoopBackOff"),
        (UNBOUND, "job", "node is locked"),
        ([*pytorch(NOON), DENIAL], "pytorchjob", "a label is required"),
    ],
)
def test_an_actor_that_has_failed_gets_no_time(reports, objects, kind, word):
    objects = [*cluster(Random(0)), *objects]

    code, report = reports.json("why", objects, "-n", "ml", f"{kind}/w", *ALLOW_ALL)

    assert (code, word in report["jobs"][0]["overdue"]["message"]) == (1, True)


@pytest.mark.parametrize("failing", [{"a"}, {"b"}, {"a", "b"}], ids=["first", "second", "both"])
def test_a_controller_is_down_only_if_all_its_replicas_fail(reports, failing):
    replicas = {name: running(f"my-scheduler-5d8f-{name}", "n0", 0, **SCHEDULER) for name in "ab"}
    for name in failing:
        replicas[name]["status"] = CRASHING["status"]
    waiting = job_with_pod(NOON, schedulerName="my-scheduler")

    answer = reports.job([*cluster(Random(0)), *replicas.values(), *waiting], "-n", "ml", "job/w")

    assert (answer["overdue"] is not None) == (len(failing) == 2)


def holding_quota(since):
    holder = workload(LONG_AGO, kueue.running("other", "q", "gpu", 1, 8))
    return [*queued(since, kueue.rejected("no quota")), holder]


@pytest.mark.parametrize(
    ("build", "verdict"),
    [
        (holding_quota, "WaitsForQuota"),
        (
            lambda since: [FULL, AUTOSCALER, gpu_pool(1), *job_with_pod(since, is_rejected=True)],
            "WaitsForNodes",
        ),
        (
            lambda since: [FULL, gpu_pool(20), *job_with_pod(since, is_rejected=True)],
            "StartsAfterScaleUp",
        ),
        (lambda _: [job(None)], "StartsNow"),
    ],
    ids=["turn for quota", "turn for room", "no autoscaler", "no timestamp"],
)
def test_a_long_wait_that_is_no_actors_fault_is_not_overdue(reports, build, verdict):
    objects = [*cluster(Random(0)), *build(at(-600))]

    code, report = reports.json("why", objects, "-n", "ml", "job/w", "--allow-waiting")

    (answer,) = report["jobs"]
    assert (code, answer["verdict"], answer["overdue"]) == (0, verdict, None)
    assert not any("for the autoscaler" in item["text"] for item in answer["advice"])


@pytest.mark.parametrize("seeds", [range(15), exhaustive(range(15, 500))])
def test_bare_why_is_no_success_beside_a_row_that_waits(reports, seeds):
    outcomes = set()
    for seed in seeds:
        rng = Random(seed)
        sizes = [rng.choice([2, 4, 8, 8]) for _ in range(rng.randint(1, 3))]
        pods = [stored("v1", "Pod", f"p{n}", pod_spec(size), NOON) for n, size in enumerate(sizes)]

        code, report = reports.json("why", [*cluster(rng), *pods], *ALLOW_ALL)

        rows = report["waiting"]["jobs"]
        waits = any((row["provisional"] or row["verdict"]) != "StartsNow" for row in rows)
        assert not (waits and code == 0), seed
        outcomes.add((waits, code))
    assert outcomes >= {(True, 1), (False, 0)}
