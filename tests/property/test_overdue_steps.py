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
AUTOSCALER = running("cluster-autoscaler-5d8f-x", "n0", 0)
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
            stored(
                "sparkoperator.k8s.io/v1beta2", "SparkApplication", "w", {"mode": "cluster"}, since
            )
        ],
        "Unknown",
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


@pytest.mark.exhaustive
@pytest.mark.parametrize("actor", ACTORS)
@pytest.mark.parametrize("seeds", [range(2), exhaustive(range(2, 40))])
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


CRASHING = running("my-scheduler-5d8f-x", "n0", 0)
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


def holding_quota(since):
    holder = workload(LONG_AGO, kueue.running("other", "q", "gpu", 1, 8))
    return [*queued(since, kueue.rejected("no quota")), holder]


@pytest.mark.sampled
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


@pytest.mark.exhaustive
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
