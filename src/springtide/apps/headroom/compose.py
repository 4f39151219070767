"""Builds the headroom report from the engine's results."""

from collections.abc import Iterable, Sequence

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.apps.headroom import display_names
from springtide.apps.headroom.limits import limits_by_pool
from springtide.apps.headroom.occupancy import occupancy
from springtide.apps.headroom.pools import PoolAssignment
from springtide.apps.headroom.queries import HeadroomQuery
from springtide.apps.headroom.report import AskReport, HeadroomReport, PoolReport, PoolRoom
from springtide.base.formatting import pluralize
from springtide.engine.headroom import ClassHeadroom
from springtide.model.ledger import Ledger
from springtide.state.evaluation import Outcome
from springtide.state.reporting.sections import GangPlaces
from springtide.state.usage.records import NodeDevices


class HeadroomResult(msgspec.Struct, frozen=True, kw_only=True):
    """A query and its headroom, which is None if the pod is invalid or denied."""

    query: HeadroomQuery
    headroom: ClassHeadroom | None


def compose(
    results: Sequence[HeadroomResult],
    ledger: Ledger,
    pools: PoolAssignment,
    *,
    omitted: int,
    gangs: Iterable[GangPlaces],
    devices: Sequence[NodeDevices],
    outcome: Outcome,
) -> HeadroomReport:
    """Build the report. `omitted` counts the pod shapes that were not evaluated."""
    reports = tuple(_query_report(result, ledger, pools) for result in results)
    pool_reports = occupancy(devices, pools)
    return HeadroomReport(
        summary=summary(reports, pool_reports),
        pools_by=pools.by,
        asks=reports,
        asks_left_out=omitted,
        pools=pool_reports,
        gangs=tuple(gangs),
        problems=outcome.problems,
        input=outcome.input,
    )


def _query_report(result: HeadroomResult, ledger: Ledger, pools: PoolAssignment) -> AskReport:
    query, headroom = result.query, result.headroom
    report = AskReport(
        name=query.name,
        source=query.source,
        text=query.text,
        requests=display_names.requests_of(query.pod.spec),
        workloads=query.workloads,
        running=query.running,
        waiting=query.pending,
        denied=query.denied,
        device=query.device,
        portion=query.portion,
    )
    if headroom is None or not ledger.count:
        return report
    limits, pool_limits = limits_by_pool(headroom.refusals, pools.of_row, pools=len(pools.names))
    best = int(np.argmax(headroom.counts))
    on_one_node = int(headroom.counts[best])
    return replace(
        report,
        more=int(headroom.counts.sum()),
        is_at_least=headroom.is_cut,
        nodes=int((headroom.counts > 0).sum()),
        on_one_node=on_one_node,
        node=ledger.names[best] if on_one_node else "",
        pools=tuple(
            PoolRoom(
                pool=name,
                more=int(counts.sum()),
                nodes=int((counts > 0).sum()),
                on_one_node=int(counts.max(initial=0)),
                limits=pool_limits[index],
            )
            for index, name in enumerate(pools.names)
            for counts in (headroom.counts[pools.of_row == index],)
        ),
        limits=limits,
    )


def summary(reports: Sequence[AskReport], pools: Sequence[PoolReport]) -> str:
    nodes = sum(pool.nodes for pool in pools)
    if not nodes:
        return "There is no node in the input, so nothing fits."
    return " ".join([*_explicit_summaries(reports), _cluster(pools, nodes)])


def _explicit_summaries(reports: Iterable[AskReport]) -> list[str]:
    """Return one sentence per explicit query."""
    return [_sentence(report) for report in reports if report.source == "Given"]


def _sentence(report: AskReport) -> str:
    if report.denied:
        return f"Cannot evaluate a pod with {report.text}: {report.denied}."
    if not report.more:
        return f"No pod with {report.text} fits{_main_limit(report)}."
    prefix = "At least " if report.is_at_least else ""
    fit = "fits" if report.more == 1 else "fit"
    per_node = f", at most {report.on_one_node} on one node" if report.nodes > 1 else " on one node"
    return f"{prefix}{report.more} more with {report.text} {fit}{per_node}."


def _main_limit(report: AskReport) -> str:
    first = next(iter(report.limits), None)
    return "" if first is None else f": {first.reason} on {pluralize(first.nodes, 'node')}"


def _cluster(pools: Sequence[PoolReport], nodes: int) -> str:
    types = [report for pool in pools for report in pool.devices]
    where = f"{pluralize(nodes, 'node')} in {pluralize(len(pools), 'group')}"
    if not types:
        return f"{where}, without devices."
    count = sum(report.devices for report in types)
    unused = sum(report.unused for report in types)
    total = sum(report.memory_mib for report in types)
    used = sum(report.memory_used_mib for report in types)
    memory = f", {used * 100 // total}% of device memory is in use" if total else ""
    unhealthy = sum(report.unhealthy for report in types)
    health = f", {unhealthy} {'is' if unhealthy == 1 else 'are'} unavailable" if unhealthy else ""
    return f"{unused} of {pluralize(count, 'device')} on {where} are unused{health}{memory}."
