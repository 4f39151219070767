"""Every report ends alike on an input and on its snapshot, which holds no private name."""

import re
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.sampling import sampled

ROOT = Path(__file__).resolve().parents[2]
REPORTS = ("plan", "why", "consolidate", "gang plan")
FOLDERS = [
    path
    for parent in (ROOT / "examples", ROOT / "tests" / "cases")
    for path in sorted(parent.iterdir())
    if path.is_dir()
]


def exit_codes(path):
    return {report: run([*report.split(), "-f", str(path)]) for report in REPORTS}


@pytest.mark.parametrize("folder", sampled(FOLDERS), ids=lambda path: path.name)
def test_a_snapshot_keeps_every_exit_code(folder, tmp_path):
    expected = exit_codes(folder)
    saved = tmp_path / "saved.json"

    for options in ([], ["--anonymize"]):
        if run(["snapshot", str(folder), *options, "--output-file", str(saved)]) != 0:
            assert expected["plan"] != 0
            return
        assert exit_codes(saved) == expected

    assert not re.search(r"\bacme", saved.read_text())


def test_super_pods_are_planned_alike_under_pseudonyms(tmp_path, capsys):
    folder, saved = ROOT / "examples" / "super-pod", tmp_path / "saved.json"
    run(["snapshot", str(folder), "--anonymize", "--output-file", str(saved)])

    assert run(["gang", "plan", str(saved)]) == 1

    output = capsys.readouterr().out
    assert "4 of 12 pending pods can be placed. Of 4 ranks that ran before, 3 can return" in output
    assert "(chip2-node16-sp): needs 8 nodes in one super pod; the best has 6" in output
    assert not re.search(r"sp[01]-n|\btune|pretrain", saved.read_text())
