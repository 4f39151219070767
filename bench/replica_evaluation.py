"""CPU time for a leader to evaluate 100 policies, and for a member to take a snapshot.

An evaluation decodes Prometheus responses, then validates, combines, limits, stabilizes and
commits, without I/O. Members take several snapshots per second.
"""

import asyncio
from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from bench.figure import Figure, cpu_s
from springtide.replicas.engine.config import initial_windows, round_config
from springtide.replicas.engine.decision import DecisionConfig, DecisionState, EvaluationDue, step
from springtide.replicas.engine.round_messages import StatusSeen
from springtide.replicas.engine.validity import ValidityContext, validate_result
from springtide.replicas.model.policy import Aggregation, AggregationOperator, MetricPolicy
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.wire.prometheus import read_query_result
from tests.support.fakes.virtual_time import run
from tests.support.harness.members import EPOCH_S, SETTINGS, fleet

POLICIES: Final = 100
MEMBERS: Final = 15
EVALUATIONS: Final = 100
SNAPSHOTS: Final = 200
NOW_MS: Final = int(EPOCH_S * 1000)
INTERVAL_MS: Final = 20_000
METRIC_POLICIES: Final = tuple(
    MetricPolicy(
        name=f"load_{number}",
        aggregation=Aggregation(operator=AggregationOperator.SUM),
        up_per_replica=100,
        down_per_replica=80,
    )
    for number in range(POLICIES)
)


def measure() -> Iterator[Figure]:
    seconds = cpu_s(_evaluations, repeat=3) / EVALUATIONS
    note = f"{POLICIES} policies, from response bytes to decision"
    yield Figure("evaluation", 1000 * seconds, "ms", note)
    yield Figure(
        "snapshot", 1e6 * run(_snapshots()), "µs", f"{MEMBERS} members, {POLICIES} policies"
    )


def _evaluations() -> None:
    settings = replace(SETTINGS, custom=METRIC_POLICIES)
    config = DecisionConfig(policies=METRIC_POLICIES, rounds=round_config(settings))
    windows = initial_windows(settings, now_ms=0, expect=MEMBERS)
    state, _ = step(config, DecisionState(windows=windows), _status_event())
    for number in range(EVALUATIONS):
        at_ms = NOW_MS + number * INTERVAL_MS
        context = ValidityContext(now_ms=at_ms, members_expected=MEMBERS)
        values = {
            policy.name: validate_result(
                policy, read_query_result(200, _body(at_ms, number)), context
            )
            for policy in METRIC_POLICIES
        }
        due = EvaluationDue(
            values=values,
            observed=MEMBERS,
            now_ms=at_ms,
            monotonic_ms=number * INTERVAL_MS,
            cause="bench",
        )
        state, _ = step(config, state, due)


async def _snapshots() -> float:
    """Return the seconds per snapshot on a leader that has polled all metrics."""
    async with fleet(MEMBERS, replace(SETTINGS, custom=METRIC_POLICIES), load=1200) as group:
        await asyncio.sleep(90)
        builder = group.members["chat-0"].controller._components.snapshots  # noqa: SLF001

        def snapshots() -> None:
            for _ in range(SNAPSHOTS):
                builder.snapshot()

        return cpu_s(snapshots, repeat=3) / SNAPSHOTS


def _status_event() -> StatusSeen:
    status = ScalingStatus(
        current=MEMBERS,
        expect=MEMBERS,
        start_ms=NOW_MS,
        end_ms=NOW_MS,
        scaling_ms=NOW_MS,
        generation=1,
    )
    return StatusSeen(status=status, revision=1, now_ms=NOW_MS, cause="bench")


def _body(at_ms: int, number: int) -> bytes:
    """Return a Prometheus response with a fluctuating load."""
    rows = (("v", 1200 + 300 * (number % 3)), ("n", MEMBERS), ("age", 3.2))
    result = [
        {"metric": {"hpa_q": name}, "value": [at_ms / 1000, str(value)]} for name, value in rows
    ]
    data = {"resultType": "vector", "result": result}
    return msgspec.json.encode({"status": "success", "data": data})
