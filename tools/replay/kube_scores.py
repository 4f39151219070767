"""Compares recorded kube-scheduler scores, per plugin and in total.

The recording's feasible nodes are scored, so a filter difference does not hide a score difference.
"""

from collections.abc import Mapping
from typing import Any, Protocol

import msgspec
import numpy as np

from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.profiles import build_scheduler
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.engine.scheduler.scoring.dynamic_resources import DynamicResourcesScore
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.engine.scheduler.scoring.runner import NodeScores, ScoreRunner
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.storage import StorageObjects
from springtide.wire.kubescheduler import CONSTRUCTION_VALIDATORS, from_json

Case = Mapping[str, Any]


class ScoreCase(Protocol):
    """A decoded case."""

    pod: Pod
    ask: PodInfo
    framework: Framework
    ledger: Ledger
    storage: StorageObjects


def score_differences(case: Case, decoded: ScoreCase) -> list[str]:
    """Return where our scores differ from the recorded ones."""
    ledger = decoded.ledger
    expected = case["expect"]
    # Scoring did not run in this case.
    if not expected.keys() & {"scores", "score_error"}:
        return []
    names = [name for name in ledger.names if name in expected["feasible"]]
    devices = DynamicResourcesScore(decoded.framework.dra_plugin)
    scoring = ScoreRunner(_config(case), decoded.storage, overrides={devices.name: devices})
    rows = np.array([ledger.rows[name] for name in names], np.intp)
    scored = scoring.score(
        ScoringPodInfo(base=decoded.ask, preferences=decoded.pod.preferences), ledger, rows
    )
    actual, recorded = _to_recorded(scored, names), _recorded(expected)
    return [
        f"{field}: recorded {recorded[field]!r}, ours {actual[field]!r}"
        for field in recorded
        if recorded[field] != actual[field]
    ]


def _config(case: Case) -> ScoringConfig:
    if "config" not in case:
        return ScoringConfig()
    configuration = from_json(msgspec.json.encode(case["config"]))
    (profile,) = build_scheduler(configuration, CONSTRUCTION_VALIDATORS).profiles
    return profile.scoring


def _to_recorded(scored: NodeScores, names: list[str]) -> dict[str, object]:
    return {
        "scores": {
            name: {
                plugin.name: {
                    "raw": int(plugin.raw[index]),
                    "normalised": int(plugin.normalized[index]),
                    "weight": plugin.weight,
                }
                for plugin in scored.plugins
            }
            for index, name in enumerate(names)
        }
        if not scored.error
        else {},
        "score_skipped": sorted(scored.skipped) if not scored.error else [],
        "score_error": scored.error,
        "totals": dict(zip(names, scored.totals.tolist(), strict=False)),
    }


def _recorded(expected: Case) -> dict[str, object]:
    return {
        "scores": expected.get("scores", {}),
        "score_skipped": sorted(expected.get("score_skipped", ())),
        "score_error": expected.get("score_error", ""),
        "totals": expected.get("totals", {}),
    }
