"""Count differences between cached and uncached placement on the HAMi recordings.

Each pod is evaluated on each node through the class tables and by exact placement. The result,
reason and devices must match.
"""

import json
from collections.abc import Iterator
from pathlib import Path

from bench.figure import Figure
from tools.replay.hami import ScenarioReport, load, replay

FOLDER = Path(__file__).resolve().parent.parent / "tests" / "recorded" / "hami"


def measure() -> Iterator[Figure]:
    reports = list(_reports())
    evaluations = sum(report.evaluations for report in reports)
    mismatches = sum(len(report.table_mismatches) for report in reports)
    note = f"{len(reports):,} scenarios, one pod on one node each"
    yield Figure("results", evaluations, "results", note)
    yield Figure("cache mismatches", mismatches, "results", f"of {evaluations:,}")


def _reports() -> Iterator[ScenarioReport]:
    configs = json.loads((FOLDER / "configs.json").read_text())
    for path in sorted(FOLDER.glob("*.jsonl.gz")):
        for scenario in load(path):
            yield replay(scenario, configs)
