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
from tests.support.builders.replica_manifests import DEFAULT_OPTIONS, settings
from tests.support.fakes.kubernetes.hpa import Autoscaler, reconcile
from tests.support.fakes.kubernetes.hpa_behavior import Behavior, Bounds, HpaHistory, Rules
from tests.support.fakes.kubernetes.hpa_behavior import Policy as Rule
from tests.support.fakes.kubernetes.hpa_calculator import EXACT, Metric, Scale
from tests.support.fakes.kubernetes.hpa_cases import items_of
from tests.support.fakes.kubernetes.hpa_manifest import autoscaler_of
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
NO_FALLBACK: Final = PolicyFallback()
UNAVAILABLE: Final = UnknownValue(
    UnknownReason.TRANSPORT, "The Prometheus request failed: refused."
)


def policy(name: str, fallback: PolicyFallback = NO_FALLBACK) -> MetricPolicy:
    """Return a metric of which one replica carries 1."""
    return MetricPolicy(name=name, up_per_replica=1, down_per_replica=1, fallback=fallback)


def values_for(replicas: int | None) -> PolicyValues:
    """Return metric values that recommend this many replicas, or unknown ones for None."""
    verdict = UNAVAILABLE if replicas is None else Decimal(replicas)
    return PolicyValues(up=verdict, down=verdict)


class OneMetricMissing(FakeLoad):
    """A Prometheus that has one metric and not the other one."""

    async def answer(self, text: str) -> QueryResult:
        """Return the load, or nothing."""
        return QuerySucceeded(series=()) if "external" in text else await super().answer(text)


def evaluations(
    policies: tuple[MetricPolicy, ...],
    current: int,
    recommended: dict[str, int | None],
    *,
    bounds: tuple[int, int] = (1, 20),
    count: int = 1,
) -> list[Evaluated]:
    """Return successive evaluations, each starting from the previous count."""
    limits = ReplicaLimits(replicas_min=bounds[0], replicas_max=bounds[1])
    config, state = (
        DecisionConfig(policies=policies, rounds=RoundConfig(limits=limits)),
        DecisionState(),
    )
    results: list[Evaluated] = []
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
        status_seen = StatusSeen(status=status, revision=index + 1, now_ms=at_ms, cause="watch")
        state, _ = step(config, state, status_seen)
        due = EvaluationDue(
            values={name: values_for(replicas) for name, replicas in recommended.items()},
            observed=current,
            now_ms=at_ms,
            monotonic_ms=at_ms,
            cause="interval",
        )
        state, commands = step(config, state, due)
        results += [command for command in commands if isinstance(command, Evaluated)]
        current = results[-1].replicas
    return results


def generated_hpa(*, replicas_max: int = 50, **spec: Any) -> dict[str, Any]:
    """Return the generated HPA's spec, with scale-down allowed and these fields replaced."""
    config = settings(replicas={"min": 1, "max": replicas_max})
    options = replace(DEFAULT_OPTIONS, scale_down=ScaleDownBehavior(is_allowed=True))
    (hpa,) = [
        manifest
        for manifest in compose(config, resolve_options(options, config, None))
        if manifest["kind"] == "HorizontalPodAutoscaler"
    ]
    return {**hpa["spec"], **spec}


def simulate(
    autoscaler: Autoscaler, current: int, expected: int, *, seconds: int = 600
) -> list[int]:
    """Return the replica counts of a workload that applies each HPA decision at once."""
    history, counts = HpaHistory(), [current]
    readings = [items_of(expected)] * len(autoscaler.metrics)
    for now_s in range(0, seconds, 15):
        scale = Scale(desired=counts[-1], current=counts[-1], ready=counts[-1])
        history, outcome = reconcile(
            autoscaler, history, scale=scale, metric_values=readings, now_s=float(now_s)
        )
        if outcome.replicas != counts[-1]:
            counts.append(outcome.replicas)
    return counts


@pytest.mark.parametrize(("cpu", "replicas"), [(1, 3), (5, 5)])
def test_decision_without_a_metric_names_the_missing_one(cpu: int, replicas: int) -> None:
    (result,) = evaluations((policy("cpu"), policy("external")), 3, {"cpu": cpu, "external": None})

    assert result.replicas == replicas
    assert "external is unknown (transport): The Prometheus request failed" in result.why


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_empty_query_result_changes_nothing_until_samples_return() -> None:
    async with fleet(6, replace(SETTINGS, schedule=QUICK), load=580) as group:
        await seconds_until(lambda: status_of(group) is not None)
        group.load.result_override, group.load.total = QuerySucceeded(series=()), 100
        await asyncio.sleep(600)
        expected = {member.controller.snapshot().expected for member in group.members.values()}
        (policy_status,) = group.members["chat-0"].controller.snapshot().policies
        group.load.result_override = None
        await until(group, 2)

        assert expected == {6}
        assert (policy_status.up_unknown, policy_status.down_unknown) == ("no_data", "no_data")


def test_absolute_count_is_not_multiplied_by_current_replicas() -> None:
    spec = generated_hpa()
    targets = [metric["external"]["target"] for metric in spec["metrics"]]
    multiplied = [
        {"external": {"metric": {"name": "E"}, "target": {"type": "Value", "value": "1"}}}
    ]

    assert targets == [{"type": "AverageValue", "averageValue": "1"}] * 2
    assert simulate(autoscaler_of(spec), 3, 6, seconds=15) == [3, 6]
    assert simulate(autoscaler_of(generated_hpa(metrics=multiplied)), 3, 6, seconds=15) == [3, 18]


def test_no_shipped_file_uses_a_value_target() -> None:
    files = [
        path
        for directory in ("deploy", "docs", "examples")
        for path in (ROOT / directory).rglob("*")
        if path.suffix in {".md", ".yaml"}
    ]

    assert len(files) > 20
    assert not [path for path in files if "type: Value" in path.read_text(encoding="utf-8")]


@pytest.mark.parametrize(("current", "expected"), [(22, 24), (24, 22), (88, 90)])
def test_changes_within_the_default_tolerance_are_applied(current: int, expected: int) -> None:
    exact = autoscaler_of(generated_hpa(replicas_max=100))
    loose = autoscaler_of(generated_hpa(replicas_max=100, behavior={}))

    assert simulate(exact, current, expected)[-1] == expected
    assert simulate(loose, current, expected) == [current]


def test_zero_tolerance_is_documented() -> None:
    manifest = (ROOT / "docs/reference/replicas-manifest.md").read_text(encoding="utf-8")

    assert '`tolerance: "0"` is set in both directions.' in manifest
    assert "--tolerance-fallback cluster-flag" in manifest
    assert "never scales from 10 to 11" in manifest


@pytest.mark.parametrize(("age_s", "replicas"), [(500, 17), (610, 16)])
def test_hpa_does_not_scale_up_on_old_recommendations(age_s: int, replicas: int) -> None:
    rules = (Rule(kind="Pods", value=50),)
    autoscaler = Autoscaler(
        metrics=(Metric(name="E"),),
        bounds=Bounds(minimum=1, maximum=50),
        behavior=Behavior(
            up=Rules(window_s=300.0, policies=rules),
            down=Rules(window_s=600.0, policies=rules),
        ),
        tolerance=EXACT,
    )
    history = HpaHistory(recommendations=((1000.0 - age_s, 21), (800.0, 16)))

    _, outcome = reconcile(
        autoscaler,
        history,
        scale=Scale(desired=17, current=17),
        metric_values=(items_of(14),),
        now_s=1000.0,
    )

    assert outcome.replicas == replicas


@pytest.mark.parametrize(("failures", "cpu", "replicas"), [(1, 7, 8), (3, 9, 9), (3, 3, 5)])
def test_a_fallback_is_a_floor_that_starts_after_repeated_failure(
    failures: int, cpu: int, replicas: int
) -> None:
    policies = (policy("cpu"), policy("external", PolicyFallback(replicas=5, failures=3)))

    *_, result = evaluations(policies, 8, {"cpu": cpu, "external": None}, count=failures)

    assert result.replicas == replicas
    assert ("using its fallback of 5 replicas" in result.why) == (failures == 3)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_members_scale_down_to_the_fallback_while_one_metric_is_missing() -> None:
    external = replace(ROOMS, name="external", fallback=PolicyFallback(replicas=5, failures=3))
    group = MemberFleet(with_policies(ROOMS, external, settings=replace(SETTINGS, schedule=QUICK)))
    group.load = OneMetricMissing(780)
    for index in range(1, 9):
        await group.add(index)
    await seconds_until(lambda: status_of(group) is not None)
    group.load.total = 240
    await until(group, 5)
    await asyncio.sleep(10 * 20)
    status = status_of(group)
    await group.close()

    assert status is not None
    assert status.expect == 5
    assert "external failed" in status.reason


@pytest.mark.parametrize(("t2", "current"), [(None, 3), (None, 12), (4, 3), (4, 12), (4, 20)])
def test_two_failed_sources_give_the_fallback_once(t2: int | None, current: int) -> None:
    twelve = PolicyFallback(replicas=12, failures=1)
    policies = (policy("t1", twelve), policy("t2", twelve))

    results = evaluations(policies, current, {"t1": None, "t2": t2}, bounds=(3, 30), count=10)

    assert [result.replicas for result in results] == [12] * 10
