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
from tests.support.fakes.kubernetes.hpa_calculator import EXACT, Scale, combined, proposal
from tests.support.fakes.kubernetes.hpa_calculator import Metric as HpaMetric
from tests.support.fakes.kubernetes.hpa_cases import one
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


def held(
    folder: Path,
    work: Callable[[Adapter, FakePrometheus, FakeAuthApi], Awaitable[None]],
    *,
    served: tuple[ServedMetric, ...] = SERVED,
) -> None:
    """Run an adapter over an API server and a Prometheus for as long as the work takes."""
    authority = FakeAuthApi()

    async def whole(api: FakePrometheus) -> None:
        async with running_adapter(folder, authority, api, served=served) as adapter:
            await work(adapter, api, authority)

    with prometheus() as api:
        run(whole(api))


async def items(adapter: Adapter, namespace: str, query: str) -> list[dict[str, Any]]:
    """Return the items of a question about the queues."""
    answer = await adapter.ask(value_path("queue_depth", namespace, query))
    assert answer.status == 200
    found: list[dict[str, Any]] = json.loads(answer.body)["items"]
    return found


def test_fc_068_nothing_is_never_published_as_a_zero(tmp_path: Path) -> None:
    async def work(adapter: Adapter, api: FakePrometheus, _authority: FakeAuthApi) -> None:
        empty = await adapter.ask(value_path(E))
        api.put_member(E, 6, member="chat-0")
        later = await adapter.value(E)

        assert empty.status == 404
        assert "items" not in json.loads(empty.body)
        assert later == "6"

    held(tmp_path, work, served=(ServedMetric(metric=replace(EXPECTED, refresh_s=0.0)),))


@pytest.mark.parametrize(("second", "value"), [(5, "5"), (6, "6")])
def test_fc_072_several_reporters_are_never_summed(tmp_path: Path, second: int, value: str) -> None:
    """Covers R-30 in part."""

    async def work(adapter: Adapter, api: FakePrometheus, _authority: FakeAuthApi) -> None:
        api.put_member(E, 5, member="ctl-0", target="svc", namespace="prod")
        api.put_member(E, second, member="ctl-1", target="svc", namespace="prod")
        api.put_member(E, 9, member="ctl-9", target="other", namespace="prod")

        answer = await adapter.ask(value_path(E, "prod", SVC))

        assert [each["value"] for each in json.loads(answer.body)["items"]] == [value]

    held(tmp_path, work)


def test_fc_073_selector_and_namespace_restrict_the_answer(tmp_path: Path) -> None:
    async def work(adapter: Adapter, api: FakePrometheus, _authority: FakeAuthApi) -> None:
        for namespace, queue, depth in (
            ("team-a", "a", 10),
            ("team-a", "b", 90),
            ("team-b", "a", 500),
        ):
            api.put("queue_depth", depth, age_s=20, namespace=namespace, queue=queue)

        (selected,) = await items(adapter, "team-a", "labelSelector=queue%3Da")
        (all_of_them,) = await items(adapter, "team-a", "")
        nothing = await items(adapter, "team-c", "")

        assert (selected["value"], all_of_them["value"], nothing) == ("10", "100", [])
        for each in (selected, all_of_them):
            age_s = (
                MachineWallClock().unix_s() - datetime.fromisoformat(each["timestamp"]).timestamp()
            )
            assert each["metricName"] == "queue_depth"
            assert 18 < age_s < 50

    held(tmp_path, work, served=(QUEUES,))


@pytest.mark.parametrize(
    ("index", "value", "replicas"), [((1, 2, 0, 4), "4", 4), ((1, 2, 0, 0), "2", 2)]
)
def test_fc_076_shrinking_waits_for_the_highest_index_that_holds_state(
    tmp_path: Path, index: tuple[int, ...], value: str, replicas: int
) -> None:
    """Covers R-31 in part, R-32 in part, R-36 in part."""
    metrics = (HpaMetric(name=E), HpaMetric(name=S))

    async def work(adapter: Adapter, api: FakePrometheus, authority: FakeAuthApi) -> None:
        authority.scale("svc", replicas=4, running=4)
        for ordinal, each in enumerate(index):
            api.put_member(E, 2, member=f"svc-{ordinal}", target="svc")
            api.put_member(S, each, member=f"svc-{ordinal}", target="svc")

        expected = await adapter.value(E, query=SVC)
        floor = await adapter.value(S, query=SVC)
        scale = Scale(wanted=4, there=4)
        found = combined(
            [
                proposal(metric, one(float(text)), scale=scale, tolerance=EXACT)
                for metric, text in zip(metrics, (expected, floor), strict=True)
            ],
            wanted=4,
        )

        assert (expected, floor, found.replicas) == ("2", value, replicas)

    held(tmp_path, work)


TASKS: Final = MetricPolicy(
    name="tasks",
    aggregation=Aggregation(operator=AggregationOperator.SUM),
    functions=(RangeCall(RangeFunction.LAST, 300),),
    up_per_replica=10,
    down_per_replica=10,
)
ASKING: Final = QueryConfig(workload=WorkloadIdentity(name="svc"))


def series(name: str, member: str, values: str) -> dict[str, str]:
    """Return one series, every ten seconds."""
    labels = f'hpa_target_name="svc",service_instance_id="{member}"'
    return {"series": f"{name}{{{labels}}}", "values": values}


@pytest.mark.e2e
def test_fc_074_series_of_deleted_pods_do_not_count(tmp_path: Path) -> None:
    """A pod that ended 40 s ago is within the time that the query looks back, for ten evaluations."""
    promtool = shutil.which("promtool")
    if promtool is None:
        pytest.skip("There is no promtool: install prometheus.")
    samples = [("age", 0), ("n", 1), ("v", 2)]
    asked = [
        {
            "expr": joint_query(TASKS, ASKING),
            "eval_time": f"{240 + 20 * loop}s",
            "exp_samples": [
                {"labels": f'{{hpa_q="{row}"}}', "value": value} for row, value in samples
            ],
        }
        for loop in range(10)
    ]
    given = [
        series("tasks", "svc-0", "2+0x60"),
        series(HEARTBEAT, "svc-0", "0+10x60"),
        series("tasks", "svc-1", "30+0x20 stale"),
        series(HEARTBEAT, "svc-1", "0+10x20 stale"),
    ]
    file = tmp_path / "deleted.json"
    tests = [{"interval": "10s", "input_series": given, "promql_expr_test": asked}]
    file.write_text(json.dumps({"evaluation_interval": "10s", "tests": tests}))

    told = subprocess.run(
        [promtool, "test", "rules", str(file)], capture_output=True, text=True, check=False
    )

    assert "SUCCESS" in told.stdout, told.stdout + told.stderr
    rows = [TimeSeries({"hpa_q": row}, (TimedSample(0, Decimal(value)),)) for row, value in samples]
    verdict = validate_result(
        TASKS, QuerySucceeded(series=tuple(rows)), ValidityContext(now_ms=0, members_expected=1)
    )
    found = evaluate(
        combine(policy_readings((TASKS,), {"tasks": verdict})),
        ReplicaCounts(expect=1, current=1),
        limits=ReplicaLimits(replicas_min=1, replicas_max=9),
        windows=StabilizationWindows(),
        now_ms=0,
    )
    assert found.replicas == 1
