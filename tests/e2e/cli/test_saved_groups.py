"""The node groups that were saved from a real API server add to that cluster."""

import json

import pytest

from springtide.cli.main import run
from tests.e2e.support.commands import PlaneOptions
from tests.support.builders.queued_jobs import batch_job, gpu_node

pytestmark = pytest.mark.timeout(180)


def test_job_starts_now_with_the_saved_groups(planes, tmp_path, capsys, monkeypatch):
    plane = planes(PlaneOptions())
    plane.create("/api/v1/nodes", gpu_node("a", **{"eks.amazonaws.com/nodegroup": "g"}))
    # Without a controller manager, nothing else lifts the taint of a new node.
    plane.request("PUT", "/api/v1/nodes/a", plane.request("GET", "/api/v1/nodes/a") | {"spec": {}})
    monkeypatch.setenv("KUBECONFIG", str(plane.kubeconfig("admin")))
    job, groups = tmp_path / "job.json", tmp_path / "groups.yaml"
    manifest = batch_job("train", 1)
    manifest["metadata"]["namespace"] = "default"
    job.write_text(json.dumps(manifest))
    assert run(["groups", "-A"]) == 0
    groups.write_text(capsys.readouterr().out)

    for flag in ("--groups", "-f"):
        code = run(["why", "-f", str(job), flag, str(groups), "-o", "json"])
        report = json.loads(capsys.readouterr().out)

        assert (code, report["jobs"][0]["verdict"]) == (0, "StartsNow")
