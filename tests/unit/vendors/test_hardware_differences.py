"""The replay's rules for Neuron and Kunlunxin do not excuse unrelated differences."""

from collections import Counter
from pathlib import Path

import pytest

from tools.recorded import replay_hami, replay_hami_live
from tools.replay.hami import load

RECORDED = Path(__file__).parents[2] / "recorded" / "hami"


@pytest.mark.exhaustive
def test_the_rules_skip_a_fixed_number_of_steps():
    expected = {"NeuronCores": 58, "Neuron runs": 7, "Kunlunxin boards": 47, "vXPU slots": 1}
    skipped = Counter()

    for name in ("awsneuron", "kunlun", "xpu"):
        path = RECORDED / f"{name}.jsonl.gz"
        for scenario in load(path):
            skipped += replay_hami(scenario, path).skipped

    assert {rule: skipped[rule] for rule in expected} == expected


@pytest.mark.sampled
@pytest.mark.parametrize("replay", [replay_hami, replay_hami_live])
@pytest.mark.parametrize(("name", "suffix"), [("awsneuron", "runs-012"), ("kunlun", "wide-008")])
def test_wrong_usage_is_reported_on_affected_hardware(replay, name, suffix):
    path = RECORDED / f"{name}.jsonl.gz"
    scenario = next(recorded for recorded in load(path) if recorded["id"].endswith(suffix))
    outcome = {"result": "ok", "usage": {"ghost": {}}, "quota": {}}
    scenario["steps"] = [{"do": "delete", "pod": "default/none", "outcome": outcome}]

    assert any("usage" in difference for difference in replay(scenario, path).differences)
