"""`springtide why`: exit codes and output streams."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from springtide.cli.main import run

EXAMPLES = Path(__file__).resolve().parents[4] / "examples"
WARM = str(EXAMPLES / "warm-group")

Captured = pytest.CaptureFixture[str]


def test_pod_that_does_not_fit_exits_with_1(capsys: Captured) -> None:
    code = run(["why", "team-b/big-0", "-f", WARM])

    printed = capsys.readouterr()
    assert code == 1
    assert printed.out.startswith("Pod team-b/big-0 (1 GPU with 90000 MiB) fits no node: on 3")
    assert printed.err == ""


def test_running_pod_exits_with_0(capsys: Captured) -> None:
    code = run(["why", "-n", "team-b", "embed-0", "-f", WARM])

    assert code == 0
    assert capsys.readouterr().out.startswith("Pod team-b/embed-0 is on node gpu-")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["why", "team-a/trian-0", "-f", WARM], "Did you mean team-a/train-0?"),
        (["why", "-l", "a==b==c", "-f", WARM], "-l a==b==c: "),
        (["why", "-l", "a=b", "-f", WARM], "No pod has labels that match 'a=b'."),
        (["why", "a/b", "-l", "a=b", "-f", WARM], "Pod names and -l are mutually exclusive"),
        (["why", "a/b", "-f", "nowhere"], "no such file or directory"),
        (["why", "a/b", "-f", WARM, "-o", "jsno"], "Did you mean json?"),
        (["wy"], "Did you mean why?"),
    ],
)
def test_wrong_usage_exits_with_2_and_one_message(
    arguments: list[str], message: str, capsys: Captured
) -> None:
    code = run(arguments)

    printed = capsys.readouterr()
    assert code == 2
    assert message in printed.err
    assert printed.out == ""


def test_name_output_lists_pods_that_do_not_fit(capsys: Captured) -> None:
    run(["why", "team-b/big-0", "team-b/embed-0", "-f", WARM, "-o", "name"])

    assert capsys.readouterr().out == "pod/team-b/big-0\n"


@pytest.mark.exhaustive
def test_json_and_yaml_outputs_are_equal(capsys: Captured) -> None:
    run(["why", "team-b/big-0", "-f", WARM, "-o", "json"])
    as_json = json.loads(capsys.readouterr().out)
    run(["why", "team-b/big-0", "-f", WARM, "-o", "yaml"])
    as_yaml = yaml.safe_load(capsys.readouterr().out)

    assert as_json == as_yaml
    assert (as_json["apiVersion"], as_json["kind"]) == ("springtide.io/v1alpha1", "Why")


def test_warnings_flag_reports_input_problems(tmp_path: Path, capsys: Captured) -> None:
    broken = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n", "labels": 3}}
    pending = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "p", "uid": "u"},
        "spec": {"containers": [{"name": "m"}]},
    }
    path = tmp_path / "dump.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [broken, pending]}))

    run(["why", "-f", str(path), "--warnings"])

    printed = capsys.readouterr()
    assert "Warning: " in printed.err
    assert "Node/n" in printed.err
    assert "It fits nowhere" not in printed.out
    assert "\nIncomplete: " in printed.out
    assert "Pod default/p may never start: no nodes available" in printed.out


@pytest.mark.exhaustive
def test_reads_piped_standard_input() -> None:
    piped = (EXAMPLES / "warm-group" / "cluster.json").read_bytes()

    process = subprocess.run(
        [sys.executable, "-m", "springtide", "why", "team-b/big-0", "-f", "-", "-o", "name"],
        input=piped,
        capture_output=True,
        check=False,
    )

    assert (process.returncode, process.stdout, process.stderr) == (1, b"pod/team-b/big-0\n", b"")


@pytest.mark.exhaustive
def test_help_loads_nothing_of_the_engine() -> None:
    code = (
        "import sys; from springtide.cli.main import run; run(['why', '--help']); "
        "print([name for name in sys.modules if name.startswith(('springtide.engine', 'numpy'))])"
    )

    process = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, check=True, text=True
    )

    assert process.stdout.splitlines()[-1] == "[]"
