"""What kube-scheduler says of pods that fit no node: the text of their FailedScheduling event.

Class tables have judged the nodes already, devices included; what is added is whether evicting pods
would help, in the scheduler's eyes, which know nothing of devices.
"""

import msgspec

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.extenders import FAILURE
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.attempt.attempt import NO_NODES, truncate_event
from springtide.engine.scheduler.attempt.post_filter import deallocation_message, run_post_filters
from springtide.engine.scheduler.framework.fit_error import fit_error
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.preemption import EvictablePods
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class ExistingRows(msgspec.Struct, frozen=True, kw_only=True):
    """The rows that are there: those of the overlay's ledger below one, with who could go."""

    overlay: Overlay
    below: int
    evictable: EvictablePods


def failed_scheduling_message(
    pod: Pod, pod_class: PodClass, *, tables: ClassTables, there: ExistingRows
) -> str:
    """Return the text for a pod of a class that fits none of the rows.

    If a rule cannot judge it, or an extender that must agree fails, that is all there is to say.
    """
    if not there.below:
        return NO_NODES
    # Pods that are nominated to a node are held there by the ledger.
    framework = tables.framework_of(pod_class)
    judge = FilterRunner(framework, pod_class.framework, overlay=there.overlay, promised={})
    refusals = tables.histogram(pod_class, below=there.below)
    failed = next((text for refusal, _ in refusals if (text := _failure(refusal))), "")
    if judge.prepared.error or failed:
        return truncate_event(judge.prepared.error or failed)
    rejection = judge.prepared.rejection
    after = run_post_filters(
        pod,
        judge,
        promising=tables.promising(pod_class, below=there.below),
        evictable=there.evictable,
        below=there.below,
        on_claims=deallocation_message(
            pod, judge, lambda code: tables.with_code(pod_class, code, below=there.below)
        ),
    )
    return truncate_event(
        fit_error(
            there.below,
            refusals,
            "" if rejection is None else rejection.text,
            postfilter_message=after.message,
        )
    )


def _failure(refusal: Rejection) -> str:
    """Return what ends the attempt if it is no mere refusal, empty otherwise."""
    if refusal.is_fault:
        return f'running "{refusal.rule}" filter plugin: {refusal.text}'
    return refusal.text if refusal.rule == FAILURE else ""
