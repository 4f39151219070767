"""The benchmark's replay of traces."""

import json

import pytest

from bench.hit_rate import several_gangs
from bench.tide_runs import main

JOBS = "arrival_s,run_s,gpus\n"


@pytest.fixture
def trace(tmp_path):
    """A job of 33 nodes runs for two hours, and meets the one peak after 20 minutes."""
    (tmp_path / "jobs.csv").write_text(JOBS + "6000,7200,264\n")
    hours = "".join(f"{hour},{100 if hour == 2 else 0}\n" for hour in range(24))
    (tmp_path / "requests.csv").write_text("hour,requests\n" + hours)
    return tmp_path


@pytest.mark.exhaustive
def test_a_replayed_job_is_evicted_at_the_peak_and_runs_once(trace, capsys):
    main([str(trace), "--seeds", "1", "--settings", "hold"])

    line = json.loads(capsys.readouterr().out)
    assert (line["gangs_evicted"], line["returned"], line["net_accelerator_h"]) == (1, 33, 2 * 264)
    # It pulled for ten of its 20 minutes.
    assert line["lost_accelerator_h"] == pytest.approx(264 / 6, abs=1)


@pytest.mark.exhaustive
def test_the_benchmark_leads_with_the_lost_work_of_both_seeds(trace):
    figure = next(several_gangs(str(trace)))

    assert figure.name.endswith("default, lost work")
    assert figure.value == pytest.approx(2 * 264 / 6, abs=2)


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("jobs.csv", None, "cannot read it"),
        ("jobs.csv", JOBS, "it has no rows"),
        ("jobs.csv", JOBS + "0,60\n", "row 1 needs a whole number as gpus"),
        ("jobs.csv", JOBS + "0,60,8\n-1,60,8\n", "row 2 needs a whole number as arrival_s"),
        ("jobs.csv", JOBS + "0,60,513\n", "job 1 needs a run_s above 0, and 1 to 512 gpus"),
        ("requests.csv", "hour,requests\n0,1\n", "it needs one row for each hour"),
    ],
)
def test_a_bad_file_is_named_with_its_problem(trace, capsys, name, text, message):
    (trace / name).unlink()
    if text:
        (trace / name).write_text(text)

    with pytest.raises(SystemExit):
        main([str(trace)])

    assert f"{name}: {message}" in capsys.readouterr().err
