"""PodDisruptionBudgets as model records."""

from typing import Any

from springtide.base.selectors import label_selector
from springtide.model.disruption import DisruptionBudget
from tests.support.builders.decoded import read


def budget(name: str, **fields: Any) -> dict[str, Any]:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": "team"} if name else {},
        **fields,
    }


def test_budget_is_decoded_with_its_allowed_disruptions() -> None:
    full = budget(
        "db",
        spec={"minAvailable": "50%", "selector": {"matchLabels": {"app": "db"}}},
        status={
            "disruptionsAllowed": 2,
            "disruptedPods": {"db-0": "2026-01-01T00:00:00Z"},
            "currentHealthy": 4,
        },
    )

    decoded = read(full)

    assert decoded.budgets == (
        DisruptionBudget(
            namespace="team",
            name="db",
            selector=label_selector({"app": "db"}),
            allowed=2,
            disrupted_pods=frozenset({"db-0"}),
        ),
    )
    assert decoded.counts == {"PodDisruptionBudget": 1}


def test_a_budget_that_no_controller_has_seen_allows_nothing() -> None:
    (parsed,) = read(budget("db", spec={})).budgets

    assert (parsed.selector, parsed.allowed) == (None, 0)


def test_malformed_budget_is_skipped_and_the_rest_are_decoded() -> None:
    malformed = budget("odd", status={"disruptionsAllowed": "many"})

    decoded = read(budget("", spec={}), malformed, budget("db", spec={}), budget("db", spec={}))

    assert [item.name for item in decoded.budgets] == ["db"]
    assert [(problem.object, problem.field) for problem in decoded.problems] == [
        ("PodDisruptionBudget at items[0]", "metadata.name"),
        ("PodDisruptionBudget/team/odd", "status.disruptionsAllowed"),
        ("PodDisruptionBudget/team/db", ""),
    ]
