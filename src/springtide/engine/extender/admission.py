"""Admission: what a pod that is to be created gets on top, whom it is left to, and why it is denied."""

from collections.abc import Mapping, Sequence
from typing import Final

from springtide.base.annotations import BIND_PHASE, BIND_TIME, NODE, RESERVED_AT
from springtide.engine.devices.family import AdmissionAdditions, DeviceFamily
from springtide.engine.extender.results import AdmissionDecision, SubmittedPod
from springtide.engine.extender.settings import DeviceSchedulerSettings
from springtide.engine.placement.admission import admit_pod, quota_denial
from springtide.model.pod import Pod
from springtide.model.quotas import QuotaTracker
from springtide.model.rejection import Rejection

DEFAULT_SCHEDULER: Final = "default-scheduler"
OTHER_SCHEDULER: Final = "pod already has different scheduler assigned"
FORBIDDEN: Final = 403
INTERNAL_ERROR: Final = 500
SCHEDULER_ANNOTATIONS: Final = frozenset({NODE, RESERVED_AT, BIND_PHASE, BIND_TIME})

Families = Mapping[str, DeviceFamily]


def admit(
    submitted: SubmittedPod,
    families: Families,
    settings: DeviceSchedulerSettings,
    *,
    quotas: QuotaTracker,
    unsupported: str = "",
) -> AdmissionDecision:
    """Return what admission makes of a pod; `unsupported` is the error for another vendor's devices."""
    pod = submitted.pod
    if not pod.spec.containers:
        return _deny("pod has no containers")
    forged = _reserved_annotation(pod, families)
    if forged:
        return _deny(
            f"annotation {forged} is written by the scheduler alone: remove it from the pod"
        )
    if _is_other_scheduler(submitted.scheduler_name, settings):
        return AdmissionDecision(is_allowed=True, message=OTHER_SCHEDULER)
    if unsupported:
        return _deny(unsupported)
    stored = admit_pod(pod, families)
    if isinstance(stored, Rejection):
        return AdmissionDecision(is_allowed=False, code=INTERNAL_ERROR, message=stored.text)
    added = [family.additions(stored) for family in families.values()]
    refusal = (
        _check_pod(submitted, stored, settings, is_taken=any(each.is_taken for each in added))
        or _check_requests(stored, families)
        or quota_denial(stored, families, quotas=quotas)
    )
    return _mutate(submitted, stored, settings, added) if refusal is None else _deny(refusal.text)


def _mutate(
    submitted: SubmittedPod,
    stored: Pod,
    settings: DeviceSchedulerSettings,
    added: Sequence[AdmissionAdditions],
) -> AdmissionDecision:
    is_taken = any(each.is_taken for each in added)
    return AdmissionDecision(
        is_allowed=True,
        spec=None if stored.spec == submitted.pod.spec else stored.spec,
        scheduler_name=settings.scheduler_name if is_taken else "",
        runtime_class="" if submitted.has_runtime_class else _runtime_class(added),
        environment=tuple(each for addition in added for each in addition.environment),
    )


def _runtime_class(added: Sequence[AdmissionAdditions]) -> str:
    return next((each.runtime_class for each in added if each.runtime_class), "")


def _check_pod(
    submitted: SubmittedPod, stored: Pod, settings: DeviceSchedulerSettings, *, is_taken: bool
) -> Rejection | None:
    """Return why a pod that is taken over is denied whatever is free."""
    if is_taken and submitted.privileged:
        return _rejection(f"container {submitted.privileged} is privileged")
    if is_taken and stored.node_name and settings.scheduler_name:
        return _rejection("pod has node assigned")
    return None


def _check_requests(stored: Pod, families: Families) -> Rejection | None:
    """Return why a pod is denied that no node will ever take, with the remedy.

    An annotation that cannot be read can still be mended; what containers ask cannot.
    """
    answers = (family.ask(stored) for family in families.values())
    found = (each for each in answers if isinstance(each, Rejection) and not each.is_fault)
    senseless = next(found, None)
    if senseless is None:
        return None
    return _rejection(". ".join(part for part in (senseless.text, senseless.detail) if part))


def _rejection(reason: str) -> Rejection:
    return Rejection(rule="Admission", reasons=(reason,))


def _reserved_annotation(pod: Pod, families: Families) -> str:
    """Return the first annotation of a pod that only a scheduler may write, empty if there is none."""
    if not pod.annotations:
        return ""
    written = (name for each in families.values() for name in each.written_annotations())
    found = pod.annotations.keys() & SCHEDULER_ANNOTATIONS.union(written)
    if found and all(family.ask(pod) is None for family in families.values()):
        # Other schedulers use names such as `predicate-time` too, which are harmless without devices.
        found = {name for name in found if name.startswith("hami.io/")}
    return min(found, default="")


def _is_other_scheduler(name: str, settings: DeviceSchedulerSettings) -> bool:
    """Return whether another scheduler places pods that name this one."""
    if not name or (name == DEFAULT_SCHEDULER and settings.forces_default_scheduler):
        return False
    return not settings.scheduler_name or name != settings.scheduler_name


def _deny(message: str) -> AdmissionDecision:
    return AdmissionDecision(is_allowed=False, code=FORBIDDEN, message=message)
