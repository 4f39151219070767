"""Reported production problems with replica counts and HPAs."""

import asyncio
from decimal import Decimal
from pathlib import Path
from typing import Any, Final

import pytest
from msgspec.structs import replace

from springtide.replicas.apps.manifests import ScaleDownBehavior, compose, resolve_options
from springtide.replicas.engine.decision import (
    DecisionConfig,
    DecisionState,
    Evaluated,
    EvaluationDue,
    step,
)
from springtide.replicas.engine.round_messages import StatusSeen
from springtide.replicas.engine.rounds import RoundConfig
from springtide.replicas.engine.validity import PolicyValues, UnknownReason, UnknownValue
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.policy import MetricPolicy, PolicyFallback
from springtide.replicas.model.query_result import QueryResult, QuerySucceeded
from springtide.replicas.model.status import ScalingStatus
from tests.support.builders.replica_manifests import CHOSEN, settings
from tests.support.fakes.kubernetes.hpa import Autoscaler, reconcile
from tests.support.fakes.kubernetes.hpa_behavior import Behavior, Bounds, HpaHistory, Rules
from tests.support.fakes.kubernetes.hpa_behavior import Policy as Rule
from tests.support.fakes.kubernetes.hpa_calculator import EXACT, Metric, Scale
from tests.support.fakes.kubernetes.hpa_cases import one
from tests.support.fakes.kubernetes.hpa_manifest import autoscaler_of
from tests.support.fakes.virtual_time import run
from tests.support.harness.members import (
    ROOMS,
    SETTINGS,
    FakeLoad,
    MemberFleet,
    fleet,
    seconds_until,
    status_of,
    until,
    with_policies,
)

ROOT: Final = Path(__file__).resolve().parents[3]
QUICK: Final = RoundSchedule(start_delay_ms=2_000, period_ms=2_000, scaling_delay_ms=2_000)
NONE: Final = PolicyFallback()
AWAY: Final = UnknownValue(UnknownReason.TRANSPORT, "The Prometheus request failed: refused.")


def policy(name: str, fallback: PolicyFallback = NONE) -> MetricPolicy:
    """Return a metric of which one replica carries 1."""
    return MetricPolicy(name=name, up_per_replica=1, down_per_replica=1, fallback=fallback)


def judged(wish: int | None) -> PolicyValues:
    """Return metric values that recommend `wish` replicas, or unknown ones for None."""
    verdict = AWAY if wish is None else Decimal(wish)
    return PolicyValues(up=verdict, down=verdict)


class OneAway(FakeLoad):
    """A Prometheus that has one metric and not the other one."""

    async def answer(self, text: str) -> QueryResult:
        """Return the load, or nothing."""
        return QuerySucceeded(series=()) if "external" in text else await super().answer(text)


def loops(
    policies: tuple[MetricPolicy, ...],
    current: int,
    wishes: dict[str, int | None],
    *,
    bounds: tuple[int, int] = (1, 20),
    count: int = 1,
) -> list[Evaluated]:
    """Return successive evaluations, each starting from the previous count."""
    limits = ReplicaLimits(replicas_min=bounds[0], replicas_max=bounds[1])
    book, state = (
        DecisionConfig(policies=policies, course=RoundConfig(limits=limits)),
        DecisionState(),
    )
    found: list[Evaluated] = []
    for index in range(count):
        at_ms = index * 20_000
        status = ScalingStatus(
            current=current,
            expect=current,
            start_ms=0,
            end_ms=0,
            scaling_ms=0,
            generation=index + 1,
        )
        seen = StatusSeen(status=status, revision=index + 1, now_ms=at_ms, cause="watch")
        state, _ = step(book, state, seen)
        due = EvaluationDue(
            judged={name: judged(wish) for name, wish in wishes.items()},
            observed=current,
            now_ms=at_ms,
            steady_ms=at_ms,
            cause="interval",
        )
        state, commands = step(book, state, due)
        found += [each for each in commands if isinstance(each, Evaluated)]
        current = found[-1].replicas
    return found


def shipped(*, most: int = 50, **spec: Any) -> dict[str, Any]:
    """Return what the generated autoscaler is to do once it may shrink, with these parts changed."""
    known = settings(replicas={"min": 1, "max": most})
    choices = replace(CHOSEN, scale_down=ScaleDownBehavior(is_allowed=True))
    (found,) = [
        each
        for each in compose(known, resolve_options(choices, known, None))
        if each["kind"] == "HorizontalPodAutoscaler"
    ]
    return {**found["spec"], **spec}


def follow(autoscaler: Autoscaler, current: int, expected: int, *, seconds: int = 600) -> list[int]:
    """Return the numbers that a workload goes through that follows at once."""
    memory, numbers = HpaHistory(), [current]
    answers = [one(expected)] * len(autoscaler.metrics)
    for now_s in range(0, seconds, 15):
        scale = Scale(wanted=numbers[-1], there=numbers[-1], ready=numbers[-1])
        memory, outcome = reconcile(
            autoscaler, memory, scale=scale, answers=answers, now_s=float(now_s)
        )
        if outcome.replicas != numbers[-1]:
            numbers.append(outcome.replicas)
    return numbers


@pytest.mark.parametrize(("cpu", "replicas"), [(1, 3), (5, 5)])
def test_fc_067_what_is_decided_without_a_metric_says_which_one_is_missing(
    cpu: int, replicas: int
) -> None:
    """Covers R-12 in part."""
    (found,) = loops((policy("cpu"), policy("external")), 3, {"cpu": cpu, "external": None})

    assert found.replicas == replicas
    assert "external is unknown (transport): The Prometheus request failed" in found.why


def test_fc_068_an_empty_answer_changes_nothing_until_samples_are_back() -> None:
    """Covers R-12 in part."""

    async def work() -> None:
        async with fleet(6, replace(SETTINGS, schedule=QUICK), load=580) as found:
            await seconds_until(lambda: status_of(found) is not None)
            found.load.answer_with, found.load.total = QuerySucceeded(series=()), 100
            await asyncio.sleep(600)
            held = {each.controller.snapshot().expected for each in found.members.values()}
            (shown,) = found.members["chat-0"].controller.snapshot().policies
            found.load.answer_with = None
            await until(found, 2)

            assert held == {6}
            assert (shown.up_unknown, shown.down_unknown) == ("no_data", "no_data")

    run(work())


def test_fc_069_an_absolute_number_is_not_multiplied_by_what_is_there() -> None:
    """Covers R-40 in part."""
    spec = shipped()
    targets = [each["external"]["target"] for each in spec["metrics"]]
    multiplied = [
        {"external": {"metric": {"name": "E"}, "target": {"type": "Value", "value": "1"}}}
    ]

    assert targets == [{"type": "AverageValue", "averageValue": "1"}] * 2
    assert follow(autoscaler_of(spec), 3, 6, seconds=15) == [3, 6]
    assert follow(autoscaler_of(shipped(metrics=multiplied)), 3, 6, seconds=15) == [3, 18]


def test_fc_069_nothing_that_is_shipped_has_the_form_that_multiplies() -> None:
    pages = [
        path
        for folder in ("deploy", "docs", "examples")
        for path in (ROOT / folder).rglob("*")
        if path.suffix in {".md", ".yaml"}
    ]

    assert len(pages) > 20
    assert not [path for path in pages if "type: Value" in path.read_text(encoding="utf-8")]


@pytest.mark.parametrize(("current", "expected"), [(22, 24), (24, 22), (88, 90)])
def test_fc_070_the_last_tenth_is_reached_exactly(current: int, expected: int) -> None:
    exact = autoscaler_of(shipped(most=100))
    loose = autoscaler_of(shipped(most=100, behavior={}))

    assert follow(exact, current, expected)[-1] == expected
    assert follow(loose, current, expected) == [current]


def test_fc_070_how_numbers_are_made_exact_is_documented() -> None:
    manifest = (ROOT / "docs/reference/replicas-manifest.md").read_text(encoding="utf-8")

    assert '`tolerance: "0"` is set in both directions.' in manifest
    assert "--tolerance-fallback cluster-flag" in manifest
    assert "never scales from 10 to 11" in manifest


@pytest.mark.parametrize(("age_s", "replicas"), [(500, 17), (610, 16)])
def test_fc_071_the_autoscaler_does_not_grow_by_old_demand_either(
    age_s: int, replicas: int
) -> None:
    anything = (Rule(kind="Pods", value=50),)
    autoscaler = Autoscaler(
        metrics=(Metric(name="E"),),
        bounds=Bounds(least=1, most=50),
        behavior=Behavior(
            up=Rules(window_s=300.0, policies=anything),
            down=Rules(window_s=600.0, policies=anything),
        ),
        tolerance=EXACT,
    )
    memory = HpaHistory(proposed=((1000.0 - age_s, 21), (800.0, 16)))

    _, outcome = reconcile(
        autoscaler, memory, scale=Scale(wanted=17, there=17), answers=(one(14),), now_s=1000.0
    )

    assert outcome.replicas == replicas


@pytest.mark.parametrize(("failures", "cpu", "replicas"), [(1, 7, 8), (3, 9, 9), (3, 3, 5)])
def test_fc_075_a_fallback_is_a_floor_that_starts_after_repeated_failure(
    failures: int, cpu: int, replicas: int
) -> None:
    policies = (policy("cpu"), policy("external", PolicyFallback(replicas=5, failures=3)))

    *_, found = loops(policies, 8, {"cpu": cpu, "external": None}, count=failures)

    assert found.replicas == replicas
    assert ("using its fallback of 5 replicas" in found.why) == (failures == 3)


def test_fc_075_members_shrink_to_the_fallback_while_one_metric_stays_away() -> None:
    async def work() -> None:
        external = replace(ROOMS, name="external", fallback=PolicyFallback(replicas=5, failures=3))
        found = MemberFleet(
            with_policies(ROOMS, external, settings=replace(SETTINGS, schedule=QUICK))
        )
        found.load = OneAway(780)
        for index in range(1, 9):
            await found.add(index)
        await seconds_until(lambda: status_of(found) is not None)
        found.load.total = 240
        await until(found, 5)
        await asyncio.sleep(10 * 20)
        status = status_of(found)
        await found.close()

        assert status is not None
        assert status.expect == 5
        assert "external failed" in status.reason

    run(work())


@pytest.mark.parametrize(("t2", "current"), [(None, 3), (None, 12), (4, 3), (4, 12), (4, 20)])
def test_fc_077_two_failed_sources_give_the_fallback_once(t2: int | None, current: int) -> None:
    twelve = PolicyFallback(replicas=12, failures=1)
    policies = (policy("t1", twelve), policy("t2", twelve))

    found = loops(policies, current, {"t1": None, "t2": t2}, bounds=(3, 30), count=10)

    assert [each.replicas for each in found] == [12] * 10
