"""A subset of the HAMi recordings, replayed through the extender's scheduler.

`tools/recorded.py hami-live` replays all of them.
"""

import json
from collections import Counter
from pathlib import Path

import pytest

from tools.replay.hami import load
from tools.replay.hami_live import DIFFERENCES, replay

FOLDER = Path(__file__).parents[3] / "recorded" / "hami"
THEMES = (
    "bind", "health", "lifecycle", "nodeupdate", "preannot", "quota", "retry", "unregistered",
    "webhook", "weights", "zero",
)  # fmt: skip
EQUAL_STEPS = {
    "nvidia": 2_400, "ascend": 1_300, "amd": 560, "awsneuron": 470, "biren": 305, "dcu": 490,
    "enflame-drs": 570, "gcu": 300, "iluvatar": 590, "kunlun": 585, "metax-gpu": 455,
    "metax-sgpu": 750, "mixed": 355, "mlu": 430, "mthreads": 485, "vastai": 500, "xpu": 620,
}  # fmt: skip


@pytest.mark.parametrize(("vendor", "min_equal"), EQUAL_STEPS.items())
@pytest.mark.exhaustive
def test_live_decisions_match_the_hami_recordings(vendor: str, min_equal: int, sample) -> None:
    configs = json.loads((FOLDER / "configs.json").read_text())
    scenarios = [
        scenario
        for scenario in load(FOLDER / f"{vendor}.jsonl.gz")
        if vendor != "nvidia" or scenario["id"].split("-")[1] in THEMES
    ]

    reports = [replay(scenario, configs) for scenario in sample(scenarios)]

    assert [text for report in reports for text in report.differences] == []
    skipped = sum((report.skipped for report in reports), Counter[str]())
    assert set(skipped) <= {difference.name for difference in DIFFERENCES}
    assert sum(report.equal for report in reports) > sample.minimum(min_equal)
