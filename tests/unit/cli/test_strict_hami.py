"""Results that `--strict-hami` changes."""

import json
from pathlib import Path
from typing import Any

import pytest

from springtide.cli.main import run
from springtide.wire.hami import register
from tests.support.builders.nvidia import mig_card

Captured = pytest.CaptureFixture[str]
Json = dict[str, Any]
AMOUNTS = {"cpu": "8", "memory": "64Gi", "pods": "110"}


def pod(name: str, *, instances: int, memory_mib: int, **spec: str) -> Json:
    """Return a pod that requests instances of MIG cards under the topology policy."""
    limits = {"nvidia.com/gpu": str(instances), "nvidia.com/gpumem": str(memory_mib)}
    annotations = {"nvidia.com/vgpu-mode": "mig", "hami.io/gpu-scheduler-policy": "topology-aware"}
    container = {"name": "main", "resources": {"limits": limits, "requests": limits}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "team", "annotations": annotations},
        "spec": {"containers": [container], **spec},
    }


@pytest.fixture
def cluster(tmp_path: Path) -> str:
    """Return the path of a node with two MIG cards, a pod for two slices and one for a card."""
    cards = register.encode([mig_card("GPU-a"), mig_card("GPU-b", index=1)])
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "n1", "annotations": {"hami.io/node-nvidia-register": cards}},
        "status": {"allocatable": AMOUNTS, "capacity": AMOUNTS},
    }
    parts = pod("a-parts", instances=2, memory_mib=5000)
    whole = pod("b-whole", instances=1, memory_mib=40000)
    path = tmp_path / "cluster.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [node, parts, whole]}))
    return str(path)


@pytest.mark.parametrize(
    ("options", "code", "placed"),
    [([], 1, ["team/a-parts"]), (["--strict-hami"], 0, ["team/a-parts", "team/b-whole"])],
)
def test_strict_mode_packs_the_mig_instances_of_a_pod_on_one_card(
    cluster: str, options: list[str], code: int, placed: list[str], capsys: Captured
) -> None:
    exit_code = run(["plan", cluster, "-o", "json", *options])

    report = json.loads(capsys.readouterr().out)
    assert exit_code == code
    assert [entry["pod"] for entry in report["fitting"]] == placed


@pytest.mark.parametrize("command", [["why", "team/b-whole", "-f"], ["headroom"]])
def test_why_and_headroom_accept_the_flag(
    cluster: str, command: list[str], capsys: Captured
) -> None:
    exit_code = run([*command, cluster, "--strict-hami"])

    assert exit_code in {0, 1}
    assert capsys.readouterr().err == ""
