"""The demos of the three systems compute their figures, and the tour fits one screen."""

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
from springtide.cli.tour.examples import CLUSTER, JOB, NAMESPACE, example_path

ROOT = Path(__file__).parents[3]


@pytest.fixture
def demo(capsys):
    def output(*name):
        assert run(["demo", *name]) == 0
        return capsys.readouterr().out

    return output


def row(output, label):
    """Return the cells without and with Springtide."""
    return re.split(" {2,}", re.search(rf"^  {label} +(.*)", output, re.MULTILINE)[1])


def edited(example, old, new, folder):
    text = Path(example_path(example)).read_text()
    assert old in text
    (folder / "edited.yaml").write_text(text.replace(old, new))
    return str(folder / "edited.yaml")


def test_the_tour_has_three_outcomes_and_the_answer_of_why_in_60_lines(demo, capsys):
    output = demo()

    assert len(output.splitlines()) <= 60
    assert max(map(len, output.splitlines())) <= 80
    assert tuple(re.findall(r"\(demo (.+)\)", output)) == (*SYSTEMS, "reports")
    assert row(output, "Warm group") == [
        "no node added, 2 pods pending",
        "1 t4 node added, all pods run",
    ]
    assert row(output, "From zero") == [
        "no node added, 6 pods pending",
        "3 l40s nodes added, all pods run",
    ]
    assert row(output, "Ranks evicted in 7 days") == ["56", "56"]
    assert row(output, "Ranks back on their node") == ["30 of 56", "56 of 56"]
    assert row(output, "Image pulls on restart") == ["1", "0"]
    assert row(output, "Replicas") == ["5 → 2", "5 → 2"]
    assert row(output, "Sessions lost") == ["16 of 321", "0 of 321"]
    run(["why", "-n", NAMESPACE, JOB, "-f", example_path(CLUSTER)])
    answer = " ".join(capsys.readouterr().out.split())
    assert f"(demo reports) {answer} Next" in " ".join(output.split())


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
            "Warm group",
            "replicas: 6",
            "replicas: 4",
            "no node added, all pods run",
            "no node added, all pods run",
            id="the cards have room",
        ),
        pytest.param(
            "Warm group",
            "9216",
            "15360",
            "1 t4 node added, all pods run",
            "1 t4 node added, all pods run",
            id="the totals are right",
        ),
        pytest.param(
            "Warm group",
            "replicas: 6",
            "replicas: 12",
            "1 t4 node added, 4 pods pending",
            "2 t4 nodes added, all pods run",
            id="the totals ask for too few",
        ),
        pytest.param(
            "From zero",
            "20480",
            "30720",
            "no node added, 6 pods pending",
            "6 l40s nodes added, all pods run",
            id="one pod to a card",
        ),
        pytest.param(
            "From zero",
            "20480",
            "51200",
            "no node added, 6 pods pending",
            "no node added, 6 pods pending",
            id="no card is large enough",
        ),
    ],
)
def test_the_scale_up_follows_its_input(
    *, case, old, new, without, with_springtide, demo, monkeypatch, tmp_path
):
    monkeypatch.setitem(scale_up.CASES, case, edited(scale_up.CASES[case], old, new, tmp_path))

    assert row(demo("scale-up"), case) == [without, with_springtide]


@pytest.fixture
def two_days(monkeypatch):
    monkeypatch.setattr(return_to_node, "OPTIONS", replace(return_to_node.OPTIONS, days=2))


@pytest.mark.usefixtures("two_days")
def test_the_signs_of_the_ranks_add_up_to_the_totals(demo):
    output = demo("return")

    header, *lines = re.search(r"  RESTART.*?\n\n", output, re.DOTALL)[0].splitlines()
    column = header.index("WITH SPRINGTIDE")
    sides = "".join(line[:column] for line in lines), "".join(line[column:] for line in lines)
    assert row(output, "Ranks back on their node") == [f"{side.count('=')} of 16" for side in sides]
    assert row(output, "Image pulls on restart") == [str(side.count("P")) for side in sides]
    assert ["x" in side for side in sides] == [True, False]


@pytest.mark.usefixtures("two_days")
def test_no_rank_is_evicted_if_the_peak_fits_beside_the_job(demo, monkeypatch, tmp_path):
    low_peak = edited("one-gang/cluster.yaml", "1,1,1,3,6,8,7,8,7,5,3,2", "1,2", tmp_path)
    monkeypatch.setattr(return_to_node, "INPUT", (low_peak, *return_to_node.INPUT[1:]))

    output = demo("return")

    assert row(output, "Ranks evicted in 2 days") == ["0", "0"]
    assert row(output, "Ranks back on their node") == ["0 of 0", "0 of 0"]


def test_members_that_report_no_state_lose_sessions(demo, monkeypatch):
    monkeypatch.setattr(ProtectedService, "holds_state", lambda self, replica: False)

    _, with_springtide = row(demo("replicas"), "Sessions lost")

    assert int(with_springtide.split()[0]) > 0


@pytest.mark.exhaustive
def test_a_replica_loses_target_with_sessions_and_ready_without_any(demo):
    output = demo("replicas").partition("two labels")[2]

    for replica in ("chat-2", "chat-3", "chat-4"):
        (first, sessions), *others = re.findall(rf"{replica} (\w+ \w+) +(\d+)", output)
        assert first == "loses Target"
        assert int(sessions) > 0
        assert others == [("loses Ready", "0"), ("is deleted", "0")]


@pytest.mark.exhaustive
def test_a_long_grace_period_loses_no_session_without_springtide(demo, monkeypatch):
    monkeypatch.setattr(replicas, "SCENARIO", replace(replicas.SCENARIO, grace_s=3600))

    assert row(demo("replicas"), "Sessions lost") == ["0 of 321", "0 of 321"]


def test_the_help_loads_no_demo():
    command = [sys.executable, "-X", "importtime", "-m", "springtide", "--help"]

    imported = subprocess.run(command, capture_output=True, text=True, check=True).stderr

    assert "springtide.cli.main" in imported
    assert not re.findall(r"springtide\.(?:cli\.tour|apps\.demo)", imported)
