"""Streams of manifests; the expected values are what `kubectl label --local -o json` 1.37 printed."""

import pytest

from springtide.cli.output.yaml_dumper import dump
from springtide.replicas.wire.workloads import read_manifests
from springtide.wire import yaml_blocks
from springtide.wire.errors import InvalidDocumentError, MalformedDocumentError
from springtide.wire.source import InputSource

BLOCK = "apiVersion: v1\nkind: X\nx: "
JSON = '{"apiVersion": "v1", "kind": "X", "x": 1}'
FLOW = "{apiVersion: v1, kind: X, x: 2}"


def values(text, name="standard input"):
    """Return the field `x` of each object."""
    manifests, _ = read_manifests([InputSource(name, text.encode())])
    return [manifest.value["x"] for manifest in manifests]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("|\n a", "a\n"), (">\n a", "a\n"), ("|-\n a", "a"), ("|+\n a\n", "a\n"),
        ("|+\n a\n ", "a\n\n"), ("._5", "._5"), (".5_", ".5_"), ("-._5", -0.5), ("0b-1", -1),
        ("0b+1", 1), ("0B-1", "0B-1"), ("'0b-1'", "0b-1"), ("! 12", "12"), ("'! 12'", "! 12"),
        ("! ~", "~"), ("+0xffffffffffffffff", "+0xffffffffffffffff"),
        ("{1.2345678: a}", {"1.2345678": "a"}), ("{123456789.0: a}", {"1.2345679e+08": "a"}),
        ("{1e5: a, 1e6: b, 1e39: c}", {"100000": "a", "1e+06": "b", ".inf": "c"}),
    ],
)  # fmt: skip
def test_a_value_keeps_its_meaning_when_read_and_written(text, expected):
    assert values(BLOCK + text) == [expected]
    assert values(dump({"x": expected}, width=80, is_compact=False, is_ascii=False)) == [expected]


@pytest.mark.parametrize("name", ["standard input", "a.yaml", "a.json"])
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (FLOW, [2]),
        (f"{FLOW}\n---\n{JSON}\n---\n{BLOCK}3", [2, 1, 3]),
        (f"{JSON}\n---\n{FLOW}", [1, 2]),
        (f"{JSON} # one\n--- # two\n{FLOW}", [1, 2]),
        (f"{JSON}\n# the end", [1]),
        (f"{JSON}\n{BLOCK}3", [1, 3]),
        (JSON.replace('"v1"', "v1"), [1]),
    ],
)
def test_yaml_that_starts_like_json_is_read(text, expected, name):
    assert values(text, name) == expected


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (FLOW[:-1], "invalid YAML"),
        (JSON.replace("1}", "1x}"), "JSON is malformed"),
        (JSON.replace(",", ""), "JSON is malformed"),
    ],
)
def test_a_syntax_error_names_the_format_that_was_meant(text, message):
    with pytest.raises(MalformedDocumentError, match=message):
        values(text)


def test_broken_json_is_not_parsed_as_yaml(monkeypatch):
    monkeypatch.delattr(yaml_blocks, "to_json")

    with pytest.raises(MalformedDocumentError, match="was truncated"):
        values(JSON[:-1])


@pytest.mark.parametrize("text", ["kind: List", "kind: List\nitems:", "kind: PodList\nitems: null"])
def test_a_list_without_items_is_empty(text):
    assert values(f"apiVersion: v1\n{text}\n---\n{FLOW}") == [2]


def test_a_custom_resource_named_like_a_list_is_kept():
    assert values(FLOW.replace("X", "AllowList")) == [2]


def long_list(count):
    items = "".join(f"- kind: X\n  x: {index}\n" for index in range(count))
    return f"apiVersion: v1\nitems:\n{items}kind: List\n"


def test_an_item_late_in_a_long_list_has_its_index_and_line():
    manifests, _ = read_manifests([InputSource("dump.yaml", long_list(600).encode())])
    origin = manifests[-1].origin

    assert [manifest.value["x"] for manifest in manifests] == list(range(600))
    assert origin.field_path == "items[599]"
    assert origin.error(("x",), "wrong.").line == 1202


def test_the_limit_on_objects_counts_all_parts_of_a_list(monkeypatch):
    monkeypatch.setattr("springtide.replicas.wire.workloads.OBJECTS_MAX", 600)

    assert len(values(long_list(600))) == 600
    with pytest.raises(InvalidDocumentError, match="more than 600 objects"):
        values(long_list(601))
