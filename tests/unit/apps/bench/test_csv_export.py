"""Runs as CSV files."""

import csv
import io

import msgspec
import pytest

from springtide.apps.bench.csv_export import placement_lines, step_lines
from springtide.apps.bench.worker import run_job
from springtide.wire.trace import read_placements
from tests.support.builders.bench_jobs import job, job_result, run_report


def test_every_arrival_has_a_line_of_its_run() -> None:
    results = [run_job(job("fgd")), run_job(job("bestfit"))]

    rows = list(csv.DictReader(io.StringIO("".join(step_lines(results)))))

    assert len(rows) == sum(result.report.pods for result in results)
    last = rows[results[0].report.pods - 1]
    assert (last["trace"], last["policy"], last["order"]) == ("own", "fgd", "1")
    assert int(last["seq"]) == results[0].report.pods - 1
    assert int(last["used_milli"]) == round(130 * results[0].report.gpu_pct)
    assert float(last["frag_milli"]) == round(results[0].report.frag_milli, 3)


@pytest.mark.exhaustive
def test_names_with_commas_stay_one_cell() -> None:
    result = msgspec.structs.replace(
        run_job(job()), report=run_report("fgd", trace='pods, "mine".csv')
    )

    rows = list(csv.DictReader(io.StringIO("".join(step_lines([result])))))

    assert {row["trace"] for row in rows} == {'pods, "mine".csv'}


def test_a_run_without_steps_has_no_lines() -> None:
    result = msgspec.structs.replace(job_result(run_report("fgd")), steps=None)

    assert len(list(step_lines([result]))) == 1


def test_placements_read_back_as_recorded_ones() -> None:
    cells = {"fgd": ("a:0-1", "-"), "gpu-packing": ("b", "a:3")}

    text = "".join(placement_lines(cells))

    assert text.splitlines()[0] == "seq,fgd,gpu_packing"
    assert len(read_placements(text.encode(), source="x")["gpu_packing"]) == 2
