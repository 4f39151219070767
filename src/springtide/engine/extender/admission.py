"""Admission webhook decisions: defaults, scheduler name and validation."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import (
    BIND_PHASE,
    BIND_TIME,
    MARK_VERSION,
    NODE,
    RESERVED_AT,
    STOCK_PLUGIN_ONLY,
)
from springtide.engine.devices.family import AdmissionAdditions, DeviceFamily
from springtide.engine.devices.standard import ignored_annotations
from springtide.engine.devices.stock_plugins import needs
from springtide.engine.devices.unsupported import unsupported_error
from springtide.engine.extender.node_cache import NodeCache
from springtide.engine.extender.results import AdmissionDecision, SubmittedPod
from springtide.engine.extender.settings import DeviceSchedulerSettings
from springtide.engine.placement.admission import admit_pod, quota_denial
from springtide.model.device_model import DeviceModel
from springtide.model.pod import Pod
from springtide.model.quotas import QuotaTracker
from springtide.model.rejection import Rejection

DEFAULT_SCHEDULER: Final = "default-scheduler"
OTHER_SCHEDULER: Final = "pod already has different scheduler assigned"
FORBIDDEN: Final = 403
INTERNAL_ERROR: Final = 500
SCHEDULER_ANNOTATIONS: Final = frozenset({NODE, RESERVED_AT, BIND_PHASE, BIND_TIME})
HAMI_PREFIX: Final = "hami.io/"
NUMA_ALIGNMENT: Final = "hami.io/numa-alignment"
"""On a pod: lets HAMi's device plugin ask for another card with /refit, which is not served."""
NO_STOCK_NODE: Final = (
    "a privileged pod gets devices only from a stock device plugin, which no node has now; "
    "to use HAMi's nodes, remove securityContext.privileged"
)

Families = Mapping[str, DeviceFamily]


def admit(
    submitted: SubmittedPod,
    families: Families,
    settings: DeviceSchedulerSettings,
    *,
    quotas: QuotaTracker,
    nodes: NodeCache,
    whole: DeviceModel | None,
) -> AdmissionDecision:
    """Mutate or deny a pod. `whole` is its model if a stock device plugin can serve it."""
    pod = submitted.pod
    if not pod.spec.containers:
        return _deny("pod has no containers")
    forged = _reserved_annotation(pod, families)
    if forged:
        return _deny(f"annotation {forged} is reserved for the scheduler; remove it from the pod")
    if _is_other_scheduler(submitted.scheduler_name, settings):
        return AdmissionDecision(is_allowed=True, message=OTHER_SCHEDULER)
    if unsupported := unsupported_error(pod, settings.unsupported_resources):
        return _deny(unsupported)
    if whole and pod.node_name and not _calls_hami_plugin(pod, whole, nodes):
        return AdmissionDecision(is_allowed=True)
    if whole and submitted.privileged and not pod.node_name:
        return _admit_privileged(pod, whole, settings, nodes)
    mutated = admit_pod(pod, families)
    if isinstance(mutated, Rejection):
        return AdmissionDecision(is_allowed=False, code=INTERNAL_ERROR, message=mutated.text)
    unannotated = replace(mutated, annotations=pod.annotations)
    added = [family.additions(unannotated) for family in families.values()]
    rejection = (
        _check_pod(submitted, mutated, settings, is_claimed=any(item.is_claimed for item in added))
        or _check_requests(mutated, families)
        or quota_denial(mutated, families, quotas=quotas)
    )
    decision = (
        _mutate(submitted, mutated, settings, added) if rejection is None else _deny(rejection.text)
    )
    if whole and nodes.has_stock_nodes():
        # Kueue and node autoscalers would look for a default such as `nvidia.com/gpucores` on the
        # stock nodes too. The filter applies the defaults on HAMi's nodes.
        decision = replace(decision, spec=None)
    return replace(decision, warnings=_warnings(pod, families))


def _calls_hami_plugin(pod: Pod, whole: DeviceModel, nodes: NodeCache) -> bool:
    """Return whether the kubelet of the pod's node is known to ask HAMi's plugin for its devices."""
    return any(
        needs(pod.spec, name) and nodes.runs_hami(pod.node_name, name) for name in whole.counted
    )


def _admit_privileged(
    pod: Pod, whole: DeviceModel, settings: DeviceSchedulerSettings, nodes: NodeCache
) -> AdmissionDecision:
    """Keep a pod off HAMi's nodes, on which it would see the devices that other pods share.

    It is admitted even without a stock node, because a pool may scale up from zero for it.
    """
    waits = not nodes.has_stock_nodes() and any(needs(pod.spec, name) for name in whole.counted)
    return AdmissionDecision(
        is_allowed=True,
        scheduler_name=settings.scheduler_name,
        annotations=((STOCK_PLUGIN_ONLY, MARK_VERSION),),
        warnings=(NO_STOCK_NODE,) if waits else (),
    )


def _warnings(pod: Pod, families: Families) -> tuple[str, ...]:
    ignored = ignored_annotations(families.values()) if pod.annotations else {}
    ignored[NUMA_ALIGNMENT] = "the pod keeps its cards, whichever NUMA node its CPUs are on"
    return tuple(
        f"annotation {key} has no effect; {remedy}"
        for key, remedy in ignored.items()
        if key in pod.annotations
    )


def _mutate(
    submitted: SubmittedPod,
    mutated: Pod,
    settings: DeviceSchedulerSettings,
    added: Sequence[AdmissionAdditions],
) -> AdmissionDecision:
    is_claimed = any(item.is_claimed for item in added)
    return AdmissionDecision(
        is_allowed=True,
        spec=None if mutated.spec == submitted.pod.spec else mutated.spec,
        scheduler_name=settings.scheduler_name if is_claimed else "",
        runtime_class="" if submitted.has_runtime_class else _runtime_class(added),
        environment=tuple(entry for addition in added for entry in addition.environment),
        default_environment=tuple(entry for item in added for entry in item.default_environment),
        annotations=tuple(entry for addition in added for entry in addition.annotations),
    )


def _runtime_class(added: Sequence[AdmissionAdditions]) -> str:
    return next((item.runtime_class for item in added if item.runtime_class), "")


def _check_pod(
    submitted: SubmittedPod, mutated: Pod, settings: DeviceSchedulerSettings, *, is_claimed: bool
) -> Rejection | None:
    """Reject a pod for HAMi's devices that is privileged, has a node, or depends on /refit."""
    if is_claimed and submitted.privileged:
        return _rejection(
            f"container {submitted.privileged} is privileged; remove securityContext.privileged, "
            "or request only whole devices, on a node with a stock device plugin"
        )
    if is_claimed and mutated.node_name and settings.scheduler_name:
        return _rejection(
            "pod has node assigned; HAMi's devices need the scheduler, so select the node by its "
            "label kubernetes.io/hostname instead"
        )
    alignment = mutated.annotations.get(NUMA_ALIGNMENT, "")
    if is_claimed and alignment.strip().lower() not in ("", "best-effort"):
        return _rejection(
            f"annotation {NUMA_ALIGNMENT}: {alignment!r} is not supported, because this scheduler "
            "does not move pods to the cards of their NUMA node; remove it"
        )
    return None


def _check_requests(mutated: Pod, families: Families) -> Rejection | None:
    """Reject a pod whose device requests are invalid, with the remedy.

    Malformed annotations are allowed, because unlike requests they can be fixed later.
    """
    results = (family.parse_pod_request(mutated) for family in families.values())
    rejections = (item for item in results if isinstance(item, Rejection) and not item.is_error)
    invalid = next(rejections, None)
    if invalid is None:
        return None
    return _rejection(". ".join(part for part in (invalid.text, invalid.detail) if part))


def _rejection(reason: str) -> Rejection:
    return Rejection(rule="Admission", reasons=(reason,))


def allocation_annotations(families: Iterable[DeviceFamily]) -> frozenset[str]:
    """Return the pod annotations that the scheduler writes."""
    return SCHEDULER_ANNOTATIONS.union(*(family.written_annotations() for family in families))


def _reserved_annotation(pod: Pod, families: Families) -> str:
    """Return the pod's first scheduler-owned annotation, or an empty string."""
    if not pod.annotations:
        return ""
    reserved = pod.annotations.keys() & allocation_annotations(families.values())
    if reserved and all(family.parse_pod_request(pod) is None for family in families.values()):
        # Other schedulers use names such as `predicate-time` too, which are harmless without devices.
        reserved = {name for name in reserved if name.startswith(HAMI_PREFIX)}
    return min(reserved, default="")


def _is_other_scheduler(name: str, settings: DeviceSchedulerSettings) -> bool:
    """Return whether this schedulerName belongs to another scheduler."""
    if not name or (name == DEFAULT_SCHEDULER and settings.forces_default_scheduler):
        return False
    return not settings.scheduler_name or name != settings.scheduler_name


def _deny(message: str) -> AdmissionDecision:
    return AdmissionDecision(is_allowed=False, code=FORBIDDEN, message=message)
