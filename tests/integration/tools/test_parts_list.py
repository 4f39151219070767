"""tests/parts.toml leaves out no test, benchmark or source file, and names nothing that is gone."""

import json
import re
import subprocess
import sys
from datetime import date, timedelta

import pytest

from bench.run import BENCHES
from tests.support.peers import PEERS
from tools.parts import choice
from tools.parts.commands import benchmarks, selection
from tools.parts.coverage import covers
from tools.parts.parts import ROOT, read_parts

PARTS = read_parts()
SLOW = {"e2e", "exhaustive", "soak"}
TINY = next(part for part in PARTS if part.name == "tiny-benchmarks")


def files(*folders):
    paths = (path for folder in folders for path in (ROOT / folder).rglob("*") if path.is_file())
    return [path.relative_to(ROOT).as_posix() for path in paths if path.suffix != ".pyc"]


@pytest.fixture(scope="module")
def markers_by_test():
    plugin = "tests.support.harness.collected"
    command = [sys.executable, "-m", "pytest", "--collect-only", "-qq", "--assert=plain"]
    output = subprocess.check_output([*command, "-p", plugin], cwd=ROOT, text=True)
    return dict(json.loads(line) for line in output.splitlines() if line.startswith('["'))


@pytest.fixture(scope="module")
def parts_by_test(markers_by_test):
    """Has the tests that `make test` leaves out."""
    selections = {part: selection(part.command) for part in PARTS}
    return {
        test: [part for part, chosen in selections.items() if chosen.has_test(test, markers)]
        for test, markers in markers_by_test.items()
        if SLOW.intersection(markers)
    }


@pytest.mark.timeout(300)
def test_every_slow_test_is_in_a_part_and_every_part_has_a_test(parts_by_test):
    assert [test for test, parts in parts_by_test.items() if not parts] == []
    used = {part.name for parts in parts_by_test.values() for part in parts}
    assert used == {part.name for part in PARTS if part.command.startswith("pytest ")}


@pytest.mark.timeout(300)
def test_part_names_the_peers_of_its_tests(parts_by_test, markers_by_test):
    for test, parts in parts_by_test.items():
        for part in parts:
            assert PEERS.keys() & markers_by_test[test] <= set(part.peers), (part.name, test)


def test_no_part_passes_by_skipping():
    for part in PARTS:
        assert "pytest " not in part.command or "--fail-on-skip" in part.command, part.name


def test_every_benchmark_runs_once_at_its_real_size():
    names = [name for part in PARTS if part is not TINY for name in benchmarks(part.command)]

    assert sorted(names) == sorted([*BENCHES, "volcano_peaks"])


def test_every_benchmark_without_a_control_plane_runs_each_night():
    for name in set(BENCHES) - set(benchmarks(TINY.command)):
        text = (ROOT / f"bench/{name}.py").read_text()
        helpers = re.findall(r"tests\.e2e\.support\.(\w+)", text)
        assert {"autoscaler", "controlplane", "serving"}.intersection(helpers), name
    assert TINY.nightly


def test_every_source_file_is_covered():
    paths = [path for path in files("src/springtide") if not path.endswith("/__init__.py")]

    assert [path for path in paths if not any(covers(part, path) for part in PARTS)] == []


def test_parts_name_only_paths_targets_and_peers_that_exist():
    targets = re.findall(r"^([\w-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE)
    for part in PARTS:
        patterns = [f"{prefix}*" for prefix in part.covered_prefixes]
        patterns += re.findall(r"\btests/[^\s']+", part.command)
        assert [pattern for pattern in patterns if not any(ROOT.glob(pattern))] == [], part.name
        assert set(part.needs) <= set(targets), part.name
        assert set(part.peers) <= set(PEERS), part.name


@pytest.mark.parametrize(
    ("path", "chosen", "spared"),
    [
        # The provider contract tests open their providers through this file.
        ("src/springtide/apps/autoscaler/providers.py", "e2e-providers", "e2e-replicas"),
        ("src/springtide/apps/autoscaler/dry_run.py", "e2e-providers", "e2e-gang"),
        ("tests/e2e/support/volcano_cluster.py", "volcano", "e2e-serving"),
        ("tests/e2e/conftest.py", "e2e-gang", "exhaustive-gangs"),
        ("bench/realistic_cluster.py", "bench-reports", "bench-drains"),
    ],
)
def test_change_chooses_the_parts_that_it_can_break(path, chosen, spared):
    names = {part.name for part in choice.touched(PARTS, [path])}

    assert names & {chosen, spared} == {chosen}


def test_change_to_the_readme_chooses_nothing():
    assert choice.touched(PARTS, ["README.md"]) == []


def test_any_five_nights_run_every_part_without_a_peer():
    nights = [choice.turn_of(PARTS, date(2027, 1, 1) + timedelta(days)) for days in range(5)]

    assert {part for night in nights for part in night} == {p for p in PARTS if not p.peers}
    for night in nights:
        assert TINY in night
        assert sum(part.minutes for part in night if not part.nightly) <= choice.NIGHT_MINUTES
