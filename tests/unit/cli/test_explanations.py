"""`plan` and `why` name the cause, and read what older peers write."""

import json
import shutil
from pathlib import Path

import pytest

from springtide.cli.main import run

CASES = Path(__file__).resolve().parents[2] / "cases"


@pytest.fixture
def edited(tmp_path):
    """Return a function that copies a case and replaces text in its files."""

    def edit(case, replacements):
        folder = shutil.copytree(CASES / case, tmp_path / case)
        for old, new in replacements.items():
            paths = [path for path in folder.iterdir() if old in path.read_text()]
            assert paths, old
            for path in paths:
                path.write_text(path.read_text().replace(old, new))
        return folder

    return edit


@pytest.fixture
def plan(capsys):
    def call(case, *flags):
        code = run(["plan", str(CASES / case), *flags, "-o", "json"])
        return code, json.loads(capsys.readouterr().out)

    return call


@pytest.fixture
def why(capsys):
    def call(case, *flags):
        code = run(["why", "-f", str(CASES / case), *flags, "-o", "json"])
        return code, json.loads(capsys.readouterr().out)["pods"][0]

    return call


def by_node(pod, field):
    return {node: each[field] for each in pod["verdicts"] for node in each["nodes"]}


def test_why_explains_a_tainted_gpu_node_next_to_a_cpu_node(why):
    code, pod = why("why-missing-toleration")

    sentences = by_node(pod, "sentence")
    assert code == 1
    assert sentences["gpu-1"] == "not tolerated: nvidia.com/gpu=present:NoSchedule"
    assert sentences["cpu-1"].startswith("no NVIDIA device is registered")
    assert pod["changes"][0]["text"] == "tolerate the taint nvidia.com/gpu=present:NoSchedule"


def test_text_registrations_with_seven_and_nine_fields_are_read(plan, why):
    code, report = plan("text-registration")

    assert (code, report["fitting"]) == (0, [{"pod": "ml/infer", "node": "gpu-1"}])
    assert by_node(why("text-registration")[1], "fits") == {"gpu-1": True, "gpu-2": True}


def test_why_names_the_node_annotation_and_error_of_a_malformed_registration(why, edited):
    code, pod = why(edited("text-registration", {"GPU-0,10": "GPU-0,ten", "GPU-9": "[GPU-9"}))

    reasons = by_node(pod, "reason")
    assert code == 1
    assert "hami.io/node-nvidia-register: invalid count field" in reasons["gpu-1"]
    assert "hami.io/node-nvidia-register: not a JSON document" in reasons["gpu-2"]
