"""`why` and `usage` find two half-started jobs on a real API server."""

import json

import pytest

from springtide.cli.main import run
from springtide.edge.kube.server_clock import ServerClock
from springtide.edge.machine import MachineWallClock
from tests.e2e.support.commands import PlaneOptions
from tests.support.builders.half_started import job_pods
from tests.support.builders.queued_jobs import gpu_node

pytestmark = pytest.mark.timeout(180)
PODS = "/api/v1/namespaces/default/pods"


def test_stopping_the_named_job_ends_the_deadlock(planes, capsys, monkeypatch):
    plane = planes(PlaneOptions())
    for job in "ab":
        node = f"node-{job}"
        plane.create("/api/v1/nodes", gpu_node(node))
        # Without a controller manager, nothing else lifts the taint of a new node.
        path = f"/api/v1/nodes/{node}"
        plane.request("PUT", path, plane.request("GET", path) | {"spec": {}})
        for pod in job_pods(job, [node, ""], env={"PET_NNODES": "2"}):
            stored = plane.create(PODS, pod)
            stored["status"] |= pod["status"]
            plane.request("PUT", f"{PODS}/{pod['metadata']['name']}/status", stored)
    later_s = MachineWallClock().unix_s() + 3600
    monkeypatch.setattr(ServerClock, "unix_s", lambda _: later_s)

    def ask(*arguments):
        code = run([*arguments, "--kubeconfig", plane.kubeconfig("admin"), "-o", "json"])
        return code, json.loads(capsys.readouterr().out)

    code, report = ask("why", "job/a", "--allow-waiting")
    assert (code, report["jobs"][0]["cause"]["kind"]) == (1, "Deadlock")
    assert report["jobs"][0]["advice"][0]["text"].startswith("Stop Job default/b")
    assert {item["owner"] for item in ask("usage")[1]["waste"]} == {
        "Job/default/a",
        "Job/default/b",
    }

    for name in ("b-0", "b-1"):
        plane.request("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")

    assert ask("why", "job/a")[1]["jobs"][0]["starting"] == 1
