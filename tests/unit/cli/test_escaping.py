"""User text stays text in terminals, JSON, YAML, CSV and SVG."""

import csv
import json
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
import yaml

from springtide.base.escaping import escape_csv_row
from springtide.cli.main import run
from springtide.cli.output.formats import as_documents
from springtide.cli.output.layout import table
from springtide.cli.output.terminal import Terminal

CASES = Path(__file__).resolve().parents[2] / "cases"
TEXT = "<a>\x1b]0;title\x07\x1b[8m\r\x9b\x85\u202e\uffff"


def is_text(output):
    return output.replace("\n", "").isprintable()


@pytest.fixture
def cluster(tmp_path):
    """Return a file with control characters in its name, a pod, a group and a device type."""
    document = json.loads((CASES / "terminal-escape" / "cluster.json").read_bytes())
    node, pod, groups = document["items"]
    annotations, key = node["metadata"]["annotations"], "hami.io/node-nvidia-register"
    annotations[key] = annotations[key].replace("A10", json.dumps(TEXT)[1:-1])
    pod["metadata"]["name"] = groups["groups"][0]["name"] = TEXT
    document["items"].append(pod)
    path = tmp_path / "\x1b]0;a\x07.json"
    path.write_text(json.dumps(document))
    return str(path)


@pytest.mark.parametrize("command", ["plan", "why"])
def test_an_escape_sequence_in_an_annotation_is_shown(command, capsys):
    assert run([command, "-f", str(CASES / "terminal-escape")]) == 1
    assert r"h100\u001b]0;changed\u0007" in capsys.readouterr().out.lower()


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "command",
    [
        *(
            f"{name} -o {output} --warnings -v 4"
            for name in ("plan", "why", "headroom", "replay --against spread/spread")
            for output in ("wide", "json", "yaml", "name")
        ),
        "headroom --chart",
        "headroom -o csv",
        "snapshot",
    ],
)
def test_no_command_prints_control_characters(command, cluster, capsys):
    run([*command.split(), "-f", cluster])

    output = "".join(capsys.readouterr())
    assert r"\u001b" in output
    assert is_text(output)


@pytest.mark.parametrize("arguments", [["plan", TEXT], ["version", TEXT]])
def test_errors_are_escaped(arguments, capsys):
    assert run(arguments) == 2
    assert is_text(capsys.readouterr().err)


def test_a_cell_cannot_add_a_row_or_a_colour():
    lines = table(["A", "B"], [["\n\x1b[31m", "b"]], width=None, has_headers=False)

    assert lines == [r"\u000a\u001b[31m  b"]


@pytest.mark.parametrize(("output", "load"), [("json", json.loads), ("yaml", yaml.safe_load)])
def test_escaped_documents_keep_their_values(output, load, capsys):
    document = {"values": [f"a{char}b" for char in f"{TEXT}\u2028\n\t训"]}

    Terminal().write(as_documents([document], output))

    assert load(capsys.readouterr().out) == document


def test_the_svg_is_well_formed(cluster, tmp_path):
    run(["headroom", cluster, "--svg", str(tmp_path / "chart.svg")])

    assert r"<a>\u001b]0;title" in "".join(ET.parse(tmp_path / "chart.svg").getroot().itertext())


def test_a_group_named_like_a_formula_stays_text(capsys):
    assert run(["headroom", str(CASES / "csv-formula"), "-o", "csv"]) == 0

    rows = csv.DictReader(capsys.readouterr().out.splitlines())
    assert {row["pool"] for row in rows} == {"(all)", "'=1+1"}


def test_only_formulas_get_an_apostrophe():
    assert escape_csv_row(["+1", "-a", " @a", "a;=1"]) == ["'+1", "'-a", "' @a", "a;'=1"]
    assert escape_csv_row([-1, "-", "a=b", ""]) == [-1, "-", "a=b", ""]
