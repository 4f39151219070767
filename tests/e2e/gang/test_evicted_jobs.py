"""A peak neither ends nor stalls a Job, with the real Job controller and pods that take time to stop.

No API promises what these tests rely on, so the part `e2e-gang-jobs` also runs them on Kubernetes 1.30.
"""

import json
import signal
import subprocess

import pytest

from tests.e2e.support.extender_process import EXECUTABLE
from tests.e2e.support.intercepting_proxy import RequestMatcher
from tests.e2e.support.peak_pools import OPTIONS, peak_bed
from tests.support.harness.polling import consistently, eventually
from tests.support.harness.victim_owners import FAIL_JOB, FAIL_ON_1, IGNORE
from tools.kubectl import find_kubectl

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]

RECORD = RequestMatcher(method="PATCH", path="/configmaps/", body="reempt", holds_response=True)
UNTRACK = RequestMatcher(method="PATCH", path="/pods/train-1", body='untracked":"v1"')
UNTRACKED = RequestMatcher(
    method="PATCH", path="/pods/", body='untracked":"v1"', holds_response=True
)
TRACK = RequestMatcher(method="PATCH", path="/pods/train-1", body='untracked":null')


@pytest.fixture(scope="module")
def bed(planes, tmp_path_factory):
    with peak_bed(planes(OPTIONS), tmp_path_factory.mktemp("bed")) as running:
        yield running


def counts(status):
    return status.get("succeeded", 0), status.get("failed", 0)


def kill_before_the_evictions(pool, matcher=UNTRACKED):
    held = pool.bed.proxy.hold(matcher)
    pool.serve(1)
    pool.bed.kill_at(held)


def output(pool, *command):
    kubeconfig = f"--kubeconfig={pool.plane.kubeconfig('admin')}"
    return subprocess.run([*command, kubeconfig], check=True, capture_output=True, text=True).stdout


def described(pool, name):
    return output(pool, find_kubectl(), "describe", name, "-n", pool.name)


def recent_evictions(pool):
    status = json.loads(output(pool, EXECUTABLE, "gang", "status", "-o", "json"))
    return [entry for entry in status["recentEvictions"] if f"/{pool.name}/" in entry["workload"]]


def test_the_owner_hears_of_each_eviction_and_the_list_outlasts_a_kill(pool):
    pool.train_job(2)
    chat = f"Deployment/{pool.name}/chat"
    pool.peak()
    (first,) = eventually(lambda: recent_evictions(pool), bool)
    pool.plane.stop("gang", sig=signal.SIGKILL)

    pool.bed.start()
    pool.peak()

    entries = eventually(lambda: recent_evictions(pool), lambda found: len(found) == 2)
    assert entries[1] == first
    assert (first["evictedFor"], first["pods"], first["devices"]) == (chat, 2, 16)
    assert described(pool, "job/train").count(f"with 16 nvidia.com/gpu for {chat}. Lost work") == 2
    assert f"Job/{pool.name}/train" in output(pool, EXECUTABLE, "gang", "status")


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_an_evicted_service_hears_of_it(pool, kind):
    selector = {"matchLabels": {"app": "train"}}
    spec = {"replicas": 2, "selector": selector, "template": pool.template()}
    path = f"/apis/apps/v1/namespaces/{pool.name}/{kind.lower()}s"
    pool.add_nodes(2)
    pool.plane.create(path, {"metadata": {"name": "train"}, "spec": spec})
    eventually(pool.running, lambda pods: len(pods) == 2)

    pool.begin_peak()

    eventually(lambda: described(pool, f"{kind}/train"), lambda text: "Evicted 1 pod" in text)
    # `kubectl describe pods` would fail if the evicted pod went while it runs.
    of_pods = "--field-selector=involvedObject.kind=Pod"
    assert "Lost work" not in output(
        pool, find_kubectl(), "get", "events", of_pods, "-n", pool.name
    )
    pool.plane.request("DELETE", f"{path}/train")


@pytest.mark.parametrize("exit_code", [143, 0])
def test_eight_ranks_without_a_retry_come_home_and_complete_once(pool, exit_code):
    pool.train_job(8, {"exit_code": exit_code, "stop_s": 3})

    pool.peak()
    pool.peak()

    assert counts(pool.finish()) == (8, 0)
    assert not pool.warnings()


@pytest.mark.parametrize(
    ("pods", "spec"),
    [
        ({"stop_s": 60, "terminationGracePeriodSeconds": 3}, {}),
        ({"exit_code": 0}, {"podFailurePolicy": {"rules": [IGNORE]}}),
        ({}, {"backoffLimit": None, "backoffLimitPerIndex": 0}),
    ],
    ids=["killed", "exit-0-with-policy", "limit-per-index"],
)
def test_a_job_survives_whatever_its_policy(pool, pods, spec):
    pool.train_job(2, pods, **spec)

    pool.peak()

    assert counts(pool.finish()) == (2, 0)
    assert not pool.warnings()


def test_a_job_that_ignores_disruptions_survives_ranks_that_exit_one_by_one(pool):
    pool.train_job(8, {"stop_s": 8}, podFailurePolicy={"rules": [IGNORE, FAIL_JOB]})
    pool.serve(1)

    for pod in eventually(pool.leaving, lambda pods: len(pods) == 8):
        pool.bed.kubelets.end(pod, 1)
        consistently(lambda: pool.stored()["status"], lambda s: "conditions" not in s, for_s=0.7)

    pool.peak()
    assert counts(pool.finish()) == (8, 0)
    assert not pool.warnings()


@pytest.mark.parametrize(
    ("spec", "cause"),
    [
        ({"activeDeadlineSeconds": 3600}, "activeDeadlineSeconds"),
        ({"podFailurePolicy": {"rules": [FAIL_JOB]}}, "FailJob"),
        ({"podFailurePolicy": {"rules": [FAIL_ON_1, IGNORE]}}, "FailJob"),
    ],
)
def test_a_job_that_no_method_saves_gets_a_warning(pool, spec, cause):
    pool.train_job(**spec)

    pool.begin_peak()

    assert cause in eventually(pool.warnings, bool)[0]


def with_one_worker_done(pool, pods=None, **spec):
    """Start three independent workers, of which one then finds no more work."""
    pool.train_job(3, pods, completionMode="NonIndexed", **{"completions": None} | spec)
    first = pool.running()[0]
    pool.bed.kubelets.end(first, 0)
    eventually(lambda: counts(pool.stored()["status"]), (1, 0).__eq__)
    del pool.home[first["spec"]["nodeName"]]


@pytest.mark.parametrize(
    ("pods", "spec"),
    [
        ({}, {"backoffLimit": 0}),
        ({}, {"backoffLimit": 6}),
        ({"exit_code": 0}, {"podFailurePolicy": {"rules": [IGNORE]}}),
    ],
    ids=["no-retry", "retries", "exit-0-with-policy"],
)
def test_a_work_queue_that_replaces_no_pod_fails_instead_of_completing(pool, pods, spec):
    with_one_worker_done(pool, pods, **spec)

    pool.begin_peak(2)

    conditions = eventually(
        lambda: pool.stored()["status"].get("conditions", ()), lambda found: len(found) == 2
    )
    assert (conditions[1]["type"], conditions[1]["reason"]) == ("Failed", "EvictionEndsJob")
    assert any("no completions" in warning for warning in pool.warnings())


def test_the_same_workers_return_if_their_job_has_completions(pool):
    with_one_worker_done(pool, completions=3)

    pool.begin_peak(3)
    pool.end_peak()

    eventually(pool.running, lambda pods: len(pods) == 2)
    assert counts(pool.finish()) == (3, 0)
    assert not pool.warnings()


def test_a_work_queue_without_a_success_runs_again(pool):
    pool.train_job(2, {"exit_code": 0}, completionMode="NonIndexed", completions=None)

    pool.begin_peak(2)
    pool.end_peak()

    eventually(pool.running, lambda pods: len(pods) == 2)
    assert counts(pool.finish()) == (2, 0)
    assert not pool.warnings()


def test_a_job_that_can_run_again_goes_before_the_last_workers_of_a_queue(pool):
    with_one_worker_done(pool)
    workers = pool.uids()
    pool.add_nodes(1)
    pool.apply("Job", pool.job_spec(2, {"app": "gang"}), name="gang")
    eventually(lambda: pool.running("gang"), lambda pods: len(pods) == 2)

    pool.begin_peak()

    assert (pool.uids(), pool.running("gang"), pool.warnings()) == (workers, [], [])


def test_the_job_of_a_cron_job_survives(pool):
    template = {"spec": pool.job_spec(2, {"exit_code": 0})}
    spec = {"schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": template}
    pool.train("CronJob", spec, 2)
    pool.apply("CronJob", spec | {"suspend": True})

    pool.peak()

    assert "Evicted 2 pods" in described(pool, "cronjob/train")
    assert counts(pool.finish()) == (2, 0)


def test_a_completed_index_does_not_run_again(pool):
    pool.train_job(3)
    first = min(pool.running(), key=lambda pod: pod["metadata"]["name"])
    pool.bed.kubelets.end(first, 0)
    eventually(lambda: counts(pool.stored()["status"]), (1, 0).__eq__)
    del pool.home["0"]

    pool.begin_peak(2)
    pool.end_peak()

    pool.wait_until_home()
    assert counts(pool.finish()) == (3, 0)


def test_only_one_of_four_independent_pods_stops(pool):
    pool.train_job(4, completionMode="NonIndexed")
    before = pool.uids()

    pool.peak()

    assert len(before - pool.uids()) == 1
    assert counts(pool.finish()) == (4, 0)


def test_a_budget_holds_and_leaves_no_pod_untracked(pool):
    pool.train_job(3)
    pool.protect(2)
    before = pool.uids()

    pool.serve(1)

    consistently(lambda: (pool.uids(), pool.untracked()), (before, []).__eq__, for_s=5)


def test_a_job_that_a_late_budget_spares_completes_once(pool):
    pool.train_job()
    held = pool.bed.proxy.hold(UNTRACKED)
    pool.serve(1)
    held.wait()
    pool.protect(2)
    held.release()

    pool.end_peak()

    eventually(pool.untracked, [].__eq__)
    assert counts(pool.finish()) == (2, 0)


def test_a_rank_that_crashes_between_the_two_writes_does_not_end_the_job(pool):
    pool.train_job()
    held = pool.bed.proxy.hold(UNTRACKED)
    pool.serve(1)
    untracked = eventually(pool.untracked, lambda pods: len(pods) == 2)
    pool.bed.kubelets.end(untracked[0], 1)
    held.release()

    pool.peak()

    assert counts(pool.finish()) == (2, 0)


def test_a_user_may_apply_and_suspend_during_an_eviction(pool):
    spec = pool.job_spec(2, {"stop_s": 3}, suspend=False)
    pool.train("Job", spec, 2)
    pool.serve(1)
    eventually(pool.leaving, bool)

    pool.apply("Job", spec)
    pool.apply("Job", spec | {"suspend": True})
    pool.begin_peak()
    pool.end_peak()

    consistently(pool.running, [].__eq__, for_s=3)
    pool.apply("Job", spec)
    eventually(pool.running, lambda pods: len(pods) == 2)
    assert counts(pool.finish()) == (2, 0)


def test_new_ranks_do_not_start_elsewhere_while_the_old_ones_save(pool):
    pool.train_job(2, {"stop_s": 12})
    pool.serve(1)
    eventually(pool.leaving, lambda pods: len(pods) == 2)

    pool.add_nodes(2)

    def overlaps():
        return pool.running() and any(p["status"]["phase"] == "Running" for p in pool.leaving())

    consistently(overlaps, lambda found: not found, for_s=11)
    eventually(pool.running, lambda pods: len(pods) == 2)


@pytest.mark.parametrize("matcher", [RECORD, UNTRACK, UNTRACKED], ids=["record", "some", "all"])
def test_after_a_kill_the_eviction_goes_on_if_the_peak_does(pool, matcher):
    pool.train_job(3)
    kill_before_the_evictions(pool, matcher)

    pool.bed.start()

    pool.peak()
    assert counts(pool.finish()) == (3, 0)


@pytest.mark.parametrize("kills", [1, 2])
def test_after_a_kill_a_spared_job_runs_on_and_completes_once(pool, kills):
    pool.train_job(3)
    before = pool.uids()
    kill_before_the_evictions(pool)
    pool.end_peak()
    if kills == 2:
        held = pool.bed.proxy.hold(TRACK)
        pool.bed.start()
        pool.bed.kill_at(held)

    pool.bed.start()

    eventually(pool.untracked, [].__eq__)
    assert pool.uids() == before
    assert counts(pool.finish()) == (3, 0)


@pytest.mark.parametrize("finished", [1, 3])
def test_ranks_that_finish_while_no_scheduler_runs_do_not_run_again(pool, finished):
    pool.train_job(3)
    before = pool.uids()
    kill_before_the_evictions(pool)
    pool.end_peak()
    for pod in pool.running()[:finished]:
        pool.bed.kubelets.end(pod, 0)
    eventually(pool.pods, lambda pods: len(pods) == 3 + finished)

    pool.bed.start()

    consistently(pool.uids, before.issuperset, for_s=3)
    # As the Job completes, Kubernetes 1.30 counts the replacements that never started as failed.
    assert pool.finish()["succeeded"] == 3


@pytest.mark.parametrize("peers_crash", [False, True])
def test_after_a_kill_a_half_evicted_gang_is_evicted_at_once_and_comes_home(pool, peers_crash):
    pool.train_job(3)
    before = pool.uids()
    untracked = pool.bed.proxy.hold(UNTRACKED)
    pool.serve(1)
    untracked.wait()
    eviction = pool.bed.proxy.hold(RequestMatcher(method="POST", path="/eviction"))
    untracked.release()
    eventually(pool.running, lambda pods: len(pods) == 1)
    pool.bed.kill_at(eviction)
    if peers_crash:
        pool.bed.kubelets.end(pool.running()[0], 1)
    pool.end_peak()

    pool.bed.start()

    eventually(pool.uids, before.isdisjoint, timeout_s=5)
    pool.wait_until_home()
    assert counts(pool.finish()) == (3, 0)


def test_after_an_uninstall_no_pod_is_untracked(pool):
    pool.train_job()
    kill_before_the_evictions(pool)
    pool.end_peak()

    output(pool, EXECUTABLE, "cleanup")

    eventually(pool.untracked, [].__eq__)
    assert counts(pool.finish()) == (2, 0)


def test_after_a_rollback_no_pod_is_untracked(pool, tmp_path):
    pool.train_job()
    kill_before_the_evictions(pool)
    pool.end_peak()

    with pool.bed.rolled_back(tmp_path, once=lambda: not pool.untracked()):
        assert counts(pool.finish()) == (2, 0)
