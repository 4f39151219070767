"""As a plugin of a real kubectl, fetched by `make kubectl` or named in SPRINGTIDE_KUBECTL."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from tests.support.harness.entry_points import ROOT, install_entry_points
from tools.kubectl import MISSING as KUBECTL_MISSING
from tools.kubectl import find_kubectl

EXAMPLE = ROOT / "examples" / "card-memory"

pytestmark = pytest.mark.e2e


@pytest.fixture
def kubectl(tmp_path: Path) -> Kubectl:
    path = find_kubectl()
    if path is None:
        pytest.skip(KUBECTL_MISSING)
    folder = tmp_path / "bin"
    folder.mkdir()
    (folder / "kubectl").symlink_to(path)
    return Kubectl(str(path), install_entry_points(folder))


class Kubectl:
    """A kubectl that finds the plugin."""

    def __init__(self, path: str, env: dict[str, str]) -> None:
        self._path = path
        self.env = env

    def __call__(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self._path, *arguments], env=self.env, capture_output=True, text=True, check=False
        )


def test_plugin_is_listed(kubectl: Kubectl) -> None:
    # kubectl would warn of a second copy of the plugin, such as that of an activated environment.
    kubectl.env["PATH"] = kubectl.env["PATH"].split(os.pathsep)[0]

    done = kubectl("plugin", "list")

    assert "kubectl-springtide" in done.stdout
    assert "warning" not in (done.stdout + done.stderr).lower()


def test_plugin_runs_plan(kubectl: Kubectl) -> None:
    done = kubectl("springtide", "plan", str(EXAMPLE), "-o", "json")

    assert done.returncode == 0
    assert json.loads(done.stdout)["isSatisfied"] is True


def test_plugin_passes_on_the_exit_code(kubectl: Kubectl) -> None:
    done = kubectl("springtide", "plan", str(EXAMPLE.parent / "warm-group"))

    assert done.returncode == 1


def test_help_and_errors_use_the_kubectl_command_name(kubectl: Kubectl) -> None:
    help_run, typo_run = kubectl("springtide", "plan", "-h"), kubectl("springtide", "pln")

    assert help_run.stdout.startswith("Usage: kubectl springtide plan ")
    assert "Try 'kubectl springtide --help' for help." in typo_run.stderr
    assert typo_run.returncode == 2


@pytest.mark.parametrize(
    ("words", "offered"),
    [
        (["pl"], ["plan	Plan the scale-up that pending pods need.", ":4"]),
        (["plan", "--output=j"], ["json", ":4"]),
        (["plan", "--expander", "price,least-n"], ["price,least-nodes", ":4"]),
        (["plan", "--groups", ""], [":0"]),
    ],
)
def test_kubectl_completes_plugin_arguments(
    words: list[str], offered: list[str], kubectl: Kubectl
) -> None:
    done = kubectl("__complete", "springtide", *words)

    assert done.stdout.splitlines() == offered


def test_piped_input_reaches_the_plugin(kubectl: Kubectl) -> None:
    read_fd, write_fd = os.pipe()
    os.write(write_fd, (EXAMPLE / "cluster.yaml").read_bytes())
    os.close(write_fd)

    done = subprocess.run(
        [
            "kubectl",
            "springtide",
            "plan",
            "-",
            "--groups",
            str(EXAMPLE / "groups.yaml"),
            "-o",
            "name",
        ],
        stdin=read_fd,
        env=kubectl.env,
        capture_output=True,
        text=True,
        check=False,
    )
    os.close(read_fd)

    assert done.stdout == "nodegroup.springtide.io/l40s\n"
