"""The real Kueue and kube-scheduler judge `plan` on generated cases.

In each round, `plan` reads a dump of the cluster and the manifests of that round, which are then applied.
With SPRINGTIDE_REGENERATE=1, Kueue's answers are recorded for `make test`.
"""

import json
import os
import time
from collections import Counter, defaultdict
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPSConnection

import pytest

from springtide.cli.main import run
from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.kueue import API, collection, start_kueue
from tests.support.harness import kueue_answers as answers
from tests.support.harness.polling import eventually
from tests.support.reference.kueue_cases import ROUNDS, SETTINGS, generate, priority_classes

pytestmark = [pytest.mark.kueue, pytest.mark.timeout(900)]

CASES, CASES_WITH_NODES, BATCH = 500, 50, 150
BATCHES = [
    pytest.param(range(CASES_WITH_NODES), True, id="0"),
    *(
        pytest.param(range(first, first + BATCH), False, id=str(first), marks=pytest.mark.soak)
        for first in range(CASES_WITH_NODES, CASES, BATCH)
    ),
]
"""Only the first batch has nodes, a Job controller and a scheduler, which cost the most."""
SETTLE_S = 180
QUIET_S = 2.0
"""Longer than the second for which Kueue batches its requeues."""
CONTROLLERS = "--controllers=job-controller,node-lifecycle-controller"
DUMPED = (
    *(f"/api/v1/{kind}" for kind in ("nodes", "pods", "namespaces", "configmaps")),
    "/apis/batch/v1/jobs",
    *(f"{API}/{kind}" for kind in ("clusterqueues", "localqueues", "cohorts", "resourceflavors")),
    *(f"{API}/{kind}" for kind in ("workloads", "workloadpriorityclasses")),
)


@pytest.fixture
def plane(programs, tmp_path, has_nodes):
    options = PlaneOptions(
        has_controllers=has_nodes, grace_s=NODE_GRACE_S, controller_flags=[CONTROLLERS]
    )
    with control_plane(programs, tmp_path, options) as running:
        start_kueue(running, is_lean=True, **SETTINGS)
        yield running


def apply(plane, objects):
    by_path = defaultdict(list)
    for obj in objects:
        if obj["kind"] == "ClusterQueue" and obj["spec"].get("stopPolicy") == "None":
            plane.patch(f"{collection(obj)}/{obj['metadata']['name']}", obj)
        else:
            by_path[collection(obj)].append(obj)
    connection = HTTPSConnection("127.0.0.1", plane.layout.ports.api, context=plane.trust)
    headers = {"Authorization": "Bearer admin-token", "Content-Type": "application/json"}
    with closing(connection):
        # Queues come after what they refer to, so that Kueue reconciles them once.
        for path in sorted(
            by_path, key=lambda path: path.endswith("queues") + path.endswith("localqueues")
        ):
            for obj in by_path[path]:
                connection.request("POST", path, json.dumps(obj), headers)
                response = connection.getresponse()
                text = response.read()
                assert response.status == HTTPStatus.CREATED, text


def conditions(obj):
    return {item["type"]: item["status"] for item in obj.get("status", {}).get("conditions", ())}


def wait_until_all(plane, path, is_ready):
    """Poll slowly: the lists are long."""

    def unready():
        time.sleep(1)
        return [item["metadata"]["name"] for item in items(plane, path) if not is_ready(item)]

    eventually(unready, lambda names: not names, timeout_s=SETTLE_S)


def is_reconciled(queue):
    is_stopped = queue["spec"]["stopPolicy"] == "Hold"
    return conditions(queue).get("Active") == ("False" if is_stopped else "True")


def items(plane, path):
    return plane.request("GET", path)["items"]


def settle(plane, jobs, has_nodes):
    """Wait for Kueue and the scheduler; return the assignments and the bound pods of each job."""
    previous, deadline_s = None, time.monotonic() + SETTLE_S
    while time.monotonic() < deadline_s:
        time.sleep(QUIET_S)
        workloads, pods = items(plane, f"{API}/workloads"), items(plane, "/api/v1/pods")
        assignments, bound, tried = {}, Counter(), Counter()
        for workload in workloads:
            metadata = workload["metadata"]
            owner = metadata["ownerReferences"][0]["name"]
            admission = workload.get("status", {}).get("admission", {})
            job = answers.job_of(f"{metadata['namespace']}/{owner}")
            assignments[job] = admission.get("podSetAssignments", [])
        for pod in pods:
            job = answers.job_of(f"{pod['metadata']['namespace']}/{pod['metadata']['name']}")
            bound[job] += "nodeName" in pod["spec"]
            tried[job] += "PodScheduled" in conditions(pod) and not pod["spec"].get(
                "schedulingGates"
            )
        # Kueue rewrites the message of a blocked head forever, so versions never settle.
        state = assignments, bound, tried.total(), [conditions(item) for item in workloads]
        is_complete = len(assignments) == jobs and all(
            not has_nodes or tried[job] == sum(item["count"] for item in assigned)
            for job, assigned in assignments.items()
        )
        if is_complete and state == previous:
            return assignments, bound
        previous = state
    pytest.fail("Kueue and the scheduler have not settled.")


def group_roles(plane):
    """Return the order of the pod sets of each group of pods, by namespace and name."""
    roles = defaultdict(dict)
    for workload in items(plane, f"{API}/workloads"):
        metadata, pod_sets = workload["metadata"], workload["spec"]["podSets"]
        if len(pod_sets) > 1:
            roles[metadata["namespace"]][metadata["name"]] = [item["name"] for item in pod_sets]
    return roles


def predict(plane, manifests, has_nodes, capsys):
    """Return each job's outcome, and the number of its pods that `plan` says start now."""
    lists = [plane.request("GET", path) for path in DUMPED]
    path, data = plane.layout.file("input.json"), json.dumps([*lists, *manifests]).encode()
    if not has_nodes:
        return answers.predicted_outcomes(data), Counter()
    path.write_bytes(data)
    run(["plan", str(path), "-o", "json"])
    report = json.loads(capsys.readouterr().out)
    starting = Counter(answers.job_of(entry["pod"]) for entry in report["fitting"])
    return answers.predicted_outcomes(data), starting


@pytest.mark.parametrize(("seeds", "has_nodes"), BATCHES)
def test_plan_agrees_with_kueue_and_the_scheduler(plane, seeds, has_nodes, capsys):
    cases = [generate(seed) for seed in seeds]
    objects = [obj for case in cases for obj in case.objects if has_nodes or obj["kind"] != "Node"]
    apply(plane, [*priority_classes(), *objects])
    wait_until_all(plane, "/api/v1/nodes", lambda node: "not-ready" not in str(node["spec"]))
    wait_until_all(plane, f"{API}/clusterqueues", is_reconciled)
    admitted = defaultdict(dict)
    disagreements, stuck, counts = defaultdict(list), [], Counter()

    for number in range(ROUNDS + 1):
        submitted = [obj for case in cases for obj in case.submitted(number)]
        predicted, starting = predict(plane, submitted, has_nodes, capsys)
        apply(plane, submitted)
        if number == ROUNDS:
            wait_until_all(plane, f"{API}/clusterqueues", is_reconciled)
        assignments, bound = settle(plane, len(cases) * min(number + 1, ROUNDS), has_nodes)
        for case in cases:
            for job in case.jobs[: number + 1]:
                key = f"{case.namespace}/{job.name}"
                if job.name in admitted[case.seed]:
                    continue
                real = answers.real_outcome(assignments[key])
                if real:
                    admitted[case.seed][job.name] = {"round": number, "podSets": assignments[key]}
                if answers.is_undecided(job, predicted.get(key)):
                    counts["undecided"] += 1
                elif predicted.get(key) != real:
                    disagreements[case.seed].append((number, key, predicted.get(key), real))
                is_starting = 0 < starting[key] == sum(predicted.get(key, {}).values())
                if is_starting and bound[key] < starting[key]:
                    stuck.append((number, key))
                counts.update(decisions=1, admitted=bool(real), starting=is_starting)
                counts["without room"] += has_nodes and bound[key] < sum(real.values())

    if os.environ.get("SPRINGTIDE_REGENERATE"):
        roles = group_roles(plane)
        records = {
            c.seed: {
                "seed": c.seed,
                "digest": c.digest,
                "admitted": admitted[c.seed],
                "roles": roles[c.namespace],
            }
            for c in cases
        }
        answers.write_recording(answers.read_recording() | records)
    with capsys.disabled():
        print(f"\n{dict(counts)}; cases that disagree: {dict(disagreements)}")  # noqa: T201
    assert not stuck
    assert 1 - len(disagreements) / len(cases) >= answers.AGREEMENT_MIN
