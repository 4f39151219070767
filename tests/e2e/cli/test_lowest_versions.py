"""The README's commands work with the lowest versions that pyproject.toml allows.

pip keeps a version that is already installed, so an application that adds Springtide can have any
of them. Needs a package index.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import tomllib

import httpx2
import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.installation import fresh_environment, uv_pip
from tests.e2e.support.page_server import START_S, page_url
from tests.support.harness.processes import Processes
from tests.support.harness.tutorials import BLOCK, ROOT, follow

pytestmark = pytest.mark.timeout(900)
PROJECT = ROOT / "pyproject.toml"
COMMAND = re.compile(r"^(?:\$ )?(springtide [^#\n]*)", re.MULTILINE)
SERVER = "springtide demo ui"
WAITING_JOB = "protein-folding"
ANSWERS = {
    "springtide why": "default/train",
    "springtide usage": "4 of 4 devices do no work.",
    "springtide demo": "a pod needs 2 GPUs, and the largest eligible node has 1",
}
"""Part of the output of each command for which the README shows none."""
IMPORT_ALL = """
import importlib, pkgutil, springtide
for module in pkgutil.walk_packages(springtide.__path__, "springtide."):
    print(importlib.import_module(module.name).__name__)
"""
RUN_PLUGIN = """
import sys, uvloop
from springtide.edge.kube.exec_plugin import run_command
sys.stdout.buffer.write(uvloop.run(run_command("sh", ["-c", sys.argv[1]])))
"""


def readme_commands():
    """Return each command in the README's code blocks, with the output that is shown below it."""
    commands = {}
    for _, _, block in BLOCK.findall((ROOT / "README.md").read_text("utf-8")):
        for line in COMMAND.finditer(block):
            commands[line[1].strip()] = block[line.end() :] if line[0].startswith("$") else None
    return commands


def lower_bounds():
    project = tomllib.loads(PROJECT.read_text("utf-8"))["project"]
    bounds = {}
    for group in (project["dependencies"], *project["optional-dependencies"].values()):
        for requirement in map(Requirement, group):
            (bound,) = (part.version for part in requirement.specifier if part.operator == ">=")
            bounds[canonicalize_name(requirement.name)] = Version(bound)
    return bounds


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """Return the `bin` folder of an installation with all extras, in their lowest versions."""
    folder = fresh_environment(tmp_path_factory.mktemp("lowest"), sys.executable)
    # For uv, the dependencies of a wheel are not direct ones, so it would take their newest versions.
    uv_pip(folder, "install", "--resolution", "lowest-direct", "--all-extras", "-r", PROJECT)
    uv_pip(folder, "install", "--no-deps", ROOT)
    return folder


@pytest.fixture(scope="module")
def cluster(programs, tmp_path_factory):
    """Return a control plane with a node of four GPUs, and a pod that waits for one of them."""
    amounts = {"cpu": "8", "memory": "32Gi", "pods": "110", "nvidia.com/gpu": "4"}
    node = {"metadata": {"name": "a"}, "status": {"capacity": amounts, "allocatable": amounts}}
    container = {"name": "main", "image": "train", "resources": {"limits": {"nvidia.com/gpu": "1"}}}
    pod = {"metadata": {"name": "train"}, "spec": {"containers": [container]}}
    with control_plane(programs, tmp_path_factory.mktemp("control-plane")) as plane:
        plane.create("/api/v1/nodes", node)
        plane.create("/api/v1/namespaces/default/pods", pod)
        yield plane


def test_each_dependency_is_installed_at_its_lower_bound(installed):
    versions = {}
    for package in json.loads(uv_pip(installed, "list", "--format", "json")):
        versions[canonicalize_name(package["name"])] = Version(package["version"])
    bounds = lower_bounds()

    assert {name: versions[name] for name in bounds} == bounds


def test_every_module_can_be_imported(installed):
    # Commands import their modules late, so those of the README load only some.
    imported = subprocess.check_output([installed / "python", "-Ic", IMPORT_ALL], text=True)

    assert "springtide.cli.completion.run" in imported.split()


def test_invalid_utf8_in_json_is_a_decode_error(installed):
    # Many readers catch only DecodeError, and earlier versions of msgspec raise UnicodeDecodeError.
    data = b'{"kind": "Node", "metadata": {"name": "\xff"}}'

    result = subprocess.run(
        [installed / "springtide", "plan", "-"], input=data, capture_output=True, check=False
    )

    assert b"line 1: Invalid UTF-8 encoded string." in result.stderr


def test_a_child_of_a_credential_plugin_is_not_waited_for(installed, tmp_path):
    os.mkfifo(tmp_path / "gate")
    plugin = "exec 3<gate; cat <&3 >/dev/null & echo token"
    command = [installed / "python", "-Ic", RUN_PLUGIN, plugin]

    # The child lives until the gate is closed, so with earlier versions of uvloop this never ends.
    with (tmp_path / "gate").open("r+b", buffering=0):
        assert subprocess.check_output(command, cwd=tmp_path, timeout=START_S) == b"token\n"


def test_the_readme_has_the_commands_that_are_expected_here():
    assert readme_commands().keys() > {SERVER, *ANSWERS}


@pytest.mark.parametrize("command", sorted(readme_commands().keys() - {SERVER}))
def test_a_command_of_the_readme_gives_its_answer(command, installed, cluster):
    expected = readme_commands()[command] or ANSWERS[command]
    environment = os.environ | {"PATH": str(installed), "KUBECONFIG": cluster.kubeconfig("admin")}

    result = subprocess.run(
        shlex.split(command), cwd=ROOT, env=environment, text=True, capture_output=True, check=False
    )

    # `why NAME` exits with 1 for a job that waits, as the README's does.
    code = 1 if WAITING_JOB in command else 0
    assert result.returncode == code, result.stdout + result.stderr
    # The README shows a terminal, where lines are wrapped.
    assert " ".join(expected.split()) in " ".join(result.stdout.split())


def test_the_server_of_the_readme_serves_its_page_and_reports(installed, tmp_path):
    client = httpx2.Client(timeout=START_S, trust_env=False)
    with Processes(tmp_path) as processes, client:
        processes.start("ui", shlex.split(SERVER), environ={"PATH": str(installed)})
        url = httpx2.URL(page_url(processes, "ui"))

        assert client.get(url).text.startswith("<!doctype html>")
        with client.stream("GET", url.copy_with(path="/events")) as events:
            assert any(WAITING_JOB in line for line in events.iter_lines())
        assert processes.stop("ui") == 0, processes.tail("ui")


def test_the_quickstart_gives_its_documented_output(installed, tmp_path):
    quickstart = (ROOT / "docs/getting-started/quickstart.md").read_text("utf-8")

    follow(quickstart, tmp_path, programs=installed, links=())
