"""Volcano's real scheduler and controllers judge `why` on generated clusters.

Volcano's limits derive from the whole cluster, so the cases run one after another.
"""

import json
from collections import Counter
from pathlib import Path

import pytest
import yaml

from springtide.cli.main import run
from tests.e2e.support import volcano_cluster
from tests.e2e.support.autoscaler.addons import CRDS
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.objects import NODES, PODS
from tests.e2e.support.volcano_cluster import JOBS
from tests.support.harness.busy_answers import NO_GROUPS
from tests.support.harness.polling import eventually
from tests.support.reference.volcano_cases import DEFAULT, PRIORITIES, VOLCANO, VolcanoCase

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800), pytest.mark.volcano]

CLUSTERS, JOBS_PER_CLUSTER = 10, 10
AGREEMENT_MIN = 0.95
QUIET_CYCLES = 3
QUEUES = f"/apis/{VOLCANO}/queues"
GROUPS = f"/apis/{VOLCANO}/namespaces/default/podgroups"
CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"
JOB_LABEL = "volcano.sh/job-name"


@pytest.fixture
def plane(programs, tmp_path):
    with control_plane(programs, tmp_path) as running:
        for file in sorted(Path(volcano_cluster.CRDS).glob("*.yaml")):
            crd = running.create(CRDS, yaml.load(file.read_bytes(), yaml.CSafeLoader))
            path = f"{CRDS}/{crd['metadata']['name']}"
            eventually(
                lambda path=path: running.request("GET", path)["status"]["conditions"] or (),
                lambda conditions: any(item["type"] == "Established" for item in conditions),
            )
        for name, value in PRIORITIES.items():
            running.create(CLASSES, {"metadata": {"name": name}, "value": value})
        volcano_cluster.start_volcano_controllers(running, "volcano")
        yield running


def items(plane, path):
    return plane.request("GET", path)["items"]


def job_states(plane):
    """Return, for each job, its phase and its bound pods; None until all pods have been tried."""
    bound, tried, states = Counter(), Counter(), {}
    for pod in items(plane, PODS):
        job = pod["metadata"]["labels"][JOB_LABEL]
        bound[job] += "nodeName" in pod["spec"]
        tried[job] += bool(pod["status"].get("conditions"))
    sizes = {
        job["metadata"]["name"]: job["spec"]["tasks"][0]["replicas"] for job in items(plane, JOBS)
    }
    for group in items(plane, GROUPS):
        job, status = group["metadata"]["ownerReferences"][0]["name"], group.get("status", {})
        if status.get("phase") == "Pending" or tried[job] == sizes.get(job):
            states[job] = status.get("phase"), bound[job]
    return states if states.keys() == sizes.keys() else None


def settle(plane, scheduler):
    """Wait until several scheduling cycles change nothing. A group that is not enqueued shows none."""

    def cycles():
        return plane.processes.log(scheduler).read_bytes().count(b"Close Session")

    def stable():
        before, first = job_states(plane), cycles()
        eventually(cycles, lambda count: count > first + QUIET_CYCLES)
        return before if before == job_states(plane) else None

    return eventually(stable, lambda states: states is not None, timeout_s=120)


def delete_jobs(plane, names):
    """Delete jobs, and then what they own as the garbage collector would."""
    for name in names:
        plane.request("DELETE", f"{JOBS}/{name}")
    for group in items(plane, GROUPS):
        if (job := group["metadata"]["ownerReferences"][0]["name"]) in names:
            plane.request("DELETE", f"{PODS}?labelSelector={JOB_LABEL}%3D{job}")
            plane.request("DELETE", f"{GROUPS}/{group['metadata']['name']}")


def verdict(plane, case, job, folder, capsys):
    """Return the report on a job. The default configuration is left out of the input."""
    lists = [plane.request("GET", path) for path in (NODES, PODS, QUEUES, GROUPS, JOBS, CLASSES)]
    if case.configuration != DEFAULT:
        metadata = {"name": "volcano-scheduler-configmap", "namespace": "volcano-system"}
        data = {"volcano-scheduler.conf": json.dumps(case.configuration)}
        lists.append({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})
    path = folder / f"{job['metadata']['name']}.json"
    path.write_text(json.dumps([NO_GROUPS, *lists, job]))
    run(["why", f"vcjob/{job['metadata']['name']}", "-f", str(path), "-o", "json"])
    (entry,) = json.loads(capsys.readouterr().out)["jobs"]
    return entry


def run_case(plane, case, folder, capsys):
    """Yield each job's report, and whether Volcano has bound all its pods."""
    for path, objects in ((NODES, case.nodes), (QUEUES, case.queues)):
        for obj in objects:
            plane.create(path, obj)
    (config := folder / "volcano.conf").write_text(json.dumps(case.configuration))
    volcano_cluster.start_volcano_scheduler(plane, case.name, config)
    eventually(
        lambda: {
            q["metadata"]["name"]: q.get("status", {}).get("state") for q in items(plane, QUEUES)
        },
        lambda states: "root" in states and set(states.values()) == {"Open"},
    )
    states = {}
    for number in range(JOBS_PER_CLUSTER):
        if ended := case.ended([name for name, (_, bound) in states.items() if bound]):
            delete_jobs(plane, ended)
            settle(plane, case.name)
        job = case.job(number)
        entry = verdict(plane, case, job, folder, capsys)
        plane.create(JOBS, job)
        states = settle(plane, case.name)
        yield entry, states[job["metadata"]["name"]][1] == job["spec"]["tasks"][0]["replicas"]
    plane.stop(case.name)
    delete_jobs(plane, list(states))
    plane.request("DELETE", NODES)
    for queue in case.queues:
        plane.request("DELETE", f"{QUEUES}/{queue['metadata']['name']}")


def test_why_says_starts_now_only_of_jobs_that_volcano_starts(plane, tmp_path, capsys):
    counts, false_starts, missed = Counter(), [], []

    for seed in range(CLUSTERS):
        for entry, has_started in run_case(plane, VolcanoCase(seed), tmp_path, capsys):
            counts[entry["verdict"], has_started] += 1
            if (entry["verdict"] == "StartsNow") != has_started:
                (missed if has_started else false_starts).append((entry["job"], entry["answer"]))
        with capsys.disabled():
            print(f"\n{dict(counts)}\n{false_starts=}\n{missed=}")  # noqa: T201

    assert not false_starts
    assert 1 - len(missed) / counts.total() >= AGREEMENT_MIN
