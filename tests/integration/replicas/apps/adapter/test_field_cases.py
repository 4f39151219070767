"""Reported production problems with sample selection and aggregation in adapters."""

import json
import shutil
import subprocess
from collections.abc import Awaitable, Callable
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, Final

import pytest
from msgspec.structs import replace

from springtide.edge.machine import MachineWallClock
from springtide.replicas.apps.adapter import ServedMetric
from springtide.replicas.engine.evaluation import ReplicaCounts, evaluate
from springtide.replicas.engine.metrics import Aggregator, MetricDefinition
from springtide.replicas.engine.queries import HEARTBEAT, QueryConfig, joint_query
from springtide.replicas.engine.readings import policy_readings
from springtide.replicas.engine.stabilization import StabilizationWindows
from springtide.replicas.engine.suggestions import combine
from springtide.replicas.engine.validity import ValidityContext, validate_result
from springtide.replicas.model.limits import ReplicaLimits
from springtide.replicas.model.policy import (
    Aggregation,
    AggregationOperator,
    MetricPolicy,
    RangeCall,
    RangeFunction,
)
from springtide.replicas.model.query_result import QuerySucceeded, TimedSample, TimeSeries
from springtide.replicas.model.workload import WorkloadIdentity
from tests.support.fakes.kubernetes.hpa_calculator import EXACT, Scale, combine_proposals, proposal
from tests.support.fakes.kubernetes.hpa_calculator import Metric as HpaMetric
from tests.support.fakes.kubernetes.hpa_cases import items_of
from tests.support.fakes.prometheus_api import FakePrometheus, prometheus
from tests.support.harness.adapter import (
    EXPECTED,
    SERVED,
    E,
    FakeAuthApi,
    S,
    running_adapter,
    value_path,
)
from tests.support.harness.adapter import RunningAdapter as Adapter
from tests.support.harness.extender import run

SVC: Final = "labelSelector=hpa_target_name%3Dsvc"
QUEUES: Final = ServedMetric(
    metric=MetricDefinition(
        name="queue_depth",
        series=("queue_depth",),
        aggregator=Aggregator.SUM,
        namespace_label="namespace",
        required=(),
    )
)


def with_adapter(
    folder: Path,
    work: Callable[[Adapter, FakePrometheus, FakeAuthApi], Awaitable[None]],
    *,
    served: tuple[ServedMetric, ...] = SERVED,
) -> None:
    """Run `work` against an adapter with a fake API server and a fake Prometheus."""
    auth_api = FakeAuthApi()

    async def scenario(api: FakePrometheus) -> None:
        async with running_adapter(folder, auth_api, api, served=served) as adapter:
            await work(adapter, api, auth_api)

    with prometheus() as api:
        run(scenario(api))


async def items(adapter: Adapter, namespace: str, query: str) -> list[dict[str, Any]]:
    """Return the items of a query for queue_depth."""
    response = await adapter.get(value_path("queue_depth", namespace, query))
    assert response.status == 200
    values: list[dict[str, Any]] = json.loads(response.body)["items"]
    return values


def test_missing_samples_are_never_published_as_zero(tmp_path: Path) -> None:
    async def work(adapter: Adapter, api: FakePrometheus, _auth_api: FakeAuthApi) -> None:
        empty = await adapter.get(value_path(E))
        api.put_member(E, 6, member="chat-0")
        later = await adapter.value(E)

        assert empty.status == 404
        assert "items" not in json.loads(empty.body)
        assert later == "6"

    with_adapter(tmp_path, work, served=(ServedMetric(metric=replace(EXPECTED, refresh_s=0.0)),))


@pytest.mark.exhaustive
@pytest.mark.parametrize(("second", "value"), [(5, "5"), (6, "6")])
def test_several_reporters_are_never_summed(tmp_path: Path, second: int, value: str) -> None:
    async def work(adapter: Adapter, api: FakePrometheus, _auth_api: FakeAuthApi) -> None:
        api.put_member(E, 5, member="ctl-0", target="svc", namespace="prod")
        api.put_member(E, second, member="ctl-1", target="svc", namespace="prod")
        api.put_member(E, 9, member="ctl-9", target="other", namespace="prod")

        response = await adapter.get(value_path(E, "prod", SVC))

        assert [item["value"] for item in json.loads(response.body)["items"]] == [value]

    with_adapter(tmp_path, work)


@pytest.mark.exhaustive
def test_selector_and_namespace_restrict_the_result(tmp_path: Path) -> None:
    async def work(adapter: Adapter, api: FakePrometheus, _auth_api: FakeAuthApi) -> None:
        for namespace, queue, depth in (
            ("team-a", "a", 10),
            ("team-a", "b", 90),
            ("team-b", "a", 500),
        ):
            api.put("queue_depth", depth, age_s=20, namespace=namespace, queue=queue)

        (selected,) = await items(adapter, "team-a", "labelSelector=queue%3Da")
        (total,) = await items(adapter, "team-a", "")
        nothing = await items(adapter, "team-c", "")

        assert (selected["value"], total["value"], nothing) == ("10", "100", [])
        for item in (selected, total):
            age_s = (
                MachineWallClock().unix_s() - datetime.fromisoformat(item["timestamp"]).timestamp()
            )
            assert item["metricName"] == "queue_depth"
            assert 18 < age_s < 50

    with_adapter(tmp_path, work, served=(QUEUES,))


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("index", "expected_floor", "replicas"), [((1, 2, 0, 4), "4", 4), ((1, 2, 0, 0), "2", 2)]
)
def test_scale_down_waits_for_the_highest_index_that_holds_state(
    tmp_path: Path, index: tuple[int, ...], expected_floor: str, replicas: int
) -> None:
    metrics = (HpaMetric(name=E), HpaMetric(name=S))

    async def work(adapter: Adapter, api: FakePrometheus, auth_api: FakeAuthApi) -> None:
        auth_api.scale("svc", replicas=4, running=4)
        for ordinal, reported in enumerate(index):
            api.put_member(E, 2, member=f"svc-{ordinal}", target="svc")
            api.put_member(S, reported, member=f"svc-{ordinal}", target="svc")

        expected = await adapter.value(E, query=SVC)
        floor = await adapter.value(S, query=SVC)
        scale = Scale(desired=4, current=4)
        decision = combine_proposals(
            [
                proposal(metric, items_of(float(text)), scale=scale, tolerance=EXACT)
                for metric, text in zip(metrics, (expected, floor), strict=True)
            ],
            current=4,
        )

        assert (expected, floor, decision.replicas) == ("2", expected_floor, replicas)

    with_adapter(tmp_path, work)


TASKS: Final = MetricPolicy(
    name="tasks",
    aggregation=Aggregation(operator=AggregationOperator.SUM),
    functions=(RangeCall(RangeFunction.LAST, 300),),
    up_per_replica=10,
    down_per_replica=10,
)
QUERY_CONFIG: Final = QueryConfig(workload=WorkloadIdentity(name="svc"))


def series(name: str, member: str, values: str) -> dict[str, str]:
    """Return one series, every ten seconds."""
    labels = f'hpa_target_name="svc",service_instance_id="{member}"'
    return {"series": f"{name}{{{labels}}}", "values": values}


@pytest.mark.e2e
def test_series_of_deleted_pods_do_not_count(tmp_path: Path) -> None:
    """A pod that ended 40 s ago stays in the query's lookback window for ten evaluations."""
    promtool = shutil.which("promtool")
    if promtool is None:
        pytest.skip("There is no promtool: install prometheus.")
    samples = [("age", 0), ("n", 1), ("v", 2)]
    queries = [
        {
            "expr": joint_query(TASKS, QUERY_CONFIG),
            "eval_time": f"{240 + 20 * loop}s",
            "exp_samples": [
                {"labels": f'{{hpa_q="{row}"}}', "value": value} for row, value in samples
            ],
        }
        for loop in range(10)
    ]
    input_series = [
        series("tasks", "svc-0", "2+0x60"),
        series(HEARTBEAT, "svc-0", "0+10x60"),
        series("tasks", "svc-1", "30+0x20 stale"),
        series(HEARTBEAT, "svc-1", "0+10x20 stale"),
    ]
    file = tmp_path / "deleted.json"
    tests = [{"interval": "10s", "input_series": input_series, "promql_expr_test": queries}]
    file.write_text(json.dumps({"evaluation_interval": "10s", "tests": tests}))

    result = subprocess.run(
        [promtool, "test", "rules", str(file)], capture_output=True, text=True, check=False
    )

    assert "SUCCESS" in result.stdout, result.stdout + result.stderr
    rows = [TimeSeries({"hpa_q": row}, (TimedSample(0, Decimal(value)),)) for row, value in samples]
    verdict = validate_result(
        TASKS, QuerySucceeded(series=tuple(rows)), ValidityContext(now_ms=0, members_expected=1)
    )
    decision = evaluate(
        combine(policy_readings((TASKS,), {"tasks": verdict})),
        ReplicaCounts(expect=1, current=1),
        limits=ReplicaLimits(replicas_min=1, replicas_max=9),
        windows=StabilizationWindows(),
        now_ms=0,
    )
    assert decision.replicas == 1
