"""`why` without a name, and the page, list the jobs that have devices and do not work."""

import pytest

from tests.support.builders import lives
from tests.support.builders.lives import LONG_AGO, nodes, pod, stored
from tests.support.builders.statuses import at
from tests.support.harness.reports import Reports


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


RESTARTS = {"lastState": lives.exited(at(-61), at(-60)), "restartCount": 9}
CRASHING = lives.waiting(LONG_AGO, "CrashLoopBackOff", phase="Running", **RESTARTS)
RECOVERED = lives.running(at(-59), **RESTARTS)


def without_devices(item):
    item["spec"]["containers"][0]["resources"] = {}
    return item


def labels_of(role):
    return {"training.kubeflow.org/job-name": "w", "training.kubeflow.org/replica-type": role}


def mpi_job(status):
    role = {"replicas": 1, **lives.TEMPLATE}
    spec = {"mpiReplicaSpecs": {"Launcher": role, "Worker": role}}
    job = stored("kubeflow.org/v2beta1", "MPIJob", "w", spec)
    child = lives.job(name="w-launcher", owner=job)
    launcher = pod("w-launcher-x", child, status=status, labels=labels_of("launcher"))
    return [
        job,
        child,
        without_devices(launcher),
        pod("w-worker-0", job, labels=labels_of("worker")),
    ]


def led_by(kind, status):
    """Return the pods of a job whose Ray head or parameter server has no device."""
    job = stored("example.com/v1", kind, "w", {})
    return [without_devices(pod("w-head", job, status=status)), pod("w-worker-0", job)]


def server(minutes, conditions=(), **container):
    spec, status = {"replicas": 1, **lives.TEMPLATE}, {"conditions": conditions}
    deployment = stored("apps/v1", "Deployment", "w", spec, status=status)
    replica_set = stored("apps/v1", "ReplicaSet", "w-a", spec, owner=deployment)
    loading = lives.running(at(-minutes), is_ready=False, ready=False)
    loading["containerStatuses"][0] |= container
    labels = {"pod-template-hash": "a"}
    return [deployment, pod("w-a-x", replica_set, status=loading, labels=labels)]


def listed(reports, objects):
    """Return the failing jobs, which are those of the page too, and fail no check."""
    objects = [*nodes(), *objects]
    code, report = reports.json("why", objects)
    answers = {item["why"]["job"]: item["why"]["answer"] for item in report["failing"]}
    assert (code, report["fits"], report["pods"]) == (0, True, [])
    assert {row["job"]: row["answer"] for row in reports.page(objects)["waiting"]} == answers
    return list(answers)


@pytest.mark.parametrize("omitted", [(), ("Job",), ("MPIJob",), ("Job", "MPIJob")])
@pytest.mark.parametrize(("status", "jobs"), [(CRASHING, ["MPIJob/ml/w"]), (RECOVERED, [])])
def test_job_is_listed_while_its_launcher_crashes(reports, omitted, status, jobs):
    objects = [item for item in mpi_job(status) if item["kind"] not in omitted]

    assert listed(reports, objects) == jobs


@pytest.mark.parametrize("kind", ["RayCluster", "TFJob"])
def test_job_whose_leader_crashes_is_listed_only_if_it_has_devices(reports, kind):
    assert listed(reports, led_by(kind, CRASHING)) == [f"{kind}/ml/w"]
    assert listed(reports, map(without_devices, led_by(kind, CRASHING))) == []


@pytest.mark.parametrize("objects", [mpi_job(CRASHING), led_by("TFJob", CRASHING), server(300)])
def test_listed_job_has_the_verdict_that_its_name_gets(reports, objects):
    objects = [*nodes(), *objects]

    (item,) = reports.json("why", objects)[1]["failing"]

    assert item["why"] == reports.job(objects, item["why"]["job"])
    for output in ("table", "wide"):
        assert "ml/w (1 pod of 8 GPUs)" in reports.text("why", objects, "-o", output)[1]
    assert reports.text("why", objects, "-o", "name")[1].split() == []


@pytest.mark.parametrize(("minutes", "jobs"), [(59, []), (61, ["Deployment/ml/w"])])
def test_server_has_an_hour_to_load_even_past_its_progress_deadline(reports, minutes, jobs):
    missed = lives.condition("Progressing", "False", at(-40), "ProgressDeadlineExceeded")

    assert listed(reports, server(minutes)) == jobs
    assert listed(reports, server(minutes, [missed])) == jobs


def test_server_is_not_listed_while_its_startup_probe_runs(reports):
    assert listed(reports, server(300, started=False)) == []


def test_failed_job_is_listed_until_its_workers_are_gone(reports):
    job, _, _, worker = mpi_job(CRASHING)
    job["status"] = {"conditions": [lives.condition("Failed", "True", at(-30))]}

    assert listed(reports, [job, worker]) == ["MPIJob/ml/w"]
    assert listed(reports, [job]) == []


def test_workers_that_crash_on_devices_are_one_answer_and_still_fail_the_check(reports):
    job = lives.job(parallelism=2)
    workers = [pod(f"w-{n}", job, node=f"n{n}", status=CRASHING) for n in range(2)]

    code, text = reports.text("why", [*nodes(), job, *workers])

    assert (code, text.count("kubectl logs")) == (1, 1)


@pytest.mark.parametrize("options", [("-n", "other"), ("other/fine",)])
def test_question_about_something_else_lists_no_failing_job(reports, options):
    objects = [*nodes(), *mpi_job(CRASHING), pod("fine", None, node="n1", namespace="other")]

    assert reports.json("why", objects, *options)[1]["failing"] == []


@pytest.mark.parametrize(
    ("resource", "has_failed", "replicas", "jobs"),
    [
        ("nvidia.com/gpu", True, 1, ["ModelService/ml/w"]),
        ("nvidia.com/gpu", False, 1, []),
        ("nvidia.com/gpu", True, 0, []),
        ("cpu", True, 1, []),
    ],
)
def test_unknown_kind_is_listed_if_its_operator_fails_to_create_device_pods(
    reports, resource, has_failed, replicas, jobs
):
    spec = {"replicas": replicas, "resources": {"limits": {resource: "1"}}}
    status = {"conditions": [lives.condition("Failed", has_failed, at(-20), "Invalid", "bad YAML")]}
    service = stored("example.org/v1", "ModelService", "w", spec, status=status)

    assert listed(reports, [service]) == jobs
