"""Checks against published results."""

import pytest

from springtide.apps.bench import checks
from springtide.apps.bench.checks import RunConditions
from springtide.apps.bench.published import GPUS, MEANS, POLICIES, published_mean
from springtide.apps.bench.run import aggregate_runs
from tests.support.builders.bench_jobs import job_result, run_report

CONDITIONS = RunConditions(seeds=range(42, 52), tune=1.3, gpus=GPUS)


def test_a_mean_within_its_tolerance_passes() -> None:
    results = list(
        checks.check_means(
            aggregate_runs([run_report("fgd", at_100=95.0, at_130=95.5)]), conditions=CONDITIONS
        )
    )

    assert [(check.name, check.state) for check in results] == [
        ("mean allocation of fgd on default", "passed")
    ]
    assert results[0].text == (
        "95.00 at 100% of arrivals, published 95.23 ± 0.25; "
        "95.50 at 130% of arrivals, published 95.39 ± 0.25"
    )


@pytest.mark.parametrize(
    ("at_100", "at_130"), [(94.9, 95.4), (95.2, 95.7), (None, 95.4), (95.2, None)]
)
def test_one_mean_out_of_tolerance_or_missing_fails(
    at_100: float | None, at_130: float | None
) -> None:
    results = list(
        checks.check_means(
            aggregate_runs([run_report("fgd", at_100=at_100, at_130=at_130)]), conditions=CONDITIONS
        )
    )

    assert [check.state for check in results] == ["failed"]


def test_tolerance_differs_by_policy() -> None:
    runs = [run_report("gpu-packing", at_100=92.3, at_130=92.5), run_report("bestfit", at_100=93.4)]

    results = list(checks.check_means(aggregate_runs(runs), conditions=CONDITIONS))

    assert [check.state for check in results] == ["passed", "failed"]


def test_unpublished_policies_and_traces_are_not_checked() -> None:
    runs = [run_report("first-fit", at_100=1.0), run_report("fgd", trace="mine", at_100=1.0)]

    assert list(checks.check_means(aggregate_runs(runs), conditions=CONDITIONS)) == []


@pytest.mark.parametrize(
    ("conditions", "reason"),
    [
        (RunConditions(seeds=range(42, 44), tune=1.3, gpus=GPUS), "published results use 10 seeds"),
        (
            RunConditions(seeds=range(42, 52), tune=1.0, gpus=GPUS),
            "published results use --tune 1.3",
        ),
        (RunConditions(seeds=range(42, 52), tune=1.3, gpus=12), "these nodes have 12"),
    ],
)
def test_means_under_other_conditions_are_skipped_with_a_reason(
    conditions: RunConditions, reason: str
) -> None:
    results = list(
        checks.check_means(aggregate_runs([run_report("fgd", at_100=1.0)]), conditions=conditions)
    )

    assert [check.state for check in results] == ["skipped"]
    assert reason in results[0].text


def test_a_violation_fails_the_invariants_of_its_trace() -> None:
    runs = [
        job_result(run_report("fgd")),
        job_result(run_report("bestfit"), violation="arrival 7: too much"),
        job_result(run_report("fgd", trace="other")),
    ]

    results = list(checks.check_invariants(runs))

    assert [(check.name, check.state) for check in results] == [
        ("invariants on default", "failed"),
        ("invariants on other", "passed"),
    ]
    assert results[0].text == "1 of 2 runs violate an invariant; first bestfit: arrival 7: too much"


@pytest.mark.parametrize(("prod_pct", "state"), [(94.5, "passed"), (94.49, "failed")])
def test_prod_must_allocate_as_much_as_first_fit(prod_pct: float, state: str) -> None:
    runs = [run_report("prod", at_130=prod_pct), run_report("first-fit", at_130=94.5)]

    results = list(checks.check_baseline(aggregate_runs(runs)))

    assert [check.state for check in results] == [state]


def test_baseline_check_is_skipped_without_a_prod_run() -> None:
    results = list(checks.check_baseline(aggregate_runs([run_report("first-fit", at_130=94.5)])))

    assert [(check.state, check.text) for check in results] == [
        ("skipped", "requires both policies: --policy prod,first-fit")
    ]


def test_every_published_row_is_complete() -> None:
    rows = [table for tables in MEANS.values() for table in tables.values()]

    assert len(rows) == 2 * 17
    assert {len(row) for row in rows} == {len(POLICIES)}
    assert all(70 < value < 98 for row in rows for value in row)


def test_more_arrivals_never_allocate_less() -> None:
    for trace, row in MEANS[100].items():
        assert all(low < high for low, high in zip(row, MEANS[130][trace], strict=True))


def test_a_published_mean_is_found_by_its_names() -> None:
    mean = published_mean("multigpu50", "fgd", 130)

    assert mean is not None
    assert (mean.mean_pct, mean.tolerance_pct) == (97.18, 0.25)
    assert published_mean("multigpu50", "fgd", 90) is None
    assert published_mean("multigpu51", "fgd", 130) is None
    assert published_mean("multigpu50", "hami-spread", 130) is None
