"""The runner of the slow checks goes on after a failure, resumes, and passes only what has run."""

import os
import subprocess
import sys

import pytest

from tools.parts import choice, records
from tools.parts.__main__ import main
from tools.parts.parts import ROOT, Part, PartsError, read_parts
from tools.parts.runner import run_parts

pytestmark = pytest.mark.linux


def part(name, command="true", **fields):
    return Part(name=name, checks="", command=command, minutes=1, **fields)


@pytest.fixture
def repository(tmp_path, monkeypatch):
    """Return a function that writes files into a new repository, and commits them if asked."""
    root = tmp_path / "repository"
    subprocess.run(["git", "init", "-q", root], check=True)
    for module in (choice, records):
        monkeypatch.setattr(module, "ROOT", root)

    def write(files, *, commits=False):
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        if commits:
            git = ["git", "-C", root, "-c", "user.name=test", "-c", "user.email=test@example.com"]
            subprocess.run([*git, "add", "."], check=True)
            subprocess.run([*git, "commit", "-qm", "Change"], check=True)

    write({"a.txt": "", "b.txt": "", records.VERSION_FILE: "1"}, commits=True)
    return write


@pytest.fixture
def run(repository, tmp_path, capsys):
    """Return a function that gives whether all parts pass, and the names under each heading."""

    def run(*parts, resumes=True):
        is_ok = run_parts(parts, tmp_path / "records", resumes=resumes)
        summary = capsys.readouterr().out.split("\n\n")[-3:]
        return is_ok, [
            [row.split()[0] for row in block.strip().splitlines()[1:]] for block in summary
        ]

    return run


def test_run_goes_on_after_a_failure_and_ends_with_every_outcome(run, monkeypatch, tmp_path):
    monkeypatch.delenv("CERT_MANAGER", raising=False)

    result = run(
        part("broken", "echo oops; false"),
        part("lonely", peers=("cert_manager",)),
        part("unbuilt", needs=("no-such-target",)),
        part("fine"),
    )

    assert result == (False, [["fine"], ["broken"], ["lonely", "unbuilt"]])
    assert "oops\n" in (tmp_path / "records/broken.log").read_text()


@pytest.mark.parametrize("path", ["", "/somewhere"])
def test_part_passes_only_with_its_peer(run, monkeypatch, path):
    monkeypatch.setenv("CERT_MANAGER", path)

    assert run(part("one", peers=("cert_manager",)))[0] == bool(path)


@pytest.mark.parametrize(
    ("files", "runs"),
    [
        ({}, 1),
        ({"b.txt": "other"}, 1),
        ({"a.txt": "covered"}, 2),
        ({"a.new": ""}, 2),
        ({records.VERSION_FILE: "2"}, 2),
    ],
)
def test_pass_holds_until_a_covered_file_changes(run, repository, tmp_path, files, runs):
    counted = part("one", f"echo >> {tmp_path}/runs", covers=("a.",))
    run(counted)
    repository(files)

    assert run(counted) == (True, [["one"], [], []])
    assert (tmp_path / "runs").read_text() == "\n" * runs


def test_later_failure_cancels_a_pass(run, tmp_path):
    changing = part("one", f"mkdir {tmp_path}/once")

    assert run(changing)[0]
    assert not run(changing, resumes=False)[0]
    assert not run(changing)[0]


def test_change_is_what_was_committed_edited_or_added_since(repository):
    repository({"a.txt": "committed"}, commits=True)
    repository({"b.txt": "edited", "c d.txt": "added"})

    assert choice.changed_paths("HEAD~1") == ["a.txt", "b.txt", "c d.txt"]
    with pytest.raises(PartsError, match="nowhere: no such commit"):
        choice.changed_paths("nowhere")


def test_name_chooses_a_part_or_else_a_group():
    parts = [part(name) for name in ("e2e-a", "e2e-a-b", "soak-a")]

    assert choice.named(parts, ["e2e"]) == parts[:2]
    assert choice.named(parts, ["soak-a", "e2e-a"]) == parts[::2]


def test_unknown_name_runs_nothing(capsys):
    with pytest.raises(SystemExit, match="2"):
        main(["e2e-gang", "e2e-gnag"])

    assert "e2e-gnag: no such part" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "problem"), [("minutes = 31", "minutes"), ("minutes = 1\ncover = []", "cover")]
)
def test_mistake_in_the_list_names_the_part_and_the_field(tmp_path, line, problem):
    path = tmp_path / "parts.toml"
    path.write_text(f'[one]\nchecks = ""\ncommand = "true"\n{line}\n')

    with pytest.raises(PartsError, match=rf"parts.toml: \[one\]: .*{problem}"):
        read_parts(path)


def test_test_without_its_peer_fails_when_skips_do():
    test = "tests/e2e/chart/test_cert_manager.py"
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "--fail-on-skip", test],
        cwd=ROOT,
        env=os.environ | {"CERT_MANAGER": ""},
        capture_output=True,
        text=True,
        check=False,
    )

    assert result.returncode == 1
    assert "Skipped under --fail-on-skip: Set CERT_MANAGER." in result.stdout
