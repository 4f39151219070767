"""Every recorded decision of HAMi about Ascend NPUs, replayed."""

import json
from collections import Counter
from pathlib import Path

from tools.replay.hami import DIFFERENCES, load, replay

FOLDER = Path(__file__).parents[3] / "recorded" / "hami"
REPRODUCED_MIN = 1330
"""Steps with HAMi's result; a tenth do not involve devices or fall under a known difference."""


def test_replay_reproduces_hami_decisions(sample) -> None:
    scenarios = sample(load(FOLDER / "ascend.jsonl.gz"))
    configs = json.loads((FOLDER / "configs.json").read_text())

    reports = [replay(scenario, configs) for scenario in scenarios]

    assert [text for report in reports for text in report.differences] == []
    assert [text for report in reports for text in report.table_mismatches] == []
    skipped = sum((report.skipped for report in reports), Counter[str]())
    assert set(skipped) <= {difference.name for difference in DIFFERENCES}
    assert sum(report.reproduced for report in reports) > sample.minimum(REPRODUCED_MIN)
