"""The priority expander's ConfigMap format."""

import json
from typing import Any

import pytest

from springtide.model.node_group import UNRANKED, PriorityRules
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.errors import MalformedObjectError
from springtide.wire.priorities import CONFIG_MAP, read
from springtide.wire.source import InputSource


def config_map(text: str, *, name: str = CONFIG_MAP) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": "kube-system"},
        "data": {"priorities": text},
    }


def decode_objects(*objects: dict[str, Any]) -> DecodedInput:
    object_list = {"apiVersion": "v1", "kind": "List", "items": objects}
    return decode([InputSource("in.json", json.dumps(object_list).encode())])


@pytest.mark.parametrize(
    ("text", "priorities"),
    [
        ("10:\n- .*\n50:\n- ^spot-\n", {"spot-0": 50, "on-demand": 10}),
        ("5:\n- nothing\n", {"spot-0": UNRANKED}),
        ("-1:\n- .*\n'7':\n- '0$'\n", {"spot-0": 7, "spot-1": -1}),
        ("1:\n- a\n1:\n- b\n", {"a": UNRANKED, "b": 1}),
        ("10: []\n20:\n", {"a": UNRANKED}),
        ("", {"a": UNRANKED}),
    ],
    ids=["patterns", "no match", "negative", "the last of equals", "no patterns", "empty"],
)
def test_the_highest_priority_with_a_pattern_counts(text: str, priorities: dict[str, int]) -> None:
    rules = read(text)

    assert {name: rules.priority_of(name) for name in priorities} == priorities


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("often: [a]", "'often' is not an integer priority"),
        ("[1]", "the value is not a map"),
        ("1: [", "line 2: invalid YAML"),
        ("1: spot", "priority 1 has no list of patterns"),
        ("1: ['[']", "'[' is not a regular expression"),
    ],
)
def test_malformed_priorities_are_rejected(text: str, reason: str) -> None:
    with pytest.raises(MalformedObjectError) as caught:
        read(text)

    assert caught.value.reason.startswith(reason)


def test_the_config_map_is_found_by_its_name() -> None:
    text = "10:\n- a\n"

    assert decode_objects(config_map(text)).priorities == PriorityRules(((10, ("a",)),))
    assert decode_objects(config_map(text, name="another")).priorities is None


def test_a_broken_or_second_text_is_a_problem() -> None:
    decoded = decode_objects(config_map("1: [a]"), config_map("2: [a]"), config_map("no map"))

    assert decoded.priorities == PriorityRules(((1, ("a",)),))
    assert [problem.field for problem in decoded.problems] == ['data["priorities"]'] * 2
