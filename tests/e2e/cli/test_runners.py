"""The reports on a real API server, with the standard input of a terminal, a runner or a loop."""

import json
import os
import shlex
import subprocess
import sys
from contextlib import ExitStack

import pytest

from tests.e2e.support.controlplane import MISSING, assets, control_plane
from tests.e2e.support.objects import PODS, a_pod

GPU = "nvidia.com/gpu"
SPRINGTIDE = [sys.executable, "-m", "springtide"]
REPORTS = [
    "why",
    "why -A",
    "why -n default",
    "why pod/large",
    "why -n default large",
    "why pod/large --wait --timeout 0",
    "plan",
    "usage",
    "usage -n default",
    "headroom",
    "consolidate",
    "gang plan",
    "groups -A",
]
LOOP = (
    r"""printf 'a\nb\nc\n' | while read -r name; do echo "line $name"; {}; echo "exit $?"; done"""
)

pytestmark = [
    pytest.mark.linux,
    pytest.mark.skipif(assets() is None, reason=MISSING),
    pytest.mark.timeout(180),
]


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    amounts = {"cpu": "8", "memory": "32Gi", "pods": "110", GPU: "4"}
    ready = [{"type": "Ready", "status": "True"}]
    node = {
        "metadata": {"name": "a", "labels": {"eks.amazonaws.com/nodegroup": "gpu"}},
        "status": {"capacity": amounts, "allocatable": amounts, "conditions": ready},
    }
    with control_plane(assets(), tmp_path_factory.mktemp("control-plane")) as plane:
        plane.create("/api/v1/nodes", node)
        yield plane


@pytest.fixture
def environ(plane):
    """Each test has a new pod: the answer changes once no scheduler has tried it for two minutes."""
    plane.create(PODS, a_pod("large", limits=({GPU: "64"},)))
    yield {**os.environ, "KUBECONFIG": plane.kubeconfig("admin")}
    plane.request("DELETE", f"{PODS}/large", {"gracePeriodSeconds": 0})


def answers(text):
    """Return the JSON documents of an output, without the times at which they were made."""
    decoder = json.JSONDecoder(object_hook=lambda value: value | {"time": None})
    documents = []
    while text := text.lstrip():
        document, end = decoder.raw_decode(text)
        documents.append(document)
        text = text[end:]
    return documents


@pytest.mark.parametrize("report", REPORTS)
def test_a_report_gives_one_answer_with_any_standard_input_without_objects(report, environ):
    command = [*SPRINGTIDE, *report.split(), "-o", "json"]

    def run(arguments, **stdin):
        return subprocess.run(
            arguments, env=environ, capture_output=True, text=True, check=False, **stdin
        )

    with ExitStack() as stack:
        terminal, open_pipe = os.openpty(), os.pipe()
        for descriptor in (*terminal, *open_pipe):
            stack.callback(os.close, descriptor)
        first = run(command, stdin=terminal[1])
        others = {
            "/dev/null": run(command, stdin=subprocess.DEVNULL),
            "closed pipe": run(command, input=""),
            "open pipe": run(command, stdin=open_pipe[0]),
            "no descriptor": run(["sh", "-c", f"{shlex.join(command)} <&-"]),
        }
    loop = run(["sh", "-c", LOOP.format(shlex.join(command))]).stdout

    expected = answers(first.stdout)
    assert expected, first.stderr
    for name, done in others.items():
        assert (done.returncode, answers(done.stdout)) == (first.returncode, expected), name
    for name in "abc":
        assert loop.startswith(f"line {name}\n")
        output, loop = loop.removeprefix(f"line {name}\n").split(f"exit {first.returncode}\n", 1)
        assert answers(output) == expected
