"""Recorded scenarios that depend on a HAMi defect which only strict mode reproduces."""

import json
from collections.abc import Callable

from tools.replay.hami_families import Json
from tools.replay.hami_report import ScenarioReport

STABLE_MAX = 12
"""HAMi's sort is stable up to this many devices; ours always is."""


def allowing_defects(
    replay: Callable[..., ScenarioReport], scenario: Json, config: str
) -> ScenarioReport:
    """Replay a scenario; if a fixed defect may explain a difference, it must pass in strict mode.

    The first step that differed then counts as skipped.
    """
    report = replay(is_strict=False)
    defect = _defect(scenario, config) if report.differences or report.skipped else ""
    if not defect:
        return report
    strict = replay(is_strict=True)
    if not report.differences and strict.equal <= report.equal:
        return report
    strict.unlike += report.unlike
    if strict.equal > report.equal:
        strict.equal -= 1
        strict.skipped[defect] += 1
    return strict


def hardware_difference(scenario: Json) -> str:
    """Return the known difference that applies to placements on the scenario's nodes, if any."""
    nodes = scenario.get("registered", {}).get("devices", {}).values()
    if any(len(node.get(word, ())) > 8 for node in nodes for word in ("kunlun", "XPU")):  # noqa: PLR2004
        return "Kunlunxin boards"
    return "stable sort" if scenario["maxDevicesPerNode"] > STABLE_MAX else ""


def _defect(scenario: Json, config: str) -> str:
    text = json.dumps(scenario)
    if "Ascend910C" in text and "superPod: true" not in config:
        return "910C pairs"
    if "NetworkID" in text and '"spread"' in text:
        return "spread and NPU networks"
    return "native sidecars" if '"restartPolicy": "Always"' in text else ""
