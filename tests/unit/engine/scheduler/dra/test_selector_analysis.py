"""Static analysis of the attributes that a selector reads."""

import pytest

from springtide.engine.scheduler.dra.selector_analysis import referenced_names

ATTRIBUTES = 'device.attributes["gpu.example.com"]'


@pytest.mark.parametrize(
    ("expression", "names"),
    [
        ("true", set()),
        ('device.driver == "gpu.example.com"', set()),
        (f'{ATTRIBUTES}.model == "a100"', {"model"}),
        (f'{ATTRIBUTES}["model"] in ["a100", "h100"]', {"model"}),
        (f"{ATTRIBUTES}.?numa.orValue(0) == 0 && {ATTRIBUTES}.index != 3", {"numa", "index"}),
        (
            f'has({ATTRIBUTES}.version) && {ATTRIBUTES}.version.compareTo(semver("2.0.0")) >= 0',
            {"version"},
        ),
        ('"serial" in device.attributes["other.example.com"]', {"serial"}),
        ("device.attributes['d'].model.startsWith('h')", {"model"}),
        ('device.capacity["d"].memory.isGreaterThan(quantity("16Gi"))', {"memory"}),
        (
            f"!({ATTRIBUTES}.index < 2) || device.allowMultipleAllocations ? true : -1 < 0",
            {"index"},
        ),
    ],
)
def test_referenced_names_include_attributes_read_by_name(expression: str, names: set[str]) -> None:
    referenced = referenced_names(expression)

    assert referenced is not None
    assert names <= referenced
    assert "uuid" not in referenced


@pytest.mark.parametrize(
    "expression",
    [
        f"{ATTRIBUTES}.exists(key, key == 'a')",
        f"size({ATTRIBUTES}) > 2",
        f'{ATTRIBUTES}["u" + "uid"] == "x"',
        f'{ATTRIBUTES}["mo\\u0064el"] == "x"',
        f"{ATTRIBUTES}[device.driver] == 'x'",
        f"{ATTRIBUTES} == device.attributes['other']",
        '"gpu.example.com" in device.attributes',
        "device == device",
        "device.attributes.size() > 0",
        f"cel.bind(all, {ATTRIBUTES}, all.model == 'a')",
        f"r{ATTRIBUTES!r} == 'a'",
        f"{ATTRIBUTES}.model.lowerAscii() == 'a'",
        f"{ATTRIBUTES}.model == 'a' // of {{course}}",
        f"[{ATTRIBUTES}] == [{ATTRIBUTES}]",
    ],
)
def test_referenced_names_are_unknown_for_dynamic_access(expression: str) -> None:
    assert referenced_names(expression) is None
