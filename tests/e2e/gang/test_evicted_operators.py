"""A peak ends neither a JobSet, nor a RayJob, nor a Job that Kueue has admitted."""

import subprocess
import sys
from urllib.error import HTTPError

import pytest

from springtide.base.annotations import SUSPENDED_LABEL
from springtide.base.kueue_keys import QUEUE_LABEL
from tests.e2e.support.intercepting_proxy import RequestMatcher
from tests.e2e.support.kueue import start_kueue
from tests.e2e.support.operators import start_kuberay, start_operator
from tests.e2e.support.peak_pools import OPTIONS, peak_bed
from tests.e2e.support.volcano_cluster import GPU
from tests.support.harness.polling import consistently, eventually
from tests.support.peers import unset_variables
from tools.verification.lives.dashboard import running_dashboard

pytestmark = [pytest.mark.e2e, pytest.mark.operators, pytest.mark.timeout(400)]

KUEUE = "kueue.x-k8s.io/v1beta2"
SUSPENDED = RequestMatcher(method="PATCH", path="/rayjobs/", body='"suspend"', holds_response=True)
RESUME = RequestMatcher(method="PATCH", path="/rayjobs/")


@pytest.fixture(scope="module")
def bed(planes, tmp_path_factory):
    plane = planes(OPTIONS)
    with running_dashboard({}) as dashboard:
        # The garbage collector would take half a minute to discover the new kinds.
        plane.stop("kube-controller-manager")
        start_operator(plane, "jobset")
        start_kuberay(plane, dashboard)
        if not unset_variables("kueue"):
            integrations = {"frameworks": ["batch/job"]}
            start_kueue(plane, is_lean=True, integrations=integrations, adapt_webhook=_of_jobs)
        plane.start("kube-controller-manager")
        with peak_bed(plane, tmp_path_factory.mktemp("bed")) as running:
            yield running


def _of_jobs(webhook):
    rule = webhook["rules"][0]
    return webhook if rule["apiGroups"] in (["batch"], ["kueue.x-k8s.io"]) else None


def train_ray_job(pool, stop_s=1, **spec):
    head = pool.template("head", gpus=0, stop_s=stop_s, restartPolicy="Never")
    size = {"replicas": 2, "minReplicas": 2, "maxReplicas": 2}
    workers = {"groupName": "w", "rayStartParams": {}, "template": pool.template(stop_s=stop_s)}
    cluster = {
        "headGroupSpec": {"rayStartParams": {}, "template": head},
        "workerGroupSpecs": [workers | size],
    }
    spec = {
        "entrypoint": "python train.py",
        "submissionMode": "SidecarMode",
        "shutdownAfterJobFinishes": True,
        "rayClusterSpec": cluster,
        **spec,
    }
    pool.train("RayJob", spec, 2)
    wait_until_ray_runs(pool)
    # KubeRay has rewritten parts of the spec along with its finalizer, and so owns them.
    pool.apply("RayJob", spec, is_forced=True)
    return spec


def wait_until_ray_runs(pool):
    status = eventually(
        lambda: pool.stored().get("status", {}),
        lambda status: status.get("jobDeploymentStatus") in {"Running", "Failed"},
    )
    assert (status["jobDeploymentStatus"], status.get("failed", 0)) == ("Running", 0)


def told(pool):
    """Return the kind and the uid of the object of each event about a preemption."""
    path = f"/api/v1/namespaces/{pool.name}/events?fieldSelector=reason=Preempt"
    objects = [event["involvedObject"] for event in pool.plane.request("GET", path)["items"]]
    return [(item["kind"], item["uid"]) for item in objects]


def is_marked(pool):
    return SUSPENDED_LABEL in pool.stored()["metadata"].get("labels", {})


@pytest.mark.parametrize("exit_code", [143, 0])
def test_a_job_set_survives_without_a_restart(pool, exit_code):
    template = {"spec": pool.job_spec(2, {"exit_code": exit_code})}
    pool.train("JobSet", {"replicatedJobs": [{"name": "w", "template": template}]}, 2)

    pool.peak()

    assert told(pool) == [("JobSet", pool.stored()["metadata"]["uid"])]
    assert pool.finish()["succeeded"] == 2
    assert not pool.stored()["status"].get("restarts")
    assert not pool.warnings()


@pytest.mark.kueue
def test_a_job_that_kueue_has_admitted_survives(pool):
    def create(kind, spec, scope=""):
        body = {"apiVersion": KUEUE, "kind": kind, "metadata": {"name": pool.name}, "spec": spec}
        pool.plane.create(f"/apis/{KUEUE}{scope}/{kind.lower()}s", body)

    flavor = {"name": pool.name, "resources": [{"name": GPU, "nominalQuota": 16}]}
    groups = [{"coveredResources": [GPU], "flavors": [flavor]}]
    create("ResourceFlavor", {})
    create("ClusterQueue", {"namespaceSelector": {}, "resourceGroups": groups})
    create("LocalQueue", {"clusterQueue": pool.name}, f"/namespaces/{pool.name}")
    pool.train("Job", pool.job_spec(2), 2, labels={QUEUE_LABEL: pool.name})

    pool.peak()

    status = pool.finish()
    assert (status["succeeded"], status.get("failed", 0)) == (2, 0)


@pytest.mark.parametrize("mode", ["SidecarMode", "HTTPMode"])
def test_a_ray_job_survives_and_a_later_apply_meets_no_conflict(pool, mode):
    spec = train_ray_job(pool, submissionMode=mode, suspend=False)

    pool.peak()

    wait_until_ray_runs(pool)
    assert not is_marked(pool)
    assert not pool.warnings()
    assert told(pool) == [("RayJob", pool.stored()["metadata"]["uid"])]
    pool.apply("RayJob", spec)
    pool.apply("RayJob", spec | {"suspend": True})


def test_a_ray_job_that_keeps_its_cluster_is_evicted_with_a_warning(pool):
    train_ray_job(pool, shutdownAfterJobFinishes=False)

    pool.begin_peak()

    assert "shutdownAfterJobFinishes" in eventually(pool.warnings, bool)[0]
    assert pool.stored()["status"]["jobDeploymentStatus"] != "ValidationFailed"


def test_a_ray_job_stays_suspended_if_its_user_applies_that_meanwhile(pool):
    spec = train_ray_job(pool, stop_s=4)
    pool.serve(1)
    eventually(pool.leaving, bool)

    pool.apply("RayJob", spec | {"suspend": True})
    pool.begin_peak()
    pool.end_peak()

    eventually(lambda: is_marked(pool), False.__eq__)
    consistently(lambda: pool.stored()["spec"]["suspend"], bool, for_s=3)


def test_a_users_patch_is_refused_meanwhile_and_holds_once_the_label_is_gone(pool):
    train_ray_job(pool, stop_s=4)
    path = f"/apis/ray.io/v1/namespaces/{pool.name}/rayjobs/train"
    held = pool.bed.proxy.hold(SUSPENDED)
    pool.serve(1)
    held.wait()
    resume = pool.bed.proxy.hold(RESUME)
    held.release()

    with pytest.raises(HTTPError, match="403") as refused:
        pool.plane.patch(path, {"spec": {"suspend": True}})
    refused.value.close()
    # The scheduler has read the label, and its write is on the way.
    resume.wait()
    pool.plane.patch(path, {"metadata": {"labels": {SUSPENDED_LABEL: None}}})
    resume.release()

    consistently(lambda: pool.stored()["spec"].get("suspend"), bool, for_s=3)


@pytest.mark.parametrize("kills", [1, 2])
def test_after_a_kill_a_ray_job_is_resumed(pool, kills):
    train_ray_job(pool)
    held = pool.bed.proxy.hold(SUSPENDED)
    pool.serve(1)
    pool.bed.kill_at(held)
    pool.end_peak()
    if kills == 2:
        held = pool.bed.proxy.hold(RESUME)
        pool.bed.start()
        pool.bed.kill_at(held)
    eventually(pool.pods, [].__eq__)

    pool.bed.start()

    pool.wait_until_home()
    wait_until_ray_runs(pool)


def test_after_an_uninstall_no_ray_job_is_suspended(pool):
    train_ray_job(pool)
    held = pool.bed.proxy.hold(SUSPENDED)
    pool.serve(1)
    pool.bed.kill_at(held)

    kubeconfig = f"--kubeconfig={pool.plane.kubeconfig('admin')}"
    subprocess.run([sys.executable, "-m", "springtide", "cleanup", kubeconfig], check=True)

    assert not is_marked(pool)
    assert not pool.stored()["spec"].get("suspend")


def test_after_a_rollback_no_ray_job_is_suspended(pool, tmp_path):
    train_ray_job(pool)
    held = pool.bed.proxy.hold(SUSPENDED)
    pool.serve(1)
    pool.bed.kill_at(held)

    with pool.bed.rolled_back(tmp_path, once=lambda: not is_marked(pool)):
        pool.end_peak()
        eventually(pool.places, pool.home.__eq__)
        wait_until_ray_runs(pool)
