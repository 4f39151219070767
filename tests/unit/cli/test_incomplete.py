"""Exit code 0 means that everything was evaluated."""

import json
import sys
from pathlib import Path

import pytest

from springtide.cli.main import main, run

CASES = Path(__file__).parents[2] / "cases"


@pytest.mark.parametrize("command", ["plan", "why", "headroom"])
@pytest.mark.parametrize(
    ("case", "cause"), [("no-cluster-read", "No node and no pod"), ("broken-manifest", "16GB")]
)
def test_the_last_lines_name_the_cause(command, case, cause, capsys):
    code = run([command, "-f", str(CASES / case)])

    last = capsys.readouterr().out.rpartition("\n\n")[2]
    assert code == 1
    assert last.startswith("Incomplete: ")
    assert cause in last


@pytest.mark.parametrize(("command", "verdict"), [("plan", "isSatisfied"), ("why", "fits")])
def test_missing_dra_objects_are_named_without_breaking_json(command, verdict, capsys):
    code = run([command, "-f", str(CASES / "claim-without-slices"), "-o", "json"])

    output = capsys.readouterr()
    assert (code, json.loads(output.out)[verdict]) == (1, False)
    assert "resourceclaims,resourceclaimtemplates,resourceslices,deviceclasses" in output.err


@pytest.mark.parametrize("command", ["plan", "why"])
@pytest.mark.parametrize(("namespace", "code"), [("ml", 1), ("default", 0)])
def test_a_dropped_workload_counts_only_in_its_namespace(command, namespace, code):
    assert run([command, "-f", str(CASES / "broken-manifest"), "-n", namespace]) == code


def test_a_gated_pod_is_not_an_all_clear(tmp_path, capsys):
    spec = {"schedulingGates": [{"name": "queue"}], "containers": [{"name": "main"}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "held"}, "spec": spec}
    (tmp_path / "pod.json").write_text(json.dumps(pod))

    assert run(["plan", str(CASES / "json-array"), str(tmp_path)]) == 1
    assert "\nIncomplete: Pod/default/held: it is not planned" in capsys.readouterr().out


def test_headroom_reports_a_dropped_workload_passed_as_a_manifest(capsys):
    code = run(
        ["headroom", str(CASES / "json-array"), "--manifest", str(CASES / "broken-manifest")]
    )

    assert code == 1
    assert "16GB" in capsys.readouterr().out.splitlines()[-1]


@pytest.mark.parametrize("traceback", ["", "1"])
def test_an_internal_error_has_its_own_exit_code(traceback, monkeypatch, capsys):
    monkeypatch.setattr("springtide.cli.plan.run.execute", lambda *_: 1 / 0)
    monkeypatch.setattr(sys, "argv", ["springtide", "demo", "eks-gpu"])
    monkeypatch.setenv("SPRINGTIDE_TRACEBACK", traceback)

    with pytest.raises(SystemExit) as caught:
        main()

    error = capsys.readouterr().err
    assert caught.value.code == 70
    assert "Internal error: ZeroDivisionError" in error
    assert ("Traceback" in error) == bool(traceback)
