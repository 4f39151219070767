"""The waiting jobs of the page, compared with `why` on the same input."""

import json
import re
from pathlib import Path

import pytest

from springtide.apps.ui.reports import ReportBuilder, encode
from springtide.cli.main import run
from springtide.edge.files import read
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode, in_listed_order
from tests.support.builders.waiting_list import long_waiting_list

EXAMPLE = Path(__file__).parents[4] / "examples/ml-platform"


@pytest.fixture
def export(tmp_path):
    def sections(path):
        page = tmp_path / "report.html"
        assert run(["ui", str(path), "--export", str(page)]) == 0
        return json.loads(page.read_text().split('application/json">')[1].split("</script>")[0])

    return sections


@pytest.fixture
def why(capsys):
    def output(path, *arguments):
        run(["why", "-f", str(path), *arguments])
        return capsys.readouterr().out

    return output


@pytest.fixture
def long_list(tmp_path):
    path = tmp_path / "cluster.json"
    path.write_text(json.dumps(long_waiting_list()))
    return path


def test_rows_have_the_names_wants_ages_and_verdicts_of_the_list(export, why):
    sections = export(EXAMPLE)

    rows = [
        [
            job["job"].partition("/")[2],
            "{pods} × {text}".format(**job["wants"][0]),
            sections["ages"][job["job"]],
            job["cause"].lower(),
        ]
        for job in sections["waiting"]
    ]

    listed = [re.split(r"  +", line) for line in why(EXAMPLE).splitlines() if " × " in line]
    assert rows == [["speech/whisper-large-v3-batch", "1 × 8 H100", "13d", "failing"], *listed]
    assert [row[2] for row in listed] == ["1d", "18m", "3h"]


def test_short_list_has_the_advice_and_timeline_of_each_job_and_no_other_advice(export, why):
    sections = export(EXAMPLE)

    verdicts = [*sections["why"]["jobs"], *(item["why"] for item in sections["why"]["failing"])]
    timelines = {job["job"]: job["timeline"] for job in verdicts}
    remedies = {item["link"].get("cause"): item["remedy"] for item in sections["attention"]}
    for row in sections["waiting"]:
        (job,) = json.loads(why(EXAMPLE, row["job"], "-o", "json"))["jobs"]
        assert (row["answer"], row["advice"]) == (job["answer"], job["advice"])
        assert timelines[row["job"]] == job["timeline"] != []
        assert not row["needsCheck"]
    assert remedies["Never starts"] == "Request nvidia.com/gpu: 1 instead of 2."
    # With more quota, this job would wait for nodes.
    assert remedies["Waits for quota"] == ""


def test_job_of_a_long_list_gets_the_checked_advice_on_request(export, why, long_list):
    builder = ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())
    decoded = builder.with_groups(in_listed_order(decode(read((str(long_list),), None))))
    row = next(item for item in export(long_list)["waiting"] if item["cause"] != "Failing")

    (checked,) = json.loads(encode(builder.explain_job(decoded, row["job"])))["jobs"]

    assert [checked] == json.loads(why(long_list, row["job"], "-o", "json"))["jobs"]
    assert row["needsCheck"]
    assert checked["advice"] != row["advice"]
    assert builder.explain_job(decoded, "Pod/default/train-3").jobs[0].job == "Pod/default/train-3"


def test_an_export_names_its_file_or_goes_to_standard_output(
    long_list, tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)

    assert run(["ui", str(long_list), "--export", "report.html"]) == 0
    assert capsys.readouterr() == ("", "Wrote report.html. Open it in a browser.\n")

    assert run(["ui", str(long_list), "--export", "-"]) == 0
    assert capsys.readouterr().out.startswith("<!doctype html>")
    assert not (tmp_path / "-").exists()
