"""Recorded HAMi decisions for NVIDIA and mixed families.

Class tables are also checked against exact placement.
"""

import json
from collections import Counter
from copy import deepcopy
from pathlib import Path

import pytest

from tests.support.sampling import sampled
from tools.replay.hami import DIFFERENCES, ScenarioReport, load, replay
from tools.replay.hami_families import Json

FOLDER = Path(__file__).parents[3] / "recorded" / "hami"
SHARDS = 8
REPRODUCED_MIN = 1_050
"""Steps that a shard must reproduce; an eighth falls under a listed difference."""
MIXED_REPRODUCED_MIN = 230
"""Of clusters with several families: most steps are about those that are not built yet."""


def configs() -> dict[str, str]:
    by_name: dict[str, str] = json.loads((FOLDER / "configs.json").read_text())
    return by_name


@pytest.fixture(scope="module")
def recording() -> list[Json]:
    return load(FOLDER / "nvidia.jsonl.gz")


def check_reports(reports: list[ScenarioReport], *, minimum: int) -> None:
    """Assert what must be true of every replay."""
    assert [text for report in reports for text in report.differences] == []
    assert [text for report in reports for text in report.table_mismatches] == []
    skipped = sum((report.skipped for report in reports), Counter[str]())
    assert set(skipped) <= {difference.name for difference in DIFFERENCES}
    assert "after a skip" not in skipped
    assert sum(report.reproduced for report in reports) >= minimum


@pytest.mark.exhaustive
@pytest.mark.parametrize("shard", sampled(range(SHARDS), SHARDS))
def test_replay_reproduces_hami_decisions(recording: list[Json], shard: int) -> None:
    reports = [replay(scenario, configs()) for scenario in recording[shard::SHARDS]]

    check_reports(reports, minimum=REPRODUCED_MIN)


@pytest.mark.parametrize("is_strict", [False, True])
def test_replay_reproduces_hami_decisions_with_several_families(sample, *, is_strict: bool) -> None:
    scenarios = sample(load(FOLDER / "mixed.jsonl.gz"))

    reports = [replay(scenario, configs(), is_strict=is_strict) for scenario in scenarios]

    check_reports(reports, minimum=sample.minimum(MIXED_REPRODUCED_MIN))


@pytest.mark.exhaustive
def test_replay_reproduces_hami_decisions_in_strict_mode(recording: list[Json], sample) -> None:
    topology = [item for item in recording if item["id"].startswith(("nvidia-mig", "nvidia-topo"))]

    reports = [replay(scenario, configs(), is_strict=True) for scenario in sample(topology)]

    check_reports(reports, minimum=sample.minimum(670))


def test_a_step_with_several_outcomes_charges_the_quota_once(recording):
    scenario = deepcopy(next(item for item in recording if item["id"] == "nvidia-exclusive-022"))
    scenario["quotas"] = [
        {"namespace": "default", "name": "tight", "hard": {"limits.nvidia.com/gpucores": "1"}}
    ]
    first, second = scenario["steps"][0]["outcomes"]
    for variant in (first, second):
        variant["outcome"]["quota"]["default"]["nvidia.com/gpucores"]["limit"] = 1

    report = replay(scenario, configs())

    assert (report.differences, report.equal) == ([], 1)
