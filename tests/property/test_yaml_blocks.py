"""The fast YAML conversion gives the same values, lines and errors as the full parser."""

import gzip
import json
import random
from pathlib import Path
from unittest.mock import Mock, call

import pytest
import yaml as pyyaml

from springtide.wire import yaml, yaml_blocks
from springtide.wire.errors import MalformedDocumentError
from springtide.wire.yaml_blocks import LazyLines, to_json

DUMP = Path(__file__).resolve().parents[1] / "recorded" / "cluster-dump" / "after.json.gz"
SCALARS = [
    "a", "b", "y", "017", "1e3", "1.0", "", ".", "...", "a:", "a:b", "a#b", "é", 'k:{"a":1}',
    "x\n  a: b\n\n", "long " * 9, "k" * 130, "a: b\nc: .inf\n", 7, None, True,
]  # fmt: skip
EDITS = [
    "", " ", "  ", "\n", "\t", "\r", "\r\n", "\x85", "\ufeff", "- ", "-", ": ", ":", "? ", '"', "'",
    "[", "]", "{", "}", " # c", "\n# c\n", "|\n", "|+\n", ">2\n", " &x ", " *x", "<<: ", "!!str ",
    "\n---\n", "\n...\n", "\n--- ", "a: b\n", "\\", "\x00",
]  # fmt: skip


def random_value(rng, depth):
    if depth == 0 or rng.random() < 0.15:
        return rng.choice(SCALARS)
    values = [random_value(rng, depth - 1) for _ in range(rng.randrange(4))]
    return values if rng.random() < 0.3 else {str(rng.choice(SCALARS)): item for item in values}


def random_map(rng):
    return {"a": random_value(rng, 3), "b": random_value(rng, 2)}


def random_list(rng):
    items = [{"a": random_value(rng, 2)} for _ in range(rng.randrange(1, 5))]
    return {"apiVersion": "v1", "items": items, "kind": "List", "metadata": random_value(rng, 1)}


def random_text(rng, value):
    text = pyyaml.dump(value, Dumper=pyyaml.CSafeDumper, width=30, indent=rng.choice([2, 2, 4]))
    for _ in range(rng.randrange(3)):
        offset = rng.choice([index + 1 for index, char in enumerate(text) if char in "\n:'a"] + [0])
        text = text[:offset] + rng.choice(EDITS) + text[offset + rng.randrange(3) :]
    return text.encode()


def whole_documents(data):
    """Return the value and the lines of each document, with the parts of a List put together."""
    documents = []
    for part in to_json(data, "", yaml.YamlLimits()):
        value = json.loads(part.json)
        if part.first_item:
            items = documents[-1][0]["items"]
            assert len(items) == part.first_item
            items += value["items"]
        else:
            documents.append((value, part.lines))
    return documents


def outcome(data, *, is_fast):
    try:
        if is_fast:
            documents = whole_documents(data)
        else:
            documents = [(document.value, document) for document in yaml.load_documents(data, "")]
    except MalformedDocumentError as error:
        return str(error)
    return [(repr(value), lines.line, lines.line_of(("b",))) for value, lines in documents]


@pytest.mark.exhaustive
@pytest.mark.parametrize("draw", [random_map, random_list])
def test_randomly_edited_documents_are_read_alike(draw, monkeypatch):
    monkeypatch.setattr(yaml_blocks, "_PART_ITEMS", 2)
    rng = random.Random(1)
    for _ in range(800):
        data = random_text(rng, draw(rng))
        assert outcome(data, is_fast=True) == outcome(data, is_fast=False), data


@pytest.mark.parametrize(
    "scalar", ["7", "017", "0x1f", "1_000", "39.20", "1e3", "1e400", ".inf", ".nan", "null", "off"]
)
def test_plain_scalars_are_read_alike(scalar):
    data = f"a: {scalar}\n".encode()

    assert outcome(data, is_fast=True) == outcome(data, is_fast=False)


@pytest.mark.parametrize(
    "item",
    [
        "a: 017", 'a: "017"', "a: yes", "a: .inf", "a: \0", "a: b\n  a: c", "a: b\n    c", "y: b",
        "a: b # c: d", "a: |\n    b: 017\n    c: .inf", 'a: "b\n    c: d\n    e"', "a: {b: c\n    }",
        "<<:\n    a: b\n  c: d", "a: &x b\n- c: *x", 'a: "b\nkind: List\n"', "a: b\nother:\n- c: d",
        "a: b\nkind: List\nitems:\n- c: d", "a: b\n...\n- c: d",
    ],
)  # fmt: skip
def test_the_items_of_a_list_are_read_alike(item):
    data = f"apiVersion: v1\nitems:\n- a: first\n- {item}\nkind: List\n".encode()

    assert outcome(data, is_fast=True) == outcome(data, is_fast=False)


def test_items_that_differ_only_in_scalars_are_converted_once(monkeypatch):
    items = "".join(f"- metadata:\n    name: pod-{index}\n" for index in range(100))
    resolve = Mock(wraps=yaml_blocks.resolve_scalar)
    monkeypatch.setattr(yaml_blocks, "resolve_scalar", resolve)

    ((value, _),) = whole_documents(f"apiVersion: v1\nitems:\n{items}kind: List\n".encode())

    assert value["items"] == [{"metadata": {"name": f"pod-{index}"}} for index in range(100)]
    assert resolve.call_args_list.count(call("name")) <= 1


def test_a_recorded_dump_takes_the_fast_path():
    dump = json.loads(gzip.decompress(DUMP.read_bytes()))
    dump["items"] = dump["items"][::10]
    data = pyyaml.dump(dump, Dumper=pyyaml.CSafeDumper).encode()

    ((value, lines),) = whole_documents(data)

    assert isinstance(lines, LazyLines)
    assert value == yaml.load_documents(data, "")[0].value
