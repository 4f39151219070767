"""`why --wait` accepts only what was deployed, once that works."""

import copy

import pytest

from springtide.apps.why.wait.deployed import stored_difference
from springtide.base.timestamps import parse_timestamp
from tests.support.builders import lives as life
from tests.support.builders.queued_jobs import GPU
from tests.support.builders.statuses import NOON, at
from tests.support.builders.waits import (
    BOUND,
    JOB,
    RUNNING,
    asking,
    ended,
    failing,
    manifest,
    with_spec,
)

LABELS = {"app": "w"}
PROBE = {"readinessProbe": {"tcpSocket": {"port": 80}}}


def with_container(item, **fields):
    item = copy.deepcopy(item)
    item["spec"].get("template", item)["spec"]["containers"][0] |= fields
    return item


def test_container_that_exits_after_two_seconds_has_not_run(wait):
    def script():
        yield 2
        wait.put(life.pod("w-0", JOB, NOON, status=life.finished(NOON, NOON)))
        yield 1
        wait.put(ended(JOB, "Failed", "BackoffLimitExceeded"))

    wait.put(JOB, RUNNING)
    assert wait.run("job/w", script=script()) == 1


@pytest.mark.parametrize(
    ("pod", "seconds"),
    [
        (RUNNING, 10),
        (with_container(RUNNING, **PROBE), 0),
        (
            with_spec(RUNNING, containers=[*RUNNING["spec"]["containers"], {"name": "b"} | PROBE]),
            10,
        ),
        (life.pod("w-0", JOB), 0),
        (life.pod("w-0", JOB, at(60)), 10),
    ],
    ids=["new", "probed", "only its sidecar probed", "old", "clock ahead"],
)
def test_pod_without_a_probe_must_stay_up(wait, pod, seconds):
    wait.put(JOB, pod)
    assert wait.run("job/w") == 0
    assert wait.clock.now_s == seconds


def test_cause_is_told_once_more_after_a_start_that_did_not_last(wait):
    def script():
        for minutes in (0.1, 0.3):
            yield 6
            wait.put(life.pod("w-0", JOB, NOON, status=life.running(at(minutes))))
            yield 6
            wait.put(broken)

    broken = failing("RunContainerError")
    wait.put(JOB, broken)
    assert wait.run("job/w", script=script(), timeout="30s") == 1
    assert ["RunContainerError" in line for line in wait.lines[:3]] == [True, False, True]
    assert wait.out.count("has started") == 1


@pytest.mark.parametrize(
    ("wanted", "text"),
    [
        (with_container(JOB, image="app:2"), "image app instead of app:2"),
        (with_spec(JOB, initContainers=[{"name": "get", "image": "get:1"}]), "no image get:1"),
        (asking(JOB, 16), "nvidia.com/gpu: 8 instead of 16"),
    ],
)
def test_manifest_that_has_not_arrived_is_no_success(wait, wanted, text):
    wait.put(JOB, RUNNING)
    assert wait.run("-f", wait.file(manifest(wanted)), timeout="20s") == 1
    assert wait.lines[0] == f"Job ml/w differs from its manifest: the cluster has {text}."
    assert wait.lines[-1].endswith(f"{text}. The timeout is over.")


def test_failed_job_may_be_replaced_by_the_one_of_the_manifest(wait):
    def script():
        yield 30
        wait.delete(JOB)
        yield 30
        wait.put(wanted, RUNNING)

    wanted = with_container(JOB, image="app:2")
    wait.put(ended(JOB, "Failed"))
    assert wait.run("-f", wait.file(manifest(wanted)), script=script()) == 0


def test_rollback_during_the_wait_is_no_success(wait):
    def script():
        yield 10
        wait.put(JOB, RUNNING)

    wanted = with_container(JOB, image="app:2")
    wait.put(wanted, BOUND)
    assert wait.run("-f", wait.file(manifest(wanted)), script=script(), timeout="30s") == 1


@pytest.mark.parametrize(
    ("wanted", "stored", "is_same"),
    [
        ("team/app:1", "mirror.example.com:5000/hub/team/app:1", True),
        ("app", "example.com/library/app:latest", True),
        ("app:1", "app:1@sha256:aa", True),
        ("app:1", "example.com/app@sha256:aa", True),
        ("app:1@sha256:aa", "example.com/copy@sha256:aa", True),
        (" ", "app:1", True),
        ("app:${TAG}", "app:1", True),
        ("app:2", "app:1@sha256:aa", False),
        ("app@sha256:bb", "app@sha256:aa", False),
        ("app:1@sha256:aa", "app:1", False),
        ("app:1", "other:1", False),
    ],
)
def test_webhook_may_mirror_or_pin_an_image(wanted, stored, is_same):
    jobs = [with_container(JOB, image=image) for image in (wanted, stored)]
    assert (stored_difference(*jobs) == "") == is_same


def test_webhook_may_add_a_container_and_rewrite_a_pods_request():
    shared = {"name": "main", "image": "app", "resources": {"limits": {f"{GPU}.shared": "8"}}}
    stored = with_spec(RUNNING, containers=[{"name": "proxy", "image": "proxy"}, shared])
    assert stored_difference(RUNNING, stored) == ""


def ray_cluster(image="app", owner=None):
    head = with_container({"spec": life.TEMPLATE}, image=image)["spec"]
    cluster = life.stored("ray.io/v1", "RayCluster", "c", {"headGroupSpec": head}, owner=owner)
    labels = {"ray.io/cluster": "c", "ray.io/group": "headgroup"}
    return cluster, life.pod("head", cluster, labels=labels)


@pytest.mark.parametrize(("image", "code"), [("app:2", 1), ("app", 0)])
def test_new_image_that_replaces_no_pod_is_no_success(wait, image, code):
    cluster, head = ray_cluster(image)
    wait.put(cluster, head)
    assert wait.run("-f", wait.file(manifest(cluster)), timeout="20s") == code
    assert ("its pod head has image app instead of app:2" in wait.out) == bool(code)


@pytest.mark.parametrize(("then", "code"), [("RUNNING", 0), ("FAILED", 1)])
def test_ray_job_with_ready_pods_runs_only_when_ray_says_so(wait, then, code):
    def script():
        yield 60
        state = "Failed" if code else "Running"
        wait.put(job | {"status": {"jobDeploymentStatus": state, "jobStatus": then}})

    spec = {"rayClusterSpec": ray_cluster()[0]["spec"], "submissionMode": "HTTPMode"}
    status = {"jobDeploymentStatus": "Running", "jobStatus": "PENDING"}
    job = life.stored("ray.io/v1", "RayJob", "w", spec, status=status)
    wait.put(job, *ray_cluster(owner=job))
    assert wait.run("rayjob/w", script=script()) == code
    assert wait.lines[0] == "RayJob ml/w does not run yet: its operator reports jobStatus PENDING."


def ray_service(state, edited):
    status = {
        "conditions": [life.condition("Ready", "True", at(-60))],
        "activeServiceStatus": {"applicationStatuses": {"chat": {"status": state}}},
    }
    spec = {"rayClusterConfig": ray_cluster()[0]["spec"]}
    writes = [{"time": edited, "fieldsV1": {"f:spec": {}}}]
    return life.stored("ray.io/v1", "RayService", "w", spec, status=status, managedFields=writes)


@pytest.mark.parametrize(
    ("before", "after", "code"), [("RUNNING", "DEPLOY_FAILED", 1), ("DEPLOY_FAILED", "RUNNING", 0)]
)
def test_operator_may_repeat_its_earlier_word_just_after_an_edit(wait, before, after, code):
    def script():
        yield 7
        wait.put(ray_service(after, NOON))

    service = ray_service(before, NOON)
    wait.put(service, *ray_cluster(owner=service))
    assert wait.run("rayservice/w", script=script()) == code
    assert ("application chat is DEPLOY_FAILED" in wait.out) == bool(code)


@pytest.mark.parametrize(("state", "code"), [("RUNNING", 0), ("DEPLOYING", 1)])
def test_operator_that_says_running_overrules_a_spare_worker(wait, state, code):
    service = ray_service(state, at(-60))
    cluster, head = ray_cluster(owner=service)
    spare = life.pod("spare", cluster, node="n1", status=life.running(at(-300), is_ready=False))
    wait.put(*life.nodes(2), service, cluster, head, spare)
    assert wait.run("rayservice/w", timeout="0") == code


def labelled(kind, name, since, failed=""):
    template = {"template": life.TEMPLATE["template"] | {"metadata": {"labels": LABELS}}}
    status = {"conditions": [life.condition("Failed", "True", failed)]} if failed else None
    version = "batch/v1" if kind == "Job" else "apps/v1"
    owner = life.stored(version, kind, name, template, since, status=status)
    pod_status = life.finished(since, failed) if failed else None
    return [owner, life.pod(f"{name}-0", owner, since, status=pod_status, labels=LABELS)]


@pytest.mark.parametrize("keeps_pod", [True, False])
@pytest.mark.parametrize(
    ("failed_at", "other", "code"),
    [
        (-5, ("StatefulSet", "w", at(-900)), 1),
        (-600, ("StatefulSet", "w", at(-900)), 0),
        (-5, ("StatefulSet", "w", at(-1)), 0),
        (-5, ("Job", "eval", at(-4.9)), 1),
        (-5, ("Job", "train-2", at(-6)), 1),
        (-5, ("Job", "train-2", at(-4.9)), 0),
    ],
)
def test_selector_passes_over_a_failure_only_of_an_earlier_run(
    wait, keeps_pod, failed_at, other, code
):
    failed = labelled("Job", "train-1", at(failed_at - 1), failed=at(failed_at))
    wait.put(*failed[: 1 + keeps_pod], *labelled(*other))
    assert wait.run("-l", "app=w") == code


def test_selector_finds_a_failed_job_whose_operator_has_removed_its_pods(wait):
    job, _ = labelled("Job", "train", at(-2), failed=at(-1))
    spec = {"pytorchReplicaSpecs": {"Master": job["spec"]}}
    job |= {"apiVersion": "kubeflow.org/v1", "kind": "PyTorchJob", "spec": spec}
    wait.put(job, *labelled("StatefulSet", "w", at(-2)))
    assert wait.run("-l", "app=w") == 1


def test_job_with_a_pod_that_has_succeeded_runs_as_soon_as_the_next_is_ready(wait):
    job = life.job(completions=9, status={"succeeded": 1})
    done = life.pod("w-1", job, status=life.finished(at(-1), NOON, 0))
    wait.put(job, done, RUNNING)
    assert wait.run("job/w", timeout="0") == 0


def test_cron_job_stands_for_the_run_that_is_under_way(wait):
    def script():
        yield 5
        wait.put(ended(job, "Failed"))
        wait.delete(pod)

    minute = int(parse_timestamp(NOON)) // 60
    job = life.job(NOON, name=f"n-{minute}", owner=life.stored("batch/v1", "CronJob", "n", {}))
    pod = life.pod("n-0", job, NOON, status=life.waiting(NOON))
    wait.put(job, pod)
    assert wait.run("cronjob/n", script=script()) == 1
    assert wait.lines[-1] == f"Job ml/n-{minute} has failed."


@pytest.mark.parametrize(("group", "gpus", "code"), [("a", 8, 0), ("a", 16, 1), ("b", 8, 1)])
def test_operator_overrules_a_pending_worker_only_if_one_like_it_runs(wait, group, gpus, code):
    service = ray_service("RUNNING", at(-60))
    cluster, head = ray_cluster(owner=service)
    first = life.pod("first", cluster, node="n1", labels={"ray.io/group": "a"})
    labels = {"ray.io/group": group}
    worker = life.pod("worker", cluster, NOON, node="", status=life.rejected(NOON), labels=labels)
    wait.put(*life.nodes(2), service, cluster, head, first, asking(worker, gpus))
    assert wait.run("rayservice/w", timeout="20s") == code


def test_operators_word_does_not_count_without_its_head(wait):
    service = ray_service("RUNNING", at(-60))
    cluster, head = ray_cluster(owner=service)
    wait.put(service, cluster, head | {"status": life.running(at(-4), is_ready=False)})
    assert wait.run("rayservice/w", timeout="0") == 1


def test_top_owner_runs_only_once_all_its_workloads_do(wait):
    top = life.stored("acme.example/v1", "ModelGraph", "chat", {})
    first, second = (life.job(name=name, owner=top, status={"active": 1}) for name in "ab")

    def script():
        yield 30
        wait.put(life.pod("b-0", second, node="n1"))

    pending = life.pod("b-0", second, NOON, node="", status={"phase": "Pending"})
    wait.put(first, second, life.pod("a-0", first), pending)
    assert wait.run("modelgraph/chat", script=script()) == 0
    assert wait.clock.now_s >= 30
