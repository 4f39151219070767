"""Runs the rollout guide's commands in order on a real API server.

Commands that need running pods or the adapter are skipped here and tested elsewhere.
"""

import re
from pathlib import Path
from typing import Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.replicas.monitoring_crds import install_monitoring_crds
from tests.support.harness.rollout_guide import Shell, blocks, guide

HPAS: Final = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers"
SKIPPED: Final = re.compile(r"kubectl exec|rollout status|kubectl wait")
COMMANDS_MIN: Final = 15

pytestmark = pytest.mark.timeout(300)


def test_guide_steps_succeed_and_only_the_fourth_enables_scale_down(
    planes: PlaneFactory, tmp_path: Path
) -> None:
    plane = planes(PlaneOptions())
    install_monitoring_crds(plane)
    shell = Shell(tmp_path, KUBECONFIG=str(plane.kubeconfig("admin")))
    steps = guide().partition("## Operations")[0]
    policies, count = [], 0

    for _, commands in blocks(steps):
        for command in commands:
            if SKIPPED.search(command):
                continue
            shell.run(command)
            count += 1
            if "replicas inject" in command:
                policies.append(scale_down_policy(plane))

    assert count >= COMMANDS_MIN
    assert policies == ["", "", "Disabled", "Max", ""]


def scale_down_policy(plane: ControlPlane) -> str:
    """Return the scale-down selectPolicy of the installed HPA, empty if there is none."""
    hpas = plane.request("GET", HPAS)["items"]
    return next((hpa["spec"]["behavior"]["scaleDown"]["selectPolicy"] for hpa in hpas), "")
