"""The present of a live read is the API server's, whatever this machine and the objects say."""

import pytest

from springtide.cli.main import run
from tests.support.builders.queued_jobs import batch_job, gpu_node
from tests.support.builders.statuses import NOON, at
from tests.support.fakes.list_server import PATHS, api_server, kubeconfig, status


@pytest.mark.parametrize("way", ["cluster", "namespace", "snapshot"])
@pytest.mark.parametrize(("time", "is_late"), [("12:00:03", False), ("12:20:00", True)])
def test_a_step_is_late_by_the_servers_clock(way, time, is_late, tmp_path, capsys):
    job, node = batch_job("train", 1), gpu_node("a")
    job["metadata"] |= {"namespace": "default", "uid": "uid-train", "creationTimestamp": NOON}
    node["status"]["conditions"][0]["lastHeartbeatTime"] = at(600)

    with api_server([node, job]) as server:
        server.date = f"Sun, 01 Mar 2026 {time} GMT"
        source = ["--kubeconfig", kubeconfig(tmp_path / "config", server.url)]
        if way == "namespace":
            server.serve_namespace("default")
            server.scripted[PATHS["Node"]].append(status(403))
        if way == "snapshot":
            run(["snapshot", *source])
            (tmp_path / "snapshot.json").write_text(capsys.readouterr().out)
            source = ["-f", str(tmp_path / "snapshot.json")]
        run(["why", "job/train", *source])

    text = " ".join(capsys.readouterr().out.split())
    assert ("stuck" in text, "in 20 minutes" in text) == (is_late, is_late)
