"""The key result of each example."""

from pathlib import Path

import msgspec
import pytest

from springtide.apps.plan.report import PlanReport
from springtide.cli.main import run

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"

Captured = pytest.CaptureFixture[str]


def plan_example(capsys: Captured, *arguments: str) -> PlanReport:
    """Runs the plan of an example and returns its report."""
    folder, *options = arguments
    run(["plan", str(EXAMPLES / folder), "-o", "json", *options])
    return msgspec.json.decode(capsys.readouterr().out, type=PlanReport)


def scale_ups(report: PlanReport) -> dict[str, tuple[int, int]]:
    """Returns the groups that scale up, with their sizes before and after."""
    return {
        group.name: (group.size_before, group.size_after)
        for group in report.groups
        if group.size_after != group.size_before
    }


def reasons(report: PlanReport, name: str) -> list[str]:
    """Returns the reasons for which a group rejects pods."""
    return [
        reason.reason
        for group in report.groups
        if group.name == name
        for reason in group.objections
    ]


def test_pod_that_fits_the_template_scales_up_the_node_pool(capsys: Captured) -> None:
    report = plan_example(capsys, "aks-template/fits")

    assert scale_ups(report) == {"gpupool": (1, 2)}
    assert reasons(report, "gpupool") == []


@pytest.mark.parametrize(
    ("case", "reason"),
    [("too-large", "2/2 CardInsufficientMemory"), ("unregistered", "node unregistered")],
)
def test_template_rejection_uses_the_device_scheduler_message(
    case: str, reason: str, capsys: Captured
) -> None:
    report = plan_example(capsys, f"aks-template/{case}")

    assert scale_ups(report) == {}
    assert reasons(report, "gpupool") == [reason]
    assert not report.is_satisfied


def test_a_resource_of_the_extender_does_not_exclude_the_group(capsys: Captured) -> None:
    report = plan_example(capsys, "managed-resource")

    assert scale_ups(report) == {"a10": (1, 2)}
    assert report.is_satisfied


@pytest.mark.parametrize("expander", ["least-waste", "price", "most-pods", "least-nodes"])
def test_total_memory_does_not_substitute_for_memory_per_card(
    expander: str, capsys: Captured
) -> None:
    report = plan_example(capsys, "card-memory", "--expander", expander)

    assert scale_ups(report) == {"l40s": (1, 2)}
    assert reasons(report, "t4") == ["8/8 CardInsufficientMemory"]


def test_a_group_without_nodes_needs_a_profile(capsys: Captured) -> None:
    report = plan_example(capsys, "cold-zero")

    assert scale_ups(report) == {"h100": (0, 2)}
    assert reasons(report, "l4") == ["node unregistered"]


def test_a_warm_group_helps_three_of_four(capsys: Captured) -> None:
    report = plan_example(capsys, "warm-group")

    assert scale_ups(report) == {"a100-80g": (2, 3)}
    assert [item.pods for item in report.stuck] == [("team-b/big-0",)]
    closest = report.stuck[0].closest
    assert closest is not None
    assert (closest.group, closest.reason) == ("a100-80g", "8/8 CardInsufficientMemory")


def test_each_profile_sends_its_pods_to_its_own_group(capsys: Captured) -> None:
    report = plan_example(capsys, "scheduler-profiles")

    assert scale_ups(report) == {"general": (1, 2), "batch": (0, 1)}
    assert reasons(report, "general") == ["node(s) didn't match scheduler-enforced node affinity"]
    assert report.is_satisfied


@pytest.mark.parametrize(
    ("job", "verdict", "codes"),
    [
        ("distill", "StartsNow", [0, 0, 0]),
        ("finetune", "StartsAfterScaleUp", [1, 0, 0]),
        ("sweep", "WaitsForQuota", [1, 1, 0]),
        ("train", "Never", [1, 1, 1]),
    ],
)
def test_each_job_passes_the_ci_steps_that_allow_its_verdict(
    job: str, verdict: str, codes: list[int], capsys: Captured
) -> None:
    folder = EXAMPLES / "job-check"
    command = ["why", "-f", str(folder / "cluster"), "-f", str(folder / "jobs" / f"{job}.yaml")]

    run([*command, "-o", "json"])

    assert msgspec.json.decode(capsys.readouterr().out)["jobs"][0]["verdict"] == verdict
    options = [], ["--allow-scale-up"], ["--allow-waiting"]
    assert [run([*command, *option]) for option in options] == codes
