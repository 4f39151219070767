"""One benchmark run, from input files to report."""

import pickle

import pytest

from springtide.apps.bench.jobs import ArrivalOrder
from springtide.apps.bench.policies import POLICIES
from springtide.apps.bench.worker import build_workload, read_trace, run_job
from springtide.cli.bench import options
from springtide.engine.trace import UnusableTraceError
from springtide.wire.errors import DocumentError
from springtide.wire.source import InputSource
from tests.support.builders.bench_jobs import job, recording


@pytest.mark.exhaustive
def test_a_run_accounts_for_every_pod() -> None:
    report = run_job(job()).report

    assert report.placed + report.failed == report.pods
    assert sum(report.failed_by_class.values()) == report.failed
    assert report.gpus == 13
    assert report.nodes == 5


@pytest.mark.exhaustive
def test_fragmentation_labels_sum_to_idle_capacity() -> None:
    report = run_job(job()).report

    idle_milli = 13_000 * (1 - report.gpu_pct / 100)
    assert sum(report.frag_labels.values()) == pytest.approx(idle_milli)
    assert report.frag_milli == pytest.approx(idle_milli - report.frag_labels["q3"])
    assert report.frag_pct_of_idle == pytest.approx(100 * report.frag_milli / idle_milli)


@pytest.mark.exhaustive
def test_times_are_those_of_this_run() -> None:
    report = run_job(job()).report

    assert report.pods_per_s == pytest.approx(report.pods / report.schedule_s)
    assert 0 < report.decision_us.p50 <= report.decision_us.p99 <= report.decision_us.max
    assert report.decision_us.max <= 1e6 * report.schedule_s
    assert report.peak_rss_mib > 1


@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.exhaustive
def test_every_policy_keeps_the_invariants(policy: str) -> None:
    assert run_job(job(policy)).violation is None


def test_cli_options_list_every_policy() -> None:
    assert tuple(POLICIES) == options.POLICIES


@pytest.mark.exhaustive
def test_same_seed_gives_the_same_placements() -> None:
    first, second = run_job(job("random")), run_job(job("random", repeat=3))

    assert first.cells == second.cells


@pytest.mark.exhaustive
def test_another_seed_gives_other_placements() -> None:
    first, second = run_job(job()), run_job(job(order=ArrivalOrder(seed=2, tune=1.3)))

    assert first.cells != second.cells


@pytest.mark.exhaustive
def test_jobs_and_results_survive_pickling() -> None:
    spec = job()
    result = run_job(pickle.loads(pickle.dumps(spec)))

    unpickled = pickle.loads(pickle.dumps(result))

    assert unpickled.report == result.report
    assert unpickled.cells == result.cells
    assert unpickled.curve.alloc_pct.tolist() == pytest.approx(
        result.curve.alloc_pct.tolist(), nan_ok=True
    )


@pytest.mark.exhaustive
def test_curve_has_values_only_up_to_the_last_arrival() -> None:
    curve = run_job(job()).curve

    at_50 = curve.alloc_at(50)
    assert at_50 is not None
    assert 45 < at_50 < 55
    assert curve.alloc_at(1000) is None


@pytest.mark.exhaustive
def test_workload_tuned_down_to_nothing_still_has_a_report() -> None:
    report = run_job(job(order=ArrivalOrder(seed=1, tune=1e-9))).report

    assert (report.pods, report.placed, report.pods_per_s) == (report.failed, 0, 0.0)
    assert report.gpu_pct == 0.0


@pytest.mark.exhaustive
def test_a_recorded_order_is_taken_as_it_is() -> None:
    order = ArrivalOrder(
        recording=recording(
            "seq,pod,clone\n0,chat-0,0\n1,chat-0,1\n",
            "rank,sn\n0,serve-3\n1,serve-2\n2,serve-1\n3,train-2\n4,train-1\n",
        )
    )

    result = run_job(job("first-fit", order=order))

    assert result.cells == ("serve-3:0", "serve-3:0")
    assert (result.report.replay, result.report.seed, result.report.tune) == ("own_t13", None, None)


def test_rejects_a_recording_of_other_nodes() -> None:
    order = ArrivalOrder(recording=recording("seq,pod,clone\n0,chat-0,0\n", "rank,sn\n0,other\n"))

    with pytest.raises(UnusableTraceError, match="use the recording's node list"):
        run_job(job(order=order))


def test_parse_error_names_file_and_line() -> None:
    broken = InputSource("mine.csv", b"sn,cpu_milli,memory_mib,gpu,model\na,many,1,1,T4\n")

    with pytest.raises(DocumentError, match=r"mine\.csv, line 2: cpu_milli"):
        build_workload(ArrivalOrder(), *read_trace(broken, job().pods))
