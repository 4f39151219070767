"""Prometheus as the source of loads."""

import asyncio
from collections.abc import Sequence
from typing import Final, Protocol

from msgspec.structs import replace

from springtide.replicas.engine.config import query_config
from springtide.replicas.engine.member_loads import member_loads
from springtide.replicas.engine.members import expected_reporters, member_indexes, without_dead
from springtide.replicas.engine.metric_names import label_name
from springtide.replicas.engine.poll_schedule import received_ago_ms_max
from springtide.replicas.engine.queries import (
    QueryConfig,
    joint_query,
    member_query,
    sample_selector,
)
from springtide.replicas.engine.rows import rows_of
from springtide.replicas.engine.validity import PolicyValues, ValidityContext, validate_result
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.load_source import LoadReading
from springtide.replicas.model.member import Member
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.query_result import (
    QueryRejected,
    QueryResult,
    QuerySucceeded,
    Unreachable,
)

MARGIN_MS: Final = 1_000


class Metrics(Protocol):
    """A source of query results."""

    async def answer(self, text: str) -> QueryResult:
        """Run an instant query. Errors are returned, not raised."""
        ...


class NoMetrics:
    """Used without Prometheus: every metric is unknown."""

    async def answer(self, text: str) -> QueryResult:
        """Return a failure."""
        del text
        return Unreachable("no Prometheus URL is configured")


class PrometheusLoads:
    def __init__(self, context: MemberContext, metrics: Metrics) -> None:
        self._context = context
        self._metrics = metrics

    def describe(self, policy: MetricPolicy) -> str:
        return joint_query(policy, self._query_config())

    async def read(self, policy: MetricPolicy, members: Sequence[Member]) -> LoadReading:
        result = await self._answer(self.describe(policy))
        pull, now_ms = self._context.settings.pull, self._context.clocks.now_ms()
        on_arrival = ValidityContext(
            now_ms=now_ms,
            members_expected=self._members_expected(members),
            received_ago_max_ms=received_ago_ms_max(pull),
            selector=sample_selector(policy, self._query_config()),
            instance_label=label_name(pull.instance_label),
            members_idle=self._members_expected(members, only_idle=True),
        )

        def validate(age_ms: int, present: Sequence[Member]) -> PolicyValues:
            # A result can arrive before the members have been read.
            expected = on_arrival.members_expected or self._members_expected(present)
            context = replace(on_arrival, received_ago_ms=age_ms, members_expected=expected)
            return validate_result(policy, result, context)

        if not isinstance(result, QuerySucceeded):
            error = result.message if isinstance(result, QueryRejected) else str(result)
            return LoadReading(validate=validate, error=error)
        rows = rows_of(result, policy.reduction)
        return LoadReading(
            validate=validate,
            totals=rows.values,
            series=result.series,
            warnings=result.warnings,
            clock_offset_ms=None if rows.at_ms is None else rows.at_ms - now_ms,
        )

    async def member_loads(
        self, policies: Sequence[MetricPolicy], members: Sequence[Member]
    ) -> dict[str, float]:
        results = []
        for policy in policies:
            if query := member_query(policy, self._query_config()):
                results.append((policy, await self._answer(query)))
        return member_loads(results, {member.name for member in members})

    def _query_config(self) -> QueryConfig:
        namespace = self._context.identity.namespace
        return replace(query_config(self._context.settings), namespace=namespace)

    async def _answer(self, query: str) -> QueryResult:
        timeout_ms = self._context.settings.pull.timeout_ms
        try:
            async with asyncio.timeout((timeout_ms + MARGIN_MS) / 1000):
                return await self._metrics.answer(query)
        except TimeoutError:
            return Unreachable(f"timed out after {timeout_ms / 1000:g} s")

    def _members_expected(self, members: Sequence[Member], *, only_idle: bool = False) -> int:
        context = self._context
        reporters = without_dead(members, context.down_indexes())
        if only_idle:
            indexes, unavailable = member_indexes(members), context.unavailable_since_ms
            reporters = [
                member
                for member in reporters
                if not member.is_ready and indexes[member.name] in unavailable
            ]
        warmup_ms = context.settings.labels.init_wait_ms
        return expected_reporters(reporters, now_ms=context.clocks.now_ms(), warmup_ms=warmup_ms)
