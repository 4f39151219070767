"""The PostFilter extension point: claim deallocation and preemption.

Plugins run in profile order. The first success or error is the result; otherwise their messages are
joined.
"""

from collections.abc import Callable, Iterable
from enum import StrEnum
from typing import Final

import msgspec

from springtide.engine.scheduler.framework.dynamic_resources import deallocation
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.framework.pre_filter import PreFilterState
from springtide.engine.scheduler.preemption import EvictablePods, PreemptionResult, preempt
from springtide.engine.scheduler.preemption.default_preemption import NAME as PREEMPTION
from springtide.model.columns import Rows
from springtide.model.pod import Pod

DYNAMIC_RESOURCES: Final = "DynamicResources"
NOT_FOUND: Final = "not found"
"""The error of DynamicResources when its PreFilter did not run."""
# By the time these plugins reject a pod, the PreFilter of DynamicResources has run.
_LATE: Final = frozenset({DYNAMIC_RESOURCES, "NodeDeclaredFeatures"})


class PostFilterCode(StrEnum):
    SUCCESS = "Success"
    UNSCHEDULABLE = "Unschedulable"
    ERROR = "Error"


class PostFilterResult(msgspec.Struct, frozen=True, kw_only=True):
    """The final status, with the victims and their node if preemption would help."""

    code: PostFilterCode
    message: str
    preempted: PreemptionResult | None = None


def run_post_filters(
    pod: Pod,
    runner: FilterRunner,
    *,
    candidates: Rows,
    evictable: EvictablePods,
    claims_message: str = "",
    offset: int = 0,
    below: int | None = None,
) -> PostFilterResult:
    """Run the PostFilter plugins for an unschedulable pod; see `preempt` for the arguments.

    `claims_message` is the deallocation message of DynamicResources.
    """
    messages: list[str] = []
    for plugin in runner.framework.config.post_filters:
        if plugin == DYNAMIC_RESOURCES:
            if _missed_pre_filter(runner.prepared, runner):
                return PostFilterResult(code=PostFilterCode.ERROR, message=NOT_FOUND)
            messages.append(claims_message)
        elif plugin == PREEMPTION:
            result = preempt(
                pod, runner, promising=candidates, evictable=evictable, offset=offset, below=below
            )
            if result.victims is not None or result.is_error:
                code = PostFilterCode.ERROR if result.is_error else PostFilterCode.SUCCESS
                return PostFilterResult(code=code, message=result.message, preempted=result)
            messages.append(result.message)
    return PostFilterResult(
        code=PostFilterCode.UNSCHEDULABLE, message=", ".join(filter(None, messages))
    )


def deallocation_message(
    pod: Pod, runner: FilterRunner, rejected_rows: Callable[[int], Iterable[int]]
) -> str:
    """Return the message about allocated claims that no node can use, if any.

    `rejected_rows` maps a plugin code to the rows that the plugin rejects.
    """
    code, check = runner.framework.claims_check(runner.prepared)
    objects = runner.framework.devices
    if check is None or objects is None:
        return ""
    unavailable = check.unavailable(runner.overlay.ledger, rejected_rows(code))
    return deallocation(pod.uid, unavailable, objects)


def _missed_pre_filter(prepared: PreFilterState, runner: FilterRunner) -> bool:
    """Return whether the PreFilter of DynamicResources did not run for the pod."""
    rejection = prepared.rejection
    is_aborted = rejection is not None and rejection.is_unresolvable and rejection.rule not in _LATE
    return is_aborted or not runner.framework.is_pre_filter_enabled(DYNAMIC_RESOURCES)
