"""`springtide plan --call-extenders` with a running extender."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.fakes.scripted_server import Body, ScriptedReply, scripted_server

CLUSTER = """
apiVersion: v1
kind: Node
metadata:
  name: a1
  labels: {pool: a}
  annotations: {example.com/licences: "0"}
status:
  capacity: {cpu: "8", memory: 32Gi, pods: "110"}
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
apiVersion: v1
kind: Node
metadata:
  name: b1
  labels: {pool: b}
  annotations: {example.com/licences: "2"}
status:
  capacity: {cpu: "4", memory: 32Gi, pods: "110"}
  allocatable: {cpu: "4", memory: 32Gi, pods: "110"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: solver, namespace: lab}
spec:
  replicas: 5
  selector: {matchLabels: {app: solver}}
  template:
    metadata: {labels: {app: solver}}
    spec:
      containers:
      - name: main
        resources: {requests: {cpu: "2"}, limits: {example.com/licence: "1"}}
---
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
- {name: a, nodeSelector: {matchLabels: {pool: a}}, maxSize: 5}
- {name: b, nodeSelector: {matchLabels: {pool: b}}, maxSize: 5}
---
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
extenders:
- urlPrefix: ADDRESS
  filterVerb: filter
  managedResources: [{name: example.com/licence, ignoredByScheduler: true}]
"""

Captured = pytest.CaptureFixture[str]


def licences(_path: str, request: Body) -> Body:
    """Lets nodes pass that have a licence left."""
    items = request["Nodes"]["items"]
    failed = {
        node["metadata"]["name"]: "no licence left"
        for node in items
        if node["metadata"]["annotations"]["example.com/licences"] == "0"
    }
    return {
        "Nodes": {"items": [node for node in items if node["metadata"]["name"] not in failed]},
        "FailedNodes": failed,
    }


def folder(path: Path, address: str) -> str:
    (path / "cluster.yaml").write_text(CLUSTER.replace("ADDRESS", address))
    return str(path)


@pytest.mark.exhaustive
def test_an_extender_decides_which_nodes_take_pods(tmp_path: Path, capsys: Captured) -> None:
    with scripted_server(licences) as server:
        code = run(["plan", folder(tmp_path, server.url), "--call-extenders"])

    printed = capsys.readouterr()
    assert code == 0
    assert "2 pods already fit existing nodes. Adding 2 nodes to b" in printed.out
    assert f"no licence left: from extender {server.url}" in printed.out
    assert printed.err == ""


def test_plan_is_incomplete_if_the_extender_is_not_called(tmp_path: Path, capsys: Captured) -> None:
    with scripted_server(licences) as server:
        code = run(["plan", folder(tmp_path, server.url)])

    printed = capsys.readouterr()
    assert code == 1
    assert server.requests == []
    assert "may reject nodes, but was not called" in printed.out
    assert "5 pods already fit existing nodes." in printed.out
    assert f"The scheduler extender {server.url} is assumed to accept every node" in printed.out


def test_unreachable_extender_exits_with_3_and_still_prints_a_plan(
    tmp_path: Path, capsys: Captured
) -> None:
    with scripted_server(licences) as server:
        pass

    code = run(["plan", folder(tmp_path, server.url), "--call-extenders", "-o", "json"])

    printed = capsys.readouterr()
    report = json.loads(printed.out)
    assert code == 3
    assert report["stuck"][0]["message"] == f'Post "{server.url}/filter": Connection refused'
    assert report["extenders"][0]["treatment"] == "Called"
    assert f"Error: The scheduler extender {server.url} failed (" in printed.err
    assert "omit --call-extenders" in printed.err


def test_error_in_an_extender_response_is_a_rejection_not_a_failure(
    tmp_path: Path, capsys: Captured
) -> None:
    with scripted_server(lambda *_: {"Error": "no such licence"}) as server:
        code = run(["plan", folder(tmp_path, server.url), "--call-extenders"])

    printed = capsys.readouterr()
    assert code == 1
    assert f"no such licence: from extender {server.url}" in printed.out
    assert printed.err == ""


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--extender-max-calls", "1"], "extender budget exhausted: 1 calls were made"),
        (["--extender-budget", "0.05"], "extender budget exhausted: calls took 0.05 s"),
    ],
)
def test_extender_budgets_are_enforced(
    options: list[str], message: str, tmp_path: Path, capsys: Captured
) -> None:
    def respond(path: str, request: Body) -> ScriptedReply | Body:
        return licences(path, request) if "calls" in options[0] else ScriptedReply(hangs=True)

    with scripted_server(respond) as server:
        code = run(["plan", folder(tmp_path, server.url), "--call-extenders", *options])

    assert code == 3
    assert message in capsys.readouterr().err


@pytest.mark.parametrize(
    "options",
    [["--extender-budget", "5"], ["--extender-max-calls", "5"], ["--extender-strict-tls"]],
)
def test_extender_call_options_require_call_extenders(
    options: list[str], tmp_path: Path, capsys: Captured
) -> None:
    (tmp_path / "cluster.yaml").write_text(CLUSTER)

    code = run(["plan", str(tmp_path), *options])

    assert code == 2
    stderr = capsys.readouterr().err
    assert f"{options[0]} requires --call-extenders." in stderr


def test_strict_tls_rejects_an_insecure_configuration(tmp_path: Path, capsys: Captured) -> None:
    address = "https://extender.invalid\n  enableHTTPS: true"

    code = run(["plan", folder(tmp_path, address), "--call-extenders", "--extender-strict-tls"])

    assert code == 2
    assert "cluster.yaml, line 45: extenders[0].enableHTTPS" in capsys.readouterr().err


@pytest.mark.exhaustive
def test_invalid_proxy_is_reported(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "springtide", "plan", folder(tmp_path, "http://a.invalid")]

    done = subprocess.run(
        [*command, "--call-extenders"],
        env={**os.environ, "ALL_PROXY": "nowhere://proxy"},
        capture_output=True,
        check=False,
    )

    assert done.returncode == 2
    assert b"Invalid proxy in the environment" in done.stderr
    assert b"Traceback" not in done.stderr
