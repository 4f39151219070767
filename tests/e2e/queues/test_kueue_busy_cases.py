"""The real Kueue judges `why` on generated clusters that are nearly full.

A case is a cluster's Jobs and Workloads, a new Job, and what Kueue does with it. A Job that waits
is later submitted to the empty cluster, which tells waiting from never.
With SPRINGTIDE_REGENERATE=1, the cases are recorded for `make test`.
"""

import json
import os
import time
from collections import Counter
from contextlib import ExitStack, contextmanager
from itertools import zip_longest

import pytest

from tests.e2e.support.bulk import NODE_GRACE_S, send_all
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.kueue import API, collection, start_kueue
from tests.e2e.support.watched_jobs import condition, watched_jobs
from tests.support.harness import busy_answers as answers
from tests.support.harness.polling import eventually
from tests.support.reference.busy_queues import GPU, BusyCluster, shared_objects

pytestmark = [pytest.mark.kueue, pytest.mark.timeout(1500)]

ROUNDS = 8
FULL = 0.8
LIMITS_END_S = 170
"""By then the running jobs have reached their limits, and so have the few that wait."""
NO_KUBELETS = "--disable-admission-plugins=TaintNodesByCondition,ServiceAccount"


@contextmanager
def filled(programs, folder, clusters, *, has_job_controller=False):
    """Run Kueue with the clusters and their first jobs."""
    options = PlaneOptions(
        has_controllers=has_job_controller,
        grace_s=NODE_GRACE_S,
        api_flags=[NO_KUBELETS, "--enable-priority-and-fairness=false"],
        controller_flags=["--controllers=job-controller"],
    )
    with control_plane(programs, folder, options) as plane, ExitStack() as stack:
        if has_job_controller:
            plane.stop("kube-scheduler")
        start_kueue(plane, is_lean=True, **answers.SETTINGS)
        objects = [*shared_objects(), *(obj for cluster in clusters for obj in cluster.objects)]
        for kind in dict.fromkeys(obj["kind"] for obj in objects):
            send_all(plane, "POST", [(collection(o), o) for o in objects if o["kind"] == kind])

        def inactive():
            time.sleep(1)
            queues = plane.request("GET", f"{API}/clusterqueues")["items"]
            return [queue["metadata"]["name"] for queue in queues if not condition(queue, "Active")]

        eventually(inactive, lambda names: not names, timeout_s=120)
        jobs = stack.enter_context(watched_jobs(plane))
        # Kueue orders jobs by timestamps, which have whole seconds.
        for batch in zip_longest(*(cluster.first_jobs() for cluster in clusters)):
            jobs.submit([job for job in batch if job])
            time.sleep(1)
        jobs.settle([cluster.name for cluster in clusters])
        yield jobs


def used_gpus(jobs, cluster):
    used = Counter()
    for workload in jobs.objects(cluster.name, "Workload").values():
        for item in workload.get("status", {}).get("admission", {}).get("podSetAssignments", ()):
            used[workload["spec"]["queueName"]] += int(item["resourceUsage"][GPU])
    return used


def withdraw(jobs, clusters):
    """Delete some of the waiting jobs, and all those of a cluster in which Kueue loops."""
    keys = []
    for cluster in clusters:
        workloads = jobs.objects(cluster.name, "Workload")
        waiting = [name for name, item in workloads.items() if not condition(item, "Admitted")]
        names = workloads if jobs.is_looping(cluster.name) else cluster.withdrawn(waiting)
        keys += ((cluster.name, name) for name in names)
    jobs.delete(keys)
    jobs.preemptions.clear()
    jobs.settle([cluster.name for cluster in clusters])


def submit_round(jobs, clusters):
    """Submit a job to each cluster, and return the cases of the clusters that were full."""
    cases, submitted = [], []
    for cluster in clusters:
        used = used_gpus(jobs, cluster)
        if used.total() < FULL * cluster.gpus or jobs.is_looping(cluster.name):
            submitted.append(cluster.filler(used))
            continue
        submitted.append(cluster.new_job())
        stored = [o for k in ("Job", "Workload") for o in jobs.objects(cluster.name, k).values()]
        cases.append(answers.new_case(cluster.objects, stored, submitted[-1]))
    jobs.preemptions.clear()
    jobs.submit(submitted)
    jobs.settle([cluster.name for cluster in clusters])
    for case in cases:
        namespace, name = answers.key_of(case)
        workload = jobs.objects(namespace, "Workload")[name]
        uid = workload["metadata"]["uid"]
        victims = sorted({job for job, message in jobs.preemptions[namespace] if uid in message})
        case["outcome"] = "waits"
        if admitted := jobs.admissions.get((namespace, name)):
            (assignment,) = admitted["status"]["admission"]["podSetAssignments"]
            case["outcome"] = "preempts" if victims else "starts"
            case |= {"flavor": assignment["flavors"][GPU], "pods": assignment["count"]}
        case |= {"victims": victims, "submittedAt": workload["metadata"]["creationTimestamp"]}
    return [case for case in cases if not jobs.is_looping(answers.key_of(case)[0])]


def find_never(jobs, clusters, cases):
    """Submit each job that had to wait to its empty cluster."""
    names = [cluster.name for cluster in clusters]
    waiting = [case for case in cases if case["outcome"] == "waits" and "startedAt" not in case]
    by_cluster = ([case for case in waiting if answers.key_of(case)[0] == name] for name in names)
    for row in zip_longest(*by_cluster):
        batch = [case for case in row if case]
        jobs.delete([(name, job) for name in names for job in jobs.objects(name, "Job")])
        jobs.preemptions.clear()
        jobs.submit([case["job"] for case in batch])
        jobs.settle(names)
        for case in batch:
            if answers.key_of(case) not in jobs.admissions:
                case["outcome"] = "never"


def judge(cases, name, folder, capsys):
    # Kueue's choices depend on its timing, so a failed run must keep its cases.
    (folder / "cases.json").write_text(json.dumps(cases))
    if os.environ.get("SPRINGTIDE_REGENERATE"):
        answers.write_recording(name, cases)
    score = answers.score(cases)
    with capsys.disabled():
        print(f"\n{score}")  # noqa: T201
    assert score.passes


@pytest.mark.parametrize("first", [0, *(pytest.param(n, marks=pytest.mark.soak) for n in (25, 50))])
def test_why_agrees_with_kueue_on_busy_clusters(programs, tmp_path, first, capsys):
    clusters = [BusyCluster(seed) for seed in range(first, first + 25)]
    cases = []
    with filled(programs, tmp_path, clusters) as jobs:
        for _ in range(ROUNDS):
            withdraw(jobs, clusters)
            cases += submit_round(jobs, clusters)
        find_never(jobs, clusters, cases)

    assert len(cases) >= 167
    judge(cases, f"busy-{first:02}", tmp_path, capsys)


# It times the controllers, so it needs the machine to itself. `make exhaustive` judges its recording.
@pytest.mark.soak
def test_job_starts_by_its_stated_latest_start(programs, tmp_path, capsys):
    clusters = [BusyCluster(seed, has_limits=True) for seed in range(1000, 1012)]
    with filled(programs, tmp_path, clusters, has_job_controller=True) as jobs:
        end_s = time.monotonic() + LIMITS_END_S
        submit_round(jobs, clusters)
        cases = submit_round(jobs, clusters)
        # A job that ended since the dump would have changed the outcome.
        cases = [case for case in cases if not has_ended_job(jobs, answers.key_of(case)[0])]
        time.sleep(max(end_s - time.monotonic(), 0))
        for case in cases:
            case["watchedUntil"] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            if admitted := jobs.admissions.get(answers.key_of(case)):
                case["startedAt"] = condition(admitted, "Admitted")["lastTransitionTime"]
        find_never(jobs, clusters, cases)

    assert sum(case["outcome"] == "waits" and "startedAt" in case for case in cases) >= 3
    judge(cases, "limits", tmp_path, capsys)


def has_ended_job(jobs, namespace):
    return any(
        condition(workload, "Finished") or not workload["spec"]["active"]
        for workload in jobs.objects(namespace, "Workload").values()
    )
