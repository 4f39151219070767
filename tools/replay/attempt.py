"""One scheduling attempt, from PreFilter to the FailedScheduling message.

It puts the engine's parts together as kube-scheduler does, so that the replay and the tests can
compare the two. It covers everything but the choice among feasible nodes.
"""

from collections.abc import Sequence
from enum import StrEnum

import msgspec
import numpy as np

from springtide.engine.scheduler.framework.fit_error import NO_NODES, fit_error
from springtide.engine.scheduler.framework.framework import (
    PASSES,
    FilterResults,
    Framework,
    PreFilterState,
)
from springtide.engine.scheduler.framework.nominated import (
    NO_NOMINATED_PODS,
    FilterRunner,
    NominatedPods,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.post_filter import (
    PostFilterResult,
    deallocation_message,
    run_post_filters,
)
from springtide.engine.scheduler.preemption import EvictablePods, PodsByNode
from springtide.model.columns import Rows
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class AttemptOutcome(StrEnum):
    SCHEDULABLE = "schedulable"
    UNSCHEDULABLE = "unschedulable"
    ERROR = "error"


class AttemptContext(msgspec.Struct, frozen=True, kw_only=True):
    """Cluster state for an attempt. Dry runs use the overlay and restore it."""

    overlay: Overlay
    framework: Framework
    nominations: NominatedPods = NO_NOMINATED_PODS
    evictable: EvictablePods = EvictablePods(residents=PodsByNode())


class SchedulingAttempt(msgspec.Struct, frozen=True, kw_only=True):
    """The result of scheduling one pod.

    `verdicts` has the filter results in the order of `names`. `taken` is the pod's nominated row if
    that is still feasible; it overrides all other rows. `post_filter` is set if no row is feasible.
    """

    pod: Pod
    outcome: AttemptOutcome
    framework: Framework
    prepared: PreFilterState
    verdicts: FilterResults
    names: Sequence[str]
    taken: int | None = None
    post_filter: PostFilterResult | None = None

    @property
    def error(self) -> str:
        """Return the first plugin error, or an empty string."""
        error = _first_error(self.framework, self.prepared, self.verdicts)
        return self.prepared.error or error

    @property
    def feasible(self) -> Rows:
        return np.flatnonzero(self.verdicts.rule == PASSES)

    @property
    def pre_filter_message(self) -> str:
        """Return the PreFilter rejection message, or an empty string."""
        return "" if self.prepared.rejection is None else self.prepared.rejection.text

    def rejections(self) -> list[tuple[Rejection, Rows]]:
        """Return each distinct rejection with its rows in ascending order."""
        return [
            (self._rejection(int(rows[0])), rows) for rows in _group_by_rejection(self.verdicts)
        ]

    @property
    def unschedulable_plugins(self) -> tuple[str, ...]:
        """Return the sorted names of the plugins that make the pod unschedulable."""
        if self.outcome is not AttemptOutcome.UNSCHEDULABLE:
            return ()
        names = {rejection.rule for rejection, _ in self.rejections()}
        return tuple(sorted(names.union(self.prepared.restricting) - {""}))

    @property
    def text(self) -> str:
        """Return the FailedScheduling message, or an empty string if the pod fits."""
        if self.outcome is not AttemptOutcome.UNSCHEDULABLE:
            return self.error
        if not len(self.names):
            return NO_NODES
        counts = [(rejection, len(rows)) for rejection, rows in self.rejections()]
        post_filter_message = "" if self.post_filter is None else self.post_filter.message
        return fit_error(
            len(self.names), counts, self.pre_filter_message, postfilter_message=post_filter_message
        )

    def _rejection(self, row: int) -> Rejection:
        results = self.verdicts
        return self.framework.rejection(
            self.prepared,
            int(results.rule[row]),
            int(results.detail[row]),
            bool(results.unresolvable[row]),
        )


def try_schedule(
    pod: Pod, ask: PodInfo, setting: AttemptContext, *, deallocation: str = "", offset: int = 0
) -> SchedulingAttempt:
    """Run the filters for a pod, and PostFilter if no node is feasible.

    `deallocation` is the fallback PostFilter message of DynamicResources. `offset` is where the
    search for preemption candidates starts.
    """
    nominated = setting.nominations.before(pod)
    runner = FilterRunner(setting.framework, ask, overlay=setting.overlay, nominated=nominated)
    results = runner.filter_all()
    ledger = setting.overlay.ledger
    attempt = SchedulingAttempt(
        pod=pod,
        outcome=_outcome(setting.framework, runner.prepared, results),
        framework=setting.framework,
        prepared=runner.prepared,
        verdicts=results,
        names=tuple(ledger.names),
        taken=_feasible_nominated_row(ledger.rows.get(pod.nominated_node), results),
    )
    if attempt.outcome is not AttemptOutcome.UNSCHEDULABLE or not ledger.count:
        return attempt
    post_filter = run_post_filters(
        pod,
        runner,
        candidates=resolvable_rows(results),
        evictable=setting.evictable,
        claims_message=deallocation_message(pod, runner, lambda code: _with_code(results, code))
        or deallocation,
        offset=offset,
    )
    return msgspec.structs.replace(attempt, post_filter=post_filter)


def resolvable_rows(results: FilterResults) -> Rows:
    """Return the rejected rows on which preemption might help."""
    return np.flatnonzero((results.rule != PASSES) & ~results.unresolvable)


def _outcome(
    framework: Framework, prepared: PreFilterState, results: FilterResults
) -> AttemptOutcome:
    if prepared.error or _first_error(framework, prepared, results):
        return AttemptOutcome.ERROR
    fits = bool((results.rule == PASSES).any())
    return AttemptOutcome.SCHEDULABLE if fits else AttemptOutcome.UNSCHEDULABLE


def _first_error(framework: Framework, prepared: PreFilterState, results: FilterResults) -> str:
    """Return the DynamicResources error of the first row that has one."""
    code, check = framework.claims_check(prepared)
    if check is None:
        return ""
    details = dict.fromkeys(results.detail[results.rule == code].tolist())
    error = next((detail for detail in details if check.is_error(detail)), None)
    if error is None:
        return ""
    return f'running "{framework.dra_plugin.name}" filter plugin: {check.reasons(error)[0]}'


def _with_code(results: FilterResults, code: int) -> list[int]:
    return np.flatnonzero(results.rule == code).tolist()


def _feasible_nominated_row(nominated: int | None, results: FilterResults) -> int | None:
    is_feasible = nominated is not None and results.rule[nominated] == PASSES
    return nominated if is_feasible else None


def _group_by_rejection(results: FilterResults) -> list[Rows]:
    rows = np.flatnonzero(results.rule != PASSES)
    if not len(rows):
        return []
    rule, detail = results.rule[rows], results.detail[rows]
    unresolvable = results.unresolvable[rows]
    order = np.lexsort((rows, detail, unresolvable, rule))
    changes = (
        (np.diff(rule[order]) != 0)
        | (np.diff(unresolvable[order]) != 0)
        | (detail[order][1:] != detail[order][:-1])
    )
    return np.split(rows[order], np.flatnonzero(changes) + 1)
