"""The examples in the help of the reports work, and so does the advice to a user without input."""

import json
import os
import re
import shlex
import sys

import pytest

from springtide.cli.main import run, springtide
from tests.support.builders.queued_jobs import batch_job, gpu_node
from tests.support.builders.statuses import stored_pod
from tests.support.fakes.list_server import api_server, kubeconfig

REPORTS = ("why", "usage", "ui", "plan", "headroom", "consolidate")
EXAMPLE = re.compile(r"^ *(.*\| )?springtide ([^#>\n]+)", re.MULTILINE)
NEEDS_A_SERVER = re.compile(r"--server|--prometheus|^ui$")
"""An extender and Prometheus have their own tests, and `ui` alone does not end."""
COMMANDS = [springtide, *(springtide.commands[name] for name in (*REPORTS, "snapshot", "groups"))]
EXAMPLES = sorted(
    {(pipe, line.strip()) for item in COMMANDS for pipe, line in EXAMPLE.findall(item.help)}
)


@pytest.fixture
def cluster(line, tmp_path, monkeypatch):
    """A current cluster, and the files that the examples name."""
    pod = stored_pod("train-0", owner="train")
    pod["metadata"]["namespace"] = "team-a"
    node = gpu_node("a")
    node["metadata"].setdefault("labels", {})["eks.amazonaws.com/nodegroup"] = "gpu"
    objects = [node, pod]
    (tmp_path / "DIRECTORY").mkdir()
    for name in ("dump.json", "cluster.json", "DIRECTORY/cluster.json"):
        (tmp_path / name).write_text(json.dumps({"kind": "List", "items": objects}))
    (tmp_path / "job.yaml").write_text(json.dumps(batch_job("new", 1)))
    monkeypatch.chdir(tmp_path)
    # `--wait` ends at once for a job that is complete.
    done = batch_job("train", 1)
    done["metadata"].update(namespace="team-a", uid="uid-train")
    done["status"] = {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}
    with api_server([*objects, done] if "--wait" in line else objects) as server:
        config = tmp_path / "config"
        monkeypatch.setenv("KUBECONFIG", kubeconfig(config, server.url))
        config.write_text(config.read_text().replace('"test"', '"prod"'))
        yield


@pytest.mark.sampled
@pytest.mark.usefixtures("cluster")
@pytest.mark.parametrize(("pipe", "line"), [e for e in EXAMPLES if not NEEDS_A_SERVER.search(e[1])])
def test_an_example_works(pipe, line, tmp_path, monkeypatch, capsys):
    with (tmp_path / ("dump.json" if pipe else os.devnull)).open() as stdin:
        monkeypatch.setattr(sys, "stdin", stdin)
        if "groups.yaml" in line:
            run(["groups", "-A"])
            (tmp_path / "groups.yaml").write_text(capsys.readouterr().out)
        if line == "plan report.json.gz":
            run(["snapshot", "-A", "--output-file", "report.json.gz"])

        assert run(shlex.split(line)) < 2, capsys.readouterr().err


def test_no_example_of_a_report_passes_all_namespaces():
    assert [line for _, line in EXAMPLES if line.startswith(REPORTS) and " -A" in line] == []


@pytest.mark.parametrize("has_kubeconfig", [False, True])
def test_the_advice_without_input_is_what_can_work(has_kubeconfig, tmp_path, monkeypatch, capsys):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    if has_kubeconfig:
        kubeconfig(tmp_path / "config", "http://127.0.0.1:1")

    with open(os.devnull) as stdin:  # noqa: PTH123
        monkeypatch.setattr(sys, "stdin", stdin)
        assert run(["groups" if has_kubeconfig else "why"]) == 2

    error = capsys.readouterr().err
    assert ("-A" in error, "springtide demo" in error) == (has_kubeconfig, not has_kubeconfig)
