"""A peak ends none of Kubeflow's jobs, with its real operators."""

import pytest

from tests.e2e.support.kubeflow import start_kubeflow
from tests.e2e.support.peak_pools import OPTIONS, peak_bed
from tests.support.harness.polling import consistently, eventually
from tests.support.harness.victim_owners import IN_QUEUE

pytestmark = [pytest.mark.e2e, pytest.mark.kubeflow, pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def bed(planes, tmp_path_factory):
    plane = planes(OPTIONS)
    plane.stop("kube-controller-manager")
    start_kubeflow(plane)
    plane.start("kube-controller-manager")
    with peak_bed(plane, tmp_path_factory.mktemp("bed")) as running:
        yield running


def role(template, replicas=1):
    return {"replicas": replicas, "restartPolicy": "Never", "template": template}


def pytorch_job(pool, **pods):
    template = pool.template(name="pytorch", **pods)
    return {"pytorchReplicaSpecs": {"Master": role(template), "Worker": role(template, 2)}}


def tf_job(pool, **pods):
    template = pool.template(name="tensorflow", **pods)
    return {"tfReplicaSpecs": {"Chief": role(template), "Worker": role(template, 2)}}


def mpi_job(pool, **pods):
    launcher, worker = pool.template("launcher", gpus=0, **pods), pool.template(**pods)
    return {"mpiReplicaSpecs": {"Launcher": role(launcher), "Worker": role(worker, 3)}}


def endings(pool):
    conditions = pool.stored()["status"]["conditions"]
    return {item["type"] for item in conditions if item["status"] == "True"} - {"Created"}


@pytest.mark.parametrize("exit_code", [143, 0])
@pytest.mark.parametrize(
    ("kind", "build"), [("PyTorchJob", pytorch_job), ("TFJob", tf_job), ("MPIJob", mpi_job)]
)
def test_a_job_without_a_retry_comes_home(pool, kind, build, exit_code):
    spec = build(pool, exit_code=exit_code, stop_s=2) | {"runPolicy": {"backoffLimit": 0}}
    pool.train(kind, spec, 3)
    eventually(lambda: endings(pool), {"Running"}.__eq__)

    pool.peak()

    eventually(lambda: endings(pool), {"Running"}.__eq__, timeout_s=20)
    consistently(lambda: endings(pool), {"Running"}.__eq__, for_s=2)
    assert not pool.warnings()


@pytest.mark.parametrize(("policy", "ending"), [("OnFailure", "Running"), ("Never", "Failed")])
def test_a_job_that_only_kueue_may_suspend_gets_a_warning_if_it_ends(pool, policy, ending):
    spec = pytorch_job(pool)
    for item in spec["pytorchReplicaSpecs"].values():
        item["restartPolicy"] = policy
    pool.train("PyTorchJob", spec, 3, labels=IN_QUEUE)

    pool.begin_peak()
    pool.end_peak()

    eventually(lambda: endings(pool), {ending}.__eq__, timeout_s=20)
    assert bool(pool.warnings()) == (ending == "Failed")
    if ending == "Running":
        pool.wait_until_home()
