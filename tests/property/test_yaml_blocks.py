"""The fast YAML conversion gives the same values, lines and errors as the full parser."""

import gzip
import json
import random
from pathlib import Path

import pytest
import yaml as pyyaml

from springtide.wire import yaml
from springtide.wire.errors import MalformedDocumentError
from springtide.wire.yaml_blocks import LazyLines, to_json

DUMP = Path(__file__).resolve().parents[1] / "recorded" / "cluster-dump" / "after.json.gz"
SCALARS = [
    "a", "b", "y", "017", "1e3", "1.0", "", ".", "...", "a:", "a:b", "a#b", "é", 'k:{"a":1}',
    "x\n  a: b\n\n", "long " * 9, "k" * 130, 7, None, True,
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


def random_text(rng):
    value = {"a": random_value(rng, 3), "b": random_value(rng, 2)}
    text = pyyaml.dump(value, Dumper=pyyaml.CSafeDumper, width=30, indent=rng.choice([2, 2, 4]))
    for _ in range(rng.randrange(3)):
        offset = rng.choice([index + 1 for index, char in enumerate(text) if char in "\n:'a"] + [0])
        text = text[:offset] + rng.choice(EDITS) + text[offset + rng.randrange(3) :]
    return text.encode()


def outcome(data, *, is_fast):
    try:
        if is_fast:
            documents = [
                (json.loads(text), lines) for text, lines in to_json(data, "", yaml.YamlLimits())
            ]
        else:
            documents = [(document.value, document) for document in yaml.load_documents(data, "")]
    except MalformedDocumentError as error:
        return str(error)
    return [(repr(value), lines.line, lines.line_of(("b",))) for value, lines in documents]


@pytest.mark.exhaustive
def test_randomly_edited_documents_are_read_alike():
    rng = random.Random(1)
    for _ in range(800):
        data = random_text(rng)
        assert outcome(data, is_fast=True) == outcome(data, is_fast=False), data


@pytest.mark.parametrize(
    "scalar", ["7", "017", "0x1f", "1_000", "39.20", "1e3", "1e400", ".inf", ".nan", "null", "off"]
)
def test_plain_scalars_are_read_alike(scalar):
    data = f"a: {scalar}\n".encode()

    assert outcome(data, is_fast=True) == outcome(data, is_fast=False)


def test_a_recorded_dump_takes_the_fast_path():
    dump = json.loads(gzip.decompress(DUMP.read_bytes()))
    dump["items"] = dump["items"][::10]
    data = pyyaml.dump(dump, Dumper=pyyaml.CSafeDumper).encode()

    ((text, lines),) = to_json(data, "", yaml.YamlLimits())

    assert isinstance(lines, LazyLines)
    assert json.loads(text) == yaml.load_documents(data, "")[0].value
