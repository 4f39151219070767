"""The FailedScheduling message for pods that fit no existing node.

Rejections come from the class tables and include devices. The preemption part ignores devices, as
kube-scheduler does.
"""

import msgspec

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.extenders import FAILURE
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.fit_error import NO_NODES, fit_error, truncate_event
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.post_filter import deallocation_message, run_post_filters
from springtide.engine.scheduler.preemption import EvictablePods, NodeVictims
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class ExistingRows(msgspec.Struct, frozen=True, kw_only=True):
    """The existing nodes, which are the rows before `below`, and their evictable pods."""

    overlay: Overlay
    below: int
    evictable: EvictablePods


class FailedScheduling(msgspec.Struct, frozen=True):
    """kube-scheduler's message, and the pods that it would preempt."""

    message: str
    victims: NodeVictims | None = None


def failed_scheduling(
    pod: Pod, pod_class: PodClass, *, tables: ClassTables, existing: ExistingRows
) -> FailedScheduling:
    """Return kube-scheduler's result for a pod that fits none of the rows.

    A plugin error or a failure of a required extender replaces the whole message.
    """
    if not existing.below:
        return FailedScheduling(NO_NODES)
    # The ledger already counts nominated pods.
    framework = tables.framework_of(pod_class)
    runner = FilterRunner(framework, pod_class.info, overlay=existing.overlay, nominated={})
    rejections = tables.histogram(pod_class, below=existing.below)
    failed = next((text for cause, _ in rejections if (text := _failure(cause))), "")
    if runner.prepared.error or failed:
        return FailedScheduling(truncate_event(runner.prepared.error or failed))
    rejection = runner.prepared.rejection
    post_filter = run_post_filters(
        pod,
        runner,
        candidates=tables.preemption_candidates(pod_class, below=existing.below),
        evictable=existing.evictable,
        below=existing.below,
        claims_message=deallocation_message(
            pod, runner, lambda code: tables.with_code(pod_class, code, below=existing.below)
        ),
    )
    message = fit_error(
        existing.below,
        rejections,
        "" if rejection is None else rejection.text,
        postfilter_message=post_filter.message,
    )
    victims = post_filter.preempted.victims if post_filter.preempted else None
    return FailedScheduling(truncate_event(message), victims)


def _failure(rejection: Rejection) -> str:
    """Return the error message if the rejection aborts the attempt, else an empty string."""
    if rejection.is_error:
        return f'running "{rejection.rule}" filter plugin: {rejection.text}'
    return rejection.text if rejection.rule == FAILURE else ""
