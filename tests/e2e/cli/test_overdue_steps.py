"""`why` on a real API server whose scheduler is not running, and where an operator is not installed."""

import json

import pytest

from springtide.cli.main import run
from springtide.edge.kube.server_clock import ServerClock
from springtide.edge.machine import MachineWallClock
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.npu_cluster import install_crd
from tests.support.builders.queued_jobs import api_object, gpu_node, pod_spec

pytestmark = pytest.mark.timeout(180)


def test_a_missing_scheduler_and_operator_are_named_once_they_are_overdue(
    planes, capsys, monkeypatch
):
    plane = planes(PlaneOptions())
    plane.create("/api/v1/nodes", gpu_node("a"))
    # Without a controller manager, nothing else lifts the taint of a new node.
    node = plane.request("GET", "/api/v1/nodes/a")
    plane.request("PUT", "/api/v1/nodes/a", node | {"spec": {}})
    install_crd(plane, "kubeflow.org/v1", "PyTorchJob", has_status=False)
    roles = {"pytorchReplicaSpecs": {"Master": {"template": {"spec": pod_spec(1)}}}}
    job = api_object("kubeflow.org/v1", "PyTorchJob", "train", roles)
    plane.create("/apis/kubeflow.org/v1/namespaces/default/pytorchjobs", job)
    plane.create("/api/v1/namespaces/default/pods", api_object("v1", "Pod", "lone", pod_spec(1)))

    def ask(*arguments):
        code = run([*arguments, "--kubeconfig", plane.kubeconfig("admin"), "-o", "json"])
        return code, json.loads(capsys.readouterr().out)

    names = ("pytorchjob/train", "lone")
    assert [ask("why", name)[0] for name in names] == [0, 0]

    later_s = MachineWallClock().unix_s() + 600
    monkeypatch.setattr(ServerClock, "unix_s", lambda _: later_s)
    (job_code, by_job), (pod_code, by_pod) = (
        ask("why", name, "--allow-waiting", "--allow-incomplete") for name in names
    )
    plan_code, plan = ask("plan")

    assert (job_code, pod_code, ask("why")[0], plan_code) == (1, 1, 1, 0)
    assert by_job["jobs"][0]["overdue"]["actor"] == "the PyTorchJob operator"
    assert by_pod["pods"][0]["overdue"]["actor"] == 'the scheduler "default-scheduler"'
    assert sum("is stuck" in note for note in plan["input"]["notes"]) == 2
    assert not any("Events were not read" in note for note in by_job["input"]["notes"])
