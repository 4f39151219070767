"""Reading a real kube-apiserver: pagination, RBAC, credentials and snapshots."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from springtide.cli.main import run
from tests.e2e.cli.permissions import grant_minimal_access
from tests.e2e.support.controlplane import MISSING, ControlPlane, assets, control_plane

PROGRAMS = assets()
PODS = 520
Captured = pytest.CaptureFixture[str]

pytestmark = [
    pytest.mark.skipif(PROGRAMS is None, reason=MISSING),
    pytest.mark.timeout(180),
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """A control plane with two nodes, more than a page of pods and a restricted user."""
    assert PROGRAMS is not None
    with control_plane(PROGRAMS, tmp_path_factory.mktemp("control-plane")) as plane:
        plane.create("/api/v1/namespaces", {"metadata": {"name": "t"}})
        for name in ("a", "b"):
            plane.create("/api/v1/nodes", node(name))
        for number in range(PODS):
            plane.create("/api/v1/namespaces/t/pods", pod(f"p-{number:03}"))
        grant_minimal_access(plane)
        yield plane


def node(name: str) -> dict[str, Any]:
    amounts = {"cpu": "8", "memory": "32Gi", "pods": "200"}
    return {"metadata": {"name": name}, "status": {"capacity": amounts, "allocatable": amounts}}


def pod(name: str) -> dict[str, Any]:
    container = {"name": "main", "image": "image", "env": [{"name": "A", "value": "the secret"}]}
    return {"metadata": {"name": name}, "spec": {"containers": [container]}}


def parse_report(output: str) -> dict[str, Any]:
    report = json.loads(output)
    assert isinstance(report, dict)
    return report


@pytest.mark.smoke
def test_plan_covers_all_pages_of_a_paginated_list(cluster: ControlPlane, capsys: Captured) -> None:
    code = run(["plan", "--kubeconfig", cluster.kubeconfig("admin"), "-o", "json"])

    report = parse_report(capsys.readouterr().out)
    assert code == 1
    assert report["pending"] == PODS
    assert len(report["fitting"]) == 400
    assert report["problems"] == []
    assert not any("denied" in note or "forbidden" in note for note in report["input"]["notes"])


def test_missing_permissions_are_listed_in_a_note(cluster: ControlPlane, capsys: Captured) -> None:
    run(["plan", "--kubeconfig", cluster.kubeconfig("reader"), "-o", "json"])

    report = parse_report(capsys.readouterr().out)
    assert report["pending"] == PODS
    (note,) = (
        note
        for note in report["input"]["notes"]
        if "listing them cluster-wide is forbidden" in note
    )
    assert "storageclasses.storage.k8s.io" in note
    assert "daemonsets.apps" in note


@pytest.mark.parametrize(
    ("user", "message"), [("nobody", "RBAC permission"), ("stranger", "Log in again")]
)
def test_unauthorized_or_unauthenticated_user_exits_with_code_4(
    user: str, message: str, cluster: ControlPlane, capsys: Captured
) -> None:
    code = run(["plan", "--kubeconfig", cluster.kubeconfig(user)])

    assert code == 4
    assert message in capsys.readouterr().err


@pytest.mark.parametrize("flags", [[], ["--anonymise"]])
def test_plan_from_a_snapshot_matches_the_live_plan(
    flags: list[str], cluster: ControlPlane, tmp_path: Path, capsys: Captured
) -> None:
    target = tmp_path / "cluster.json"
    access = ["--kubeconfig", cluster.kubeconfig("admin")]

    run(["snapshot", *access, *flags, "--output-file", str(target)])
    capsys.readouterr()
    run(["plan", *access, "-o", "json"])
    live = parse_report(capsys.readouterr().out)
    run(["plan", str(target), "-o", "json"])
    offline = parse_report(capsys.readouterr().out)

    assert b"the secret" not in target.read_bytes()
    assert (offline["pending"], len(offline["fitting"])) == (live["pending"], len(live["fitting"]))
    assert [entry["message"] for entry in offline["stuck"]] == [
        entry["message"] for entry in live["stuck"]
    ]
    assert offline["problems"] == live["problems"]
