"""A waiting job that would start on devices that do no work, in `why` and for `usage`."""

import pytest

from springtide.state.evaluation import evaluate
from springtide.state.pod_owners import workload_name
from springtide.state.reclaim import unblocked_jobs
from springtide.state.registry import PlacementPolicies
from tests.support.builders import dra_manifests as dra
from tests.support.builders import kueue, queued_jobs
from tests.support.builders.device_holders import (
    at_noon,
    finished_ray_job,
    holder,
    on_the_day,
    waiting,
    with_containers,
)
from tests.support.builders.gpu_clusters import (
    GPU,
    GPU_MEMORY,
    dra_node,
    hami_node,
    node_groups,
    plain_node,
    stored,
)
from tests.support.builders.scale_down import decoded, invoke, pod_on_card, report_of

CRASHING = waiting("CrashLoopBackOff")


def node(name="a", gpus=8):
    return at_noon(plain_node(name, {GPU: gpus}))


def of_job(name, *pods, namespace="default"):
    owner = {"kind": "Job", "name": name, "uid": f"uid-{name}", "controller": True}
    for pod in pods:
        pod["metadata"] |= {"ownerReferences": [owner], "namespace": namespace}
    return pods


def pending(name, *gpus, created="10:00", **spec):
    pods = [stored(f"{name}-{n}", {GPU: count}, **spec) for n, count in enumerate(gpus)]
    for pod in pods:
        pod["metadata"]["creationTimestamp"] = on_the_day(created)
    return of_job(name, *pods)


def crashing(pod):
    return with_containers(pod, **{item["name"]: CRASHING for item in pod["spec"]["containers"]})


def job_of(items, name="job/train", namespace="default"):
    (job,) = report_of("why", {"kind": "List", "items": items}, "-n", namespace, name)["jobs"]
    return job


def advice(*items, **names):
    """Return the advice on wasted devices, or ''. Only a late step may come before it."""
    listed = [item for item in job_of(items, **names)["advice"] if item["kind"] != "Overdue"]
    assert "FreeWastedDevices" not in [item["kind"] for item in listed[1:]]
    return next((item["text"] for item in listed if item["kind"] == "FreeWastedDevices"), "")


def unblocked(items, *workloads):
    evaluation = evaluate(
        decoded({"kind": "List", "items": items}), PlacementPolicies(), scope=None
    )
    bound = [pod for pod in evaluation.decoded.pods if pod.node_name]
    wasted = {name: [pod for pod in bound if workload_name(pod) == name] for name in workloads}
    return unblocked_jobs(evaluation, wasted)


@pytest.mark.parametrize("pools", [[], [node_groups(a={})]])
def test_crashing_holder_is_the_first_advice(pools):
    items = node(), holder("p", "a", 8, main=CRASHING), *pending("train", 8), *pools

    assert advice(*items) == (
        "Stop Pod default/p (8 GPUs: 1 pod is in CrashLoopBackOff); this job then starts."
    )


def answer(items, *arguments):
    return " ".join(invoke("why", {"kind": "List", "items": items}, *arguments).stdout.split())


@pytest.mark.parametrize("names", [["job/train"], ["train-0"], ["train-0", "train-1"]])
def test_pod_gets_the_advice_of_its_job_and_no_repetition(names):
    pool = node_groups(a={"maxSize": 1})
    items = [node(), holder("p", "a", 8, main=CRASHING), *pending("train", 4, 4), pool]

    text = answer(items, *names)

    assert (
        "1. Stop Pod default/p (8 GPUs: 1 pod is in CrashLoopBackOff); this job then starts. 2."
    ) in text
    assert "to free devices" not in text
    assert "this job then starts" in answer(items, *names, "-o", "wide")


@pytest.mark.parametrize("name", ["job/train", "train-0"])
def test_holder_that_works_is_stopped_only_as_a_later_advice(name):
    text = answer([node(), holder("p", "a", 8), *pending("train", 8)], name)

    assert "Stop default/p to free devices" in text
    assert "this job then starts" not in text


def test_pod_gets_no_advice_if_the_rest_of_its_job_would_wait():
    items = [node(), holder("p", "a", 8, main=CRASHING), *pending("train", 8, 8)]

    assert "this job then starts" not in answer(items, "train-0")


def test_pod_that_fits_gets_no_advice():
    items = [node(), holder("p", "a", 4, main=CRASHING), *pending("train", 4)]

    assert "this job then starts" not in answer(items, "train-0")


@pytest.mark.parametrize(("names", "is_advised"), [("abc", True), ("abcd", False)])
def test_pods_of_only_a_few_jobs_get_the_advice(names, is_advised):
    pods = [pod for name in names for pod in pending(name, 1)]
    items = [node(), holder("p", "a", 8, main=CRASHING), *pods]

    text = answer(items, *(f"{name}-0" for name in names))

    assert ("this job then starts" in text) is is_advised


def test_pod_that_waits_for_quota_gets_the_advice():
    group, pod = queued_jobs.stored_gang("old", ["a"])
    train = queued_jobs.stored_gang("train", [""], phase="Inqueue")
    items = [node(), node("b"), queued_jobs.queue("team", 8), group, crashing(pod), *train]

    assert "1. Stop Job default/old" in answer(items, train[-1]["metadata"]["name"])


@pytest.mark.parametrize("states", [{}, {"main": waiting("ContainerCreating")}])
def test_holder_that_runs_or_starts_is_not_named(states):
    assert not advice(node(), holder("p", "a", 8, **states), *pending("train", 8))


def test_finished_job_is_named_and_says_what_it_holds():
    items = node(), *finished_ray_job("a", 8), *pending("train", 8)

    assert advice(*items).startswith("Delete RayJob default/tune (8 GPUs:")
    for name in "rayjob/tune", "raycluster/tune-abcde":
        job = job_of(items, name)
        assert job["answer"].endswith("It still occupies 8 GPUs.")
        assert "spec.shutdownAfterJobFinishes" in job["remedy"]


def test_finished_job_without_pods_holds_nothing():
    job = job_of([node(), finished_ray_job("a", 8)[0]], "rayjob/tune")

    assert (job["answer"], job["remedy"]) == ("It has succeeded, 60 minutes ago.", "")


@pytest.mark.parametrize(("deleted", "is_named"), [("09:00", True), ("11:59", False)])
def test_terminating_holder_of_quota_is_named_once_it_is_stuck(deleted, is_named):
    pods = [holder(name, "a", 4) for name in "pq"]
    for pod in pods:
        pod["metadata"]["deletionTimestamp"] = on_the_day(deleted)

    assert ("stuck terminating" in advice(*kueue_cluster(*pods), namespace="ml")) is is_named


def test_no_advice_if_only_a_part_of_the_job_would_start():
    holders = holder("p", "a", 8, main=CRASHING), holder("q", "b", 8)

    assert not advice(node(), node("b"), *holders, *pending("train", 8, 8))


def test_no_advice_if_an_older_job_takes_the_room():
    jobs = *pending("train", 8), *pending("older", 8, created="09:00")

    assert not advice(node(), holder("p", "a", 8, main=CRASHING), *jobs)


def test_own_pods_are_not_named():
    own = of_job("train", holder("p", "a", 8, main=CRASHING))

    assert not advice(node(), *own, *pending("train", 8))


@pytest.mark.parametrize(("gpus", "names"), [((4,), ["half0"]), ((8,), ["half0", "half1"])])
def test_fewest_workloads_are_named(gpus, names):
    small = [holder(f"small{n}", "a", 1, main=CRASHING) for n in range(8)]
    halves = [holder(f"half{n}", "b", 4, main=CRASHING) for n in range(2)]

    text = advice(node(), node("b"), *small, *halves, *pending("train", *gpus))

    assert [word.partition("/")[2] for word in text.split() if "/" in word] == names


def test_workloads_with_the_same_fault_share_a_clause():
    holders = [holder(name, "a", 4, main=CRASHING) for name in "pq"]

    assert advice(node(), *holders, *pending("train", 8)) == (
        "Stop Pod default/p and Pod default/q (8 GPUs: 2 pods are in CrashLoopBackOff); "
        "this job then starts."
    )


def test_workload_with_working_pods_is_not_to_be_stopped_as_a_whole():
    pods = of_job("mixed", holder("p", "a", 4, main=CRASHING), holder("q", "a", 4))

    text = advice(node(), *pods, *pending("train", 4))

    assert text.startswith("Stop the failing pods of Job default/mixed (4 GPUs:")


def test_share_of_a_card_is_freed():
    train = of_job("train", stored("train-0", {GPU: 1, GPU_MEMORY: 20_000}))
    items = hami_node("a", 1), crashing(pod_on_card("p", "a", 20_000)), *train

    assert advice(*items).startswith("Stop ReplicaSet default/web")
    assert unblocked(items, "ReplicaSet/default/web") == {
        "ReplicaSet/default/web": ("Job/default/train",)
    }


def test_claimed_card_is_freed():
    pod = crashing(dra.claiming_pod("p", "gpu", nodeName="a"))
    claim = dra.allocated_claim(pod, ["gpu-0"])
    for result in claim["status"]["allocation"]["devices"]["results"]:
        result["pool"] = "a"

    assert "CrashLoopBackOff" in advice(*dra_node("a", 1), pod, claim, *pending("train", 1))


def kueue_cluster(*holders, nodes="abc"):
    """Return a full queue, in which `train` waits for the quota of the job `old`."""
    used = [{"name": "any", "resources": [{"name": GPU, "total": "8"}]}]
    train = kueue.job("train", "team", gpus=8, metadata={"uid": "uid-train"})
    return [
        *(at_noon(plain_node(name, {GPU: 8}, {"pool": "any"})) for name in nodes),
        kueue.flavor("any"),
        *kueue.queue("team", {"any": 8}, status={"flavorsReservation": used}),
        kueue.running("old", "team", "any", pods=2, gpus=4),
        *of_job("old", *holders, namespace="ml"),
        train,
        kueue.workload("train", "team", gpus=8, minute=1, status=kueue.rejected("no quota")),
    ]


def test_quota_of_kueue_is_freed():
    items = kueue_cluster(*(holder(name, "a", 4, main=CRASHING) for name in "pq"))

    assert advice(*items, namespace="ml").startswith("Stop Job ml/old (8 GPUs: 2 pods are in")
    assert unblocked(items, "Job/ml/old") == {"Job/ml/old": ("Job/ml/train",)}


def test_quota_of_kueue_stays_with_a_job_that_has_a_working_pod():
    items = kueue_cluster(holder("p", "a", 4, main=CRASHING), holder("q", "a", 4))

    assert not advice(*items, namespace="ml")


def test_quota_is_not_enough_without_a_node():
    holders = holder("p", "a", 4, main=CRASHING), holder("q", "b", 4, main=CRASHING)
    items = [*kueue_cluster(*holders, nodes="ab"), holder("r", "a", 4), holder("s", "b", 4)]

    assert not advice(*items, namespace="ml")
    assert not unblocked(items, "Job/ml/old")


def test_quota_of_volcano_is_freed():
    group, pod = queued_jobs.stored_gang("old", ["a"])
    train = queued_jobs.stored_gang("train", [""], phase="Inqueue")
    items = node(), node("b"), queued_jobs.queue("team", 8), group, crashing(pod), *train

    assert advice(*items).startswith("Stop Job default/old")
    assert unblocked(items, "Job/default/old") == {"Job/default/old": ("Job/default/train",)}


def test_quota_of_the_namespace_is_freed():
    amounts = {f"requests.{GPU}": "8"}
    quota = queued_jobs.api_object(
        "v1", "ResourceQuota", "gpus", {"hard": amounts}, {"hard": amounts, "used": amounts}
    )
    items = node(), node("b"), quota, holder("p", "a", 8, main=CRASHING)

    assert advice(*items, queued_jobs.batch_job("train", 1)).startswith("Stop Pod default/p")


def test_each_workload_is_tried_alone_and_jobs_come_in_their_order():
    items = [
        *(node("a"), holder("whole", "a", 8)),
        *(node("b"), holder("half", "b", 4), holder("small", "b", 2), holder("rest", "b", 1)),
        *pending("starts", 1, created="08:00"),
        *pending("young", 4, created="11:00"),
        *pending("old", 4, created="09:00"),
        *pending("huge", 16, created="07:00"),
    ]

    assert unblocked(items, "Pod/default/whole", "Pod/default/half", "Pod/default/small") == {
        "Pod/default/whole": ("Job/default/old", "Job/default/young"),
        "Pod/default/half": ("Job/default/old",),
    }


@pytest.mark.parametrize(("size", "starts"), [(2, True), (3, False)])
def test_gang_starts_only_as_a_whole(size, starts):
    gang = queued_jobs.stored_gang("train", [""] * size, gpus=4, phase="Inqueue")
    items = node(), holder("p", "a", 8), queued_jobs.queue("team"), *gang

    assert bool(unblocked(items, "Pod/default/p")) is starts
