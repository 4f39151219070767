"""How `bench/run.py` judges a figure."""

import pytest

from bench import results, run, size
from bench.budgets import BUDGETS, Budget
from bench.figure import Figure


@pytest.mark.parametrize(
    ("budget", "value", "slowdown", "text"),
    [
        (Budget(at_most=10, calibrated=True), 18, 2, "ok, at most 10 (calibrated: 9.00)"),
        (Budget(at_most=10, calibrated=True), 6, 0.5, "MISSED, at most 10 (calibrated: 12.00)"),
        (Budget(at_least=10, calibrated=True), 6, 2, "ok, at least 10 (calibrated: 12.00)"),
        (Budget(at_least=10, calibrated=True), 18, 0.5, "MISSED, at least 10 (calibrated: 9.00)"),
        (Budget(at_most=10), 18, 2, "MISSED, at most 10"),
        (Budget(at_most=0), 0, 2, "ok, at most 0"),
    ],
)
def test_only_a_calibrated_budget_follows_the_speed_of_the_machine(
    budget: Budget, value: float, slowdown: float, text: str
) -> None:
    assert budget.verdict(value, slowdown) == (text, text.startswith("MISSED"))


@pytest.mark.parametrize("budget", [Budget(), Budget(at_most=2, at_least=1)])
def test_budget_without_exactly_one_bound_is_an_error(budget: Budget) -> None:
    with pytest.raises(ValueError, match="set either at_most or at_least"):
        budget.verdict(1, 1)


def test_every_budget_belongs_to_a_benchmark_and_is_looser_than_its_goal() -> None:
    assert set(BUDGETS) <= set(run.BENCHES)
    for section in BUDGETS.values():
        for budget in section.values():
            assert budget.meets(budget.limit, budget.goal or budget.limit, slowdown=1)


@pytest.fixture
def judge(monkeypatch, tmp_path):
    """Return a function that gives the exit status for some values, and the recorded values."""
    monkeypatch.setitem(BUDGETS, "demo", {"time": Budget(at_most=2, goal=1)})
    monkeypatch.setattr(results, "FOLDER", tmp_path)

    def judge(name="demo", **values):
        figures = (Figure(key, value, "s", "") for key, value in values.items())
        code = run.print_figures(name, figures, records=True)
        recorded = results.read_results().get(name)
        return code, recorded and [figure.value for figure in recorded.figures]

    return judge


@pytest.mark.linux
@pytest.mark.parametrize(("time", "code"), [(1.5, 0), (2.5, 1)])
def test_only_a_missed_limit_fails_and_the_figure_is_recorded_either_way(judge, time, code):
    assert judge(time=time) == (code, [time])


@pytest.mark.parametrize("tiny", ["", "1"])
def test_budget_that_was_not_measured_fails_at_any_size(judge, monkeypatch, capsys, tiny):
    monkeypatch.setenv(size.VARIABLE, tiny)

    assert judge(other=1) == (1, None)
    assert "demo: time: NOT MEASURED" in capsys.readouterr().out


def test_benchmark_without_budgets_fails_if_it_measures_nothing(judge):
    assert judge("without_budgets") == (1, None)


def test_tiny_size_has_no_limits(monkeypatch):
    monkeypatch.setitem(BUDGETS, "demo", {"time": Budget(at_most=2)})
    monkeypatch.setenv(size.VARIABLE, "1")

    assert run.print_figures("demo", iter([Figure("time", 99, "s", "")])) == 0
