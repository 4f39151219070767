"""Shared parts of full-stack tests: control plane, kubelet, pod watch and CLI helpers."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.replicas.pod_watch import PodWatch
from tests.e2e.support.replicas.process_kubelet import ProcessKubelet
from tests.support.harness.ports import free_port
from tools.kubectl import MISSING as KUBECTL_MISSING
from tools.kubectl import find_kubectl


class StackBase:
    """`FullStack` starts the kubelet and the watch."""

    def __init__(self, plane: ControlPlane, folder: Path) -> None:
        self.plane = plane
        self.folder = folder
        self.prometheus = f"http://127.0.0.1:{free_port()}"
        self.kubelet: ProcessKubelet
        self.watch: PodWatch

    def kubectl(self, *arguments: str, text: str = "", user: str = "admin") -> str:
        """Run kubectl, assert success and return its output."""
        result = self.try_kubectl(*arguments, text=text, user=user)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def try_kubectl(
        self, *arguments: str, text: str = "", user: str = "admin"
    ) -> subprocess.CompletedProcess[str]:
        """Run kubectl without checking its exit code."""
        program = find_kubectl()
        if program is None:
            pytest.skip(KUBECTL_MISSING)
        command = [str(program), f"--kubeconfig={self.plane.kubeconfig(user)}", *arguments]
        return subprocess.run(command, input=text, capture_output=True, text=True, check=False)


def springtide(*arguments: str) -> str:
    """Run the CLI and return its output."""
    result = subprocess.run(
        [sys.executable, "-m", "springtide", *arguments],
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    return result.stdout
