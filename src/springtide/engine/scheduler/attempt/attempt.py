"""One scheduling attempt as kube-scheduler makes it, from the first filter to the event's text.

Everything but the choice among several nodes that would do: which rows take the pod, why the others
do not, what evicting pods would change, and the sentence about it. Verdicts stay columns; a reason
is rendered once for all rows that share it, and only where somebody asks.
"""

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

import msgspec
import numpy as np

from springtide.engine.scheduler.attempt.post_filter import (
    PostFilterResult,
    deallocation_message,
    run_post_filters,
)
from springtide.engine.scheduler.framework.fit_error import fit_error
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
from springtide.engine.scheduler.preemption import EvictablePods, PodsByNode
from springtide.model.columns import Rows
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

NO_NODES: Final = "no nodes available to schedule pods"
EVENT_BYTES: Final = 1024
_ELLIPSIS: Final = b" ..."


class AttemptOutcome(StrEnum):
    """How an attempt ends."""

    SCHEDULABLE = "schedulable"
    UNSCHEDULABLE = "unschedulable"
    ERROR = "error"


class AttemptContext(msgspec.Struct, frozen=True, kw_only=True):
    """What an attempt is made on. The overlay is used for trials, and is as it was afterwards."""

    overlay: Overlay
    framework: Framework
    nominations: NominatedPods = NO_NOMINATED_PODS
    evictable: EvictablePods = EvictablePods(residents=PodsByNode())


class SchedulingAttempt(msgspec.Struct, frozen=True, kw_only=True):
    """What became of one pod.

    `verdicts` are those of all rows in the order of `names`. `taken` is the row that the pod was
    nominated to, if it still does: then no other row is looked at in earnest. `error` is set if a
    rule cannot judge the pod, on any row; `post_filter` is what was tried if no row takes it.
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
        """Return why a rule cannot judge the pod, empty if all of them can."""
        fault = _first_error(self.framework, self.prepared, self.verdicts)
        return self.prepared.error or fault

    @property
    def feasible(self) -> Rows:
        """Return the rows that take the pod, ascending."""
        return np.flatnonzero(self.verdicts.rule == PASSES)

    @property
    def pre_filter_message(self) -> str:
        """Return why no row was looked at, empty if rows were."""
        return "" if self.prepared.rejection is None else self.prepared.rejection.text

    def refusals(self) -> list[tuple[Rejection, Rows]]:
        """Return the distinct refusals, each with its rows, ascending."""
        return [(self._told(int(rows[0])), rows) for rows in _group_by_rejection(self.verdicts)]

    @property
    def unschedulable_plugins(self) -> tuple[str, ...]:
        """Return the plugins that keep the pod from every node together, sorted."""
        if self.outcome is not AttemptOutcome.UNSCHEDULABLE:
            return ()
        names = {refusal.rule for refusal, _ in self.refusals()}
        return tuple(sorted(names.union(self.prepared.restricting) - {""}))

    @property
    def text(self) -> str:
        """Return what is said of the pod, empty if some row takes it."""
        if self.outcome is not AttemptOutcome.UNSCHEDULABLE:
            return self.error
        if not len(self.names):
            return NO_NODES
        counts = [(refusal, len(rows)) for refusal, rows in self.refusals()]
        after = "" if self.post_filter is None else self.post_filter.message
        return fit_error(len(self.names), counts, self.pre_filter_message, postfilter_message=after)

    def _told(self, row: int) -> Rejection:
        verdicts = self.verdicts
        return self.framework.refusal(
            self.prepared,
            int(verdicts.rule[row]),
            int(verdicts.detail[row]),
            bool(verdicts.unresolvable[row]),
        )


def try_schedule(
    pod: Pod, ask: PodInfo, setting: AttemptContext, *, deallocation: str = "", offset: int = 0
) -> SchedulingAttempt:
    """Return what becomes of a pod that asks this.

    `deallocation` is what DynamicResources says of claims that it could give back, unless it finds
    some itself, and `offset` where the search for nodes to evict pods from begins.
    """
    promised = setting.nominations.before(pod)
    judge = FilterRunner(setting.framework, ask, overlay=setting.overlay, promised=promised)
    verdicts = judge.verdicts()
    ledger = setting.overlay.ledger
    made = SchedulingAttempt(
        pod=pod,
        outcome=_outcome(setting.framework, judge.prepared, verdicts),
        framework=setting.framework,
        prepared=judge.prepared,
        verdicts=verdicts,
        names=tuple(ledger.names),
        taken=_feasible_nominated_row(ledger.rows.get(pod.nominated_node), verdicts),
    )
    if made.outcome is not AttemptOutcome.UNSCHEDULABLE or not ledger.count:
        return made
    after = run_post_filters(
        pod,
        judge,
        promising=resolvable_rows(verdicts),
        evictable=setting.evictable,
        on_claims=deallocation_message(pod, judge, lambda code: _with_code(verdicts, code))
        or deallocation,
        offset=offset,
    )
    return msgspec.structs.replace(made, post_filter=after)


def resolvable_rows(verdicts: FilterResults) -> Rows:
    """Return the rows that refuse, but where evicting pods could help."""
    return np.flatnonzero((verdicts.rule != PASSES) & ~verdicts.unresolvable)


def truncate_event(text: str) -> str:
    """Return the text as an event holds it, which takes so many bytes and no more."""
    encoded = text.encode()
    if len(encoded) <= EVENT_BYTES:
        return text
    return (encoded[: EVENT_BYTES - len(_ELLIPSIS)] + _ELLIPSIS).decode(errors="ignore")


def _outcome(
    framework: Framework, prepared: PreFilterState, verdicts: FilterResults
) -> AttemptOutcome:
    if prepared.error or _first_error(framework, prepared, verdicts):
        return AttemptOutcome.ERROR
    fits = bool((verdicts.rule == PASSES).any())
    return AttemptOutcome.SCHEDULABLE if fits else AttemptOutcome.UNSCHEDULABLE


def _first_error(framework: Framework, prepared: PreFilterState, verdicts: FilterResults) -> str:
    """Return why the claims of devices cannot be judged on the first row where that is so."""
    code, check = framework.claims_check(prepared)
    if check is None:
        return ""
    details = dict.fromkeys(verdicts.detail[verdicts.rule == code].tolist())
    fault = next((detail for detail in details if check.is_fault(detail)), None)
    if fault is None:
        return ""
    return f'running "{framework.device_rule.name}" filter plugin: {check.reasons(fault)[0]}'


def _with_code(verdicts: FilterResults, code: int) -> list[int]:
    return np.flatnonzero(verdicts.rule == code).tolist()


def _feasible_nominated_row(nominated: int | None, verdicts: FilterResults) -> int | None:
    is_taken = nominated is not None and verdicts.rule[nominated] == PASSES
    return nominated if is_taken else None


def _group_by_rejection(verdicts: FilterResults) -> list[Rows]:
    """Return the rows that refuse, parted by what they say."""
    rows = np.flatnonzero(verdicts.rule != PASSES)
    if not len(rows):
        return []
    rule, detail = verdicts.rule[rows], verdicts.detail[rows]
    is_final = verdicts.unresolvable[rows]
    order = np.lexsort((rows, detail, is_final, rule))
    changes = (
        (np.diff(rule[order]) != 0)
        | (np.diff(is_final[order]) != 0)
        | (detail[order][1:] != detail[order][:-1])
    )
    return np.split(rows[order], np.flatnonzero(changes) + 1)
