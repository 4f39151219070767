"""Checks for `--check`: invariants, published means and the first-fit baseline.

A check that does not apply is reported as skipped, with the reason, so that it is not mistaken for
a pass.
"""

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from springtide.apps.bench.jobs import BenchJobResult
from springtide.apps.bench.published import GPUS, MEANS, SEEDS, TUNE, PublishedMean, published_mean
from springtide.apps.bench.report import CheckReport, Spread, SpreadReport, State

PRODUCTION_POLICY: Final = "prod"
BASELINE_POLICY: Final = "first-fit"
"""The simplest policy, which on this trace beats most others."""
LAST_PCT: Final = max(MEANS)


class RunConditions(msgspec.Struct, frozen=True, kw_only=True):
    """The run parameters that determine whether the published means are comparable."""

    seeds: range
    tune: float
    gpus: int

    @property
    def skip_reason(self) -> str | None:
        """Return why the published means do not apply, or None if they do."""
        if self.gpus != GPUS:
            return f"the published results use {GPUS:,} GPUs, but these nodes have {self.gpus:,}"
        if self.tune != TUNE:
            return f"the published results use --tune {TUNE:g}"
        if len(self.seeds) < len(SEEDS):
            return f"the published results use {len(SEEDS)} seeds; fewer vary too much"
        return None


def check_result(name: str, text: str, *, passed: bool) -> CheckReport:
    state: State = "passed" if passed else "failed"
    return CheckReport(name=name, state=state, text=text)


def skipped_check(name: str, reason: str) -> CheckReport:
    return CheckReport(name=name, state="skipped", text=reason)


def check_invariants(results: Iterable[BenchJobResult]) -> Iterator[CheckReport]:
    """Check per trace that the invariants held at every step."""
    by_trace: dict[str, list[BenchJobResult]] = {}
    for result in results:
        by_trace.setdefault(result.report.trace, []).append(result)
    for trace, trace_results in by_trace.items():
        name = f"invariants on {trace}"
        violations = [
            f"{result.report.policy}: {result.violation}"
            for result in trace_results
            if result.violation is not None
        ]
        arrivals = sum(result.report.pods for result in trace_results)
        runs = "1 run" if len(trace_results) == 1 else f"{len(trace_results):,} runs"
        success_text = f"{runs}, {arrivals:,} arrivals: no overcommit, all totals match"
        text = (
            f"{len(violations):,} of {runs} violate an invariant; first {violations[0]}"
            if violations
            else success_text
        )
        yield check_result(name, text, passed=not violations)


def check_means(
    spreads: Iterable[SpreadReport], *, conditions: RunConditions
) -> Iterator[CheckReport]:
    """Compare the means across seeds with the published ones, where they exist."""
    for spread in spreads:
        name = f"mean allocation of {spread.policy} on {spread.trace}"
        published = {level: published_mean(spread.trace, spread.policy, level) for level in MEANS}
        if None in published.values():
            continue
        if conditions.skip_reason is not None:
            yield skipped_check(name, conditions.skip_reason)
            continue
        parts = [
            _compare_mean(spread.alloc_pct[str(level)], level, bound)
            for level, bound in published.items()
            if bound
        ]
        yield check_result(
            name, "; ".join(text for text, _ in parts), passed=all(ok for _, ok in parts)
        )


def _compare_mean(spread: Spread | None, level: int, bound: PublishedMean) -> tuple[str, bool]:
    published = f"published {bound.mean_pct:.2f} ± {bound.tolerance_pct:.2f}"
    if spread is None:
        return f"no value at {level}% of arrivals, {published}", False
    passed = abs(spread.mean - bound.mean_pct) <= bound.tolerance_pct
    return f"{spread.mean:.2f} at {level}% of arrivals, {published}", passed


def check_baseline(spreads: Iterable[SpreadReport]) -> Iterator[CheckReport]:
    """Check per trace that the production policy packs at least as well as the baseline."""
    by_trace: dict[str, dict[str, SpreadReport]] = {}
    for spread in spreads:
        by_trace.setdefault(spread.trace, {})[spread.policy] = spread
    for trace, by_policy in by_trace.items():
        name = f"{PRODUCTION_POLICY} against {BASELINE_POLICY} on {trace}"
        if PRODUCTION_POLICY not in by_policy or BASELINE_POLICY not in by_policy:
            yield skipped_check(
                name, f"requires both policies: --policy {PRODUCTION_POLICY},{BASELINE_POLICY}"
            )
            continue
        (actual, when), (baseline, _) = (
            _final_allocation(by_policy[PRODUCTION_POLICY]),
            _final_allocation(by_policy[BASELINE_POLICY]),
        )
        text = f"{actual:.2f} {when}, {BASELINE_POLICY} {baseline:.2f}"
        yield check_result(name, text, passed=actual >= baseline)


def _final_allocation(spread: SpreadReport) -> tuple[float, str]:
    """Return the allocation at the last published arrival level, or else at the end."""
    last = spread.alloc_pct[str(LAST_PCT)]
    if last is None:
        return spread.gpu_pct.mean, "at the end"
    return last.mean, f"at {LAST_PCT}% of arrivals"
