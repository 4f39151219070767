"""The demos of the three systems compute their figures, and the tour is short."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from springtide.apps.demo.members import ProtectedService
from springtide.cli.demo import SYSTEMS
from springtide.cli.main import run
from springtide.cli.tour import replicas, return_to_node, scale_up
from springtide.cli.tour.examples import CLUSTER, OVERSIZED_JOB, OVERSIZED_NAMESPACE, example_path

ROOT = Path(__file__).parents[3]
STOCK, COMPANION = "Autoscaler alone", "With Springtide"
FOUR_CARDS, FROM_ZERO = scale_up.CASES
GANG_SET_UPS = ("Ordinary scheduler", "Springtide's defaults", "Also reserving nodes")
FULL_MODE = "Springtide's full mode, sessions move"


@pytest.fixture
def demo(capsys):
    def output(*name):
        assert run(["demo", *name]) == 0
        return capsys.readouterr().out

    return output


def row(output, label):
    """Return the cells of a set-up in the first table that has it."""
    return re.split(" {2,}", re.search(rf"^  {label}  +(.*)", output, re.MULTILINE)[1])


def number(cell):
    return int(cell.replace(",", ""))


def edited(example, old, new, folder):
    text = Path(example_path(example)).read_text()
    assert old in text
    (folder / "edited.yaml").write_text(text.replace(old, new))
    return str(folder / "edited.yaml")


def test_the_tour_has_three_outcomes_and_the_answer_of_why_in_100_lines(demo, capsys):
    output = demo()

    assert len(output.splitlines()) <= 100
    assert max(map(len, output.splitlines())) <= 80
    assert re.findall(r"Details:  springtide demo (.+)", output) == [*SYSTEMS, "reports"]
    labels = re.findall(r"(?m)^  (Needs|Skip if):", output)
    assert labels == ["Needs", "Skip if"] * len(SYSTEMS) + ["Needs"]
    assert row(output, STOCK) == ["adds no node, 2 pods pending", "adds 3 nodes, all pods run"]
    assert row(output, COMPANION) == ["adds 1 node, all pods run", "adds 3 nodes, all pods run"]
    # The conclusions that the tour states must follow from these figures.
    baseline, ours, held = (row(output, name) for name in GANG_SET_UPS)
    assert [baseline[:2], ours[:2], held[:2]] == [
        ["5 of 22", "7 of 10"],
        ["11 of 22", "6 of 10"],
        ["16 of 16", "0 of 7"],
    ]
    assert number(ours[2]) > max(number(baseline[2]), number(held[2]))
    assert row(output, "Grace period of 30 seconds, sessions move") == ["19", "34"]
    assert row(output, "Grace period of 60 minutes, sessions stay") == ["6", "274"]
    assert row(output, "Grace period of 60 minutes, sessions move") == ["0", "38"]
    assert row(output, FULL_MODE) == ["0", "38"]
    run(["why", "-n", OVERSIZED_NAMESPACE, OVERSIZED_JOB, "-f", example_path(CLUSTER)])
    answer = " ".join(capsys.readouterr().out.split())
    assert f" {answer} Needs:" in " ".join(output.split())


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", SYSTEMS)
def test_a_demo_ends_with_what_is_simulated_and_a_guide_that_exists(name, demo):
    output = demo(name)

    *_, simulated, next_step = output.split("\n\n")
    assert max(map(len, output.splitlines())) <= 80
    assert simulated.startswith("Simulated: ")
    title, path = re.search(r'the guide "(.+)" \((\S+)\)', next_step.replace("\n", " ")).groups()
    assert (ROOT / path).read_text().startswith(f"# {title}\n")


@pytest.mark.parametrize(
    ("case", "old", "new", "without", "with_springtide"),
    [
        pytest.param(
            FOUR_CARDS,
            "replicas: 6",
            "replicas: 4",
            "adds no node, all pods run",
            "adds no node, all pods run",
            id="the cards have room",
        ),
        pytest.param(
            FOUR_CARDS,
            "9216",
            "15360",
            "adds 1 node, all pods run",
            "adds 1 node, all pods run",
            id="the totals are right",
        ),
        pytest.param(
            FOUR_CARDS,
            "replicas: 6",
            "replicas: 12",
            "adds 1 node, 4 pods pending",
            "adds 2 nodes, all pods run",
            id="the totals ask for too few",
        ),
        pytest.param(
            FROM_ZERO,
            "20480",
            "30720",
            "adds 6 nodes, all pods run",
            "adds 6 nodes, all pods run",
            id="one pod to a card",
        ),
        pytest.param(
            FROM_ZERO,
            "expectedCapacity: {nvidia.com/gpumem: 46068}",
            "",
            "adds no node, 6 pods pending",
            "adds 3 nodes, all pods run",
            id="the totals are not declared",
        ),
        pytest.param(
            FROM_ZERO,
            "20480",
            "51200",
            "adds no node, 6 pods pending",
            "adds no node, 6 pods pending",
            id="no card is large enough",
        ),
    ],
)
def test_the_scale_up_follows_its_input(
    *, case, old, new, without, with_springtide, demo, monkeypatch, tmp_path
):
    monkeypatch.setitem(scale_up.CASES, case, edited(scale_up.CASES[case], old, new, tmp_path))

    output, column = demo("scale-up"), list(scale_up.CASES).index(case)

    assert row(output, STOCK)[column] == without
    assert row(output, COMPANION)[column] == with_springtide


def test_the_scale_up_grows_the_group_whose_cards_are_large_enough(demo):
    groups = re.findall(r"(?m)^  (t4|l40s) .* (\d+ → \d+) ", demo("scale-up"))

    assert groups == [("t4", "1 → 2"), ("t4", "0 → 0"), ("l40s", "0 → 3")]


@pytest.mark.exhaustive
def test_the_ranks_of_several_jobs_add_up_to_the_totals(demo):
    output = demo("return")

    by_job = output.partition("previous node:")[2]
    for name in GANG_SET_UPS:
        shares = [tuple(map(int, cell.split(" of "))) for cell in row(by_job, name)]
        returned, restarted = map(sum, zip(*shares, strict=True))
        assert len(shares) >= 3
        assert row(output, name)[0] == f"{returned} of {restarted}"


@pytest.mark.exhaustive
def test_without_steering_the_return_adds_no_work(demo, monkeypatch):
    files = ("tidal", str(ROOT / "bench/settings/no-steering.yaml"))
    monkeypatch.setattr(return_to_node, "INPUT", files)

    output = demo("return")

    baseline, ours, _ = (number(row(output, name)[2]) for name in GANG_SET_UPS)
    assert ours < 1.02 * baseline


def test_no_rank_is_evicted_if_the_peak_fits_beside_the_job(demo, monkeypatch, tmp_path):
    low_peak = edited("one-gang/cluster.yaml", "1,1,1,3,6,8,7,8,7,5,3,2", "1,2", tmp_path)
    monkeypatch.setattr(return_to_node, "INPUT", (low_peak,))
    monkeypatch.setattr(return_to_node, "OPTIONS", replace(return_to_node.OPTIONS, days=1))

    output = demo("return")

    assert [row(output, name)[:2] for name in GANG_SET_UPS] == [["0 of 0", "0 of 0"]] * 3


def test_members_that_report_no_state_lose_sessions_that_move_slowly(demo, monkeypatch):
    monkeypatch.setattr(replicas, "SCENARIO", replace(replicas.SCENARIO, move_s=60))
    monkeypatch.setattr(ProtectedService, "holds_state", lambda self, replica: False)

    lost, _ = row(demo("replicas"), FULL_MODE)

    assert int(lost) > 0


@pytest.mark.exhaustive
def test_the_full_mode_waits_for_sessions_that_move_slowly(demo, monkeypatch):
    monkeypatch.setattr(replicas, "SCENARIO", replace(replicas.SCENARIO, move_s=60))

    lost, _ = row(demo("replicas"), FULL_MODE)

    assert lost == "0"


@pytest.mark.exhaustive
def test_a_replica_stops_accepting_with_sessions_and_is_deleted_without_any(demo):
    output = demo("replicas").partition("With Springtide")[2]

    for replica in ("chat-2", "chat-3", "chat-4", "chat-5"):
        (first, sessions), *others = re.findall(rf"{replica} ([a-z ]+?) +(\d+)", output)
        assert first == "stops accepting sessions"
        assert int(sessions) > 0
        assert others == [("may be deleted", "0"), ("is deleted", "0")]


def test_the_help_loads_no_demo():
    command = [sys.executable, "-X", "importtime", "-m", "springtide", "--help"]

    imported = subprocess.run(command, capture_output=True, text=True, check=True).stderr

    assert "springtide.cli.main" in imported
    assert not re.findall(r"springtide\.(?:cli\.tour|apps\.demo)", imported)
