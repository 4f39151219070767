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
    def obstacle(self) -> str | None:
        """Return why the published means do not apply, or None if they do."""
        if self.gpus != GPUS:
            return f"the published results use {GPUS:,} GPUs, but these nodes have {self.gpus:,}"
        if self.tune != TUNE:
            return f"the published results use --tune {TUNE:g}"
        if len(self.seeds) < len(SEEDS):
            return f"the published results use {len(SEEDS)} seeds; fewer vary too much"
        return None


def check_result(name: str, text: str, *, holds: bool) -> CheckReport:
    state: State = "passed" if holds else "failed"
    return CheckReport(name=name, state=state, text=text)


def skipped_check(name: str, why: str) -> CheckReport:
    return CheckReport(name=name, state="skipped", text=why)


def check_invariants(answers: Iterable[BenchJobResult]) -> Iterator[CheckReport]:
    """Check per trace that the invariants held at every step."""
    by_trace: dict[str, list[BenchJobResult]] = {}
    for each in answers:
        by_trace.setdefault(each.report.trace, []).append(each)
    for trace, done in by_trace.items():
        name = f"invariants on {trace}"
        broken = [
            f"{each.report.policy}: {each.violation}" for each in done if each.violation is not None
        ]
        arrivals = sum(each.report.pods for each in done)
        runs = "1 run" if len(done) == 1 else f"{len(done):,} runs"
        fine = f"{runs}, {arrivals:,} arrivals: no overcommit, all totals match"
        text = (
            f"{len(broken):,} of {runs} violate an invariant; first {broken[0]}" if broken else fine
        )
        yield check_result(name, text, holds=not broken)


def check_means(spreads: Iterable[SpreadReport], *, terms: RunConditions) -> Iterator[CheckReport]:
    """Compare the means across seeds with the published ones, where they exist."""
    for each in spreads:
        name = f"mean allocation of {each.policy} on {each.trace}"
        known = {at: published_mean(each.trace, each.policy, at) for at in MEANS}
        if None in known.values():
            continue
        if terms.obstacle is not None:
            yield skipped_check(name, terms.obstacle)
            continue
        parts = [
            _compare_mean(each.alloc_pct[str(at)], at, bound)
            for at, bound in known.items()
            if bound
        ]
        yield check_result(
            name, "; ".join(text for text, _ in parts), holds=all(ok for _, ok in parts)
        )


def _compare_mean(found: Spread | None, at: int, bound: PublishedMean) -> tuple[str, bool]:
    published = f"published {bound.mean_pct:.2f} ± {bound.tolerance_pct:.2f}"
    if found is None:
        return f"no value at {at}% of arrivals, {published}", False
    holds = abs(found.mean - bound.mean_pct) <= bound.tolerance_pct
    return f"{found.mean:.2f} at {at}% of arrivals, {published}", holds


def check_baseline(spreads: Iterable[SpreadReport]) -> Iterator[CheckReport]:
    """Check per trace that the production policy packs at least as well as the baseline."""
    by_trace: dict[str, dict[str, SpreadReport]] = {}
    for each in spreads:
        by_trace.setdefault(each.trace, {})[each.policy] = each
    for trace, found in by_trace.items():
        name = f"{PRODUCTION_POLICY} against {BASELINE_POLICY} on {trace}"
        if PRODUCTION_POLICY not in found or BASELINE_POLICY not in found:
            yield skipped_check(
                name, f"requires both policies: --policy {PRODUCTION_POLICY},{BASELINE_POLICY}"
            )
            continue
        (actual, at), (bar, _) = (
            _final_allocation(found[PRODUCTION_POLICY]),
            _final_allocation(found[BASELINE_POLICY]),
        )
        text = f"{actual:.2f} {at}, {BASELINE_POLICY} {bar:.2f}"
        yield check_result(name, text, holds=actual >= bar)


def _final_allocation(each: SpreadReport) -> tuple[float, str]:
    """Return the allocation at the last published arrival level, or else at the end."""
    last = each.alloc_pct[str(LAST_PCT)]
    if last is None:
        return each.gpu_pct.mean, "at the end"
    return last.mean, f"at {LAST_PCT}% of arrivals"
