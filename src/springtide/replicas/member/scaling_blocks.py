"""Says why a leader does not give its workload the count that the load needs."""

import msgspec

from springtide.base.formatting import join_truncated
from springtide.replicas.engine.export import undrained_members
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.model.scaling_events import BlockReason, ScalingBlock
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.wire.services import SELECTOR_IN_MANIFEST, patch_command


class Obstacles(msgspec.Struct, kw_only=True):
    """What the leader last found. `busy` pods have lost their labels, but are not empty."""

    autoscalers: list[str] = []
    services: list[str] = []
    failures: dict[str, str] = {}
    unknown_load: str = ""
    absent: str = ""
    holds: tuple[str, ...] = ()
    busy: list[str] = []

    @property
    def keeps_count(self) -> str:
        """Why no pod may drain, if none may."""
        if self.autoscalers:
            return (
                f"The HorizontalPodAutoscaler {self.autoscalers[0]} scales this workload, so "
                "Springtide leaves the count alone."
            )
        if self.services:
            return (
                f"The Service {self.services[0]} would keep sending work to a draining pod, so the "
                "count does not fall."
            )
        return ""


def find_block(
    found: Obstacles, now: Snapshot, settings: ReplicaSettings, namespace: str
) -> ScalingBlock | None:
    """Return the most urgent block. A fault is reported before it matters."""
    if fault := _find_fault(found, now, namespace):
        return fault
    status, maximum = now.status, settings.limits.maximum
    if status is None:
        return None
    replicas, needed = status.workload_replicas or 0, now.suggestion_up or 0
    if needed > maximum:
        message = f"The load needs more pods than the maximum of {maximum}."
        return ScalingBlock(BlockReason.AT_MAXIMUM, message)
    if now.is_held:
        reasons = " ".join(found.holds) or now.why
        return ScalingBlock(BlockReason.WAITING, f"{reasons} {found.absent}".strip())
    return _find_drain(found, now, status) if replicas > status.expect else None


def _find_fault(found: Obstacles, now: Snapshot, namespace: str) -> ScalingBlock | None:
    if found.autoscalers:
        remedy = "Delete it, or its ScaledObject, to let Springtide scale."
        return ScalingBlock(BlockReason.OTHER_AUTOSCALER, f"{found.keeps_count} {remedy}")
    for failure in found.failures.values():
        remedy = "Check the API server, and apply the Role that springtide replicas inject prints."
        return ScalingBlock(BlockReason.FAILED, f"The count cannot be set. {failure} {remedy}")
    if found.unknown_load:
        return ScalingBlock(BlockReason.LOAD_UNKNOWN, found.unknown_load)
    # While the sidecar rolls out, that change would take the old pods out of service.
    if found.services and not found.absent:
        remedy = (
            f"{SELECTOR_IN_MANIFEST} Otherwise run {patch_command(found.services[0], namespace)}"
        )
        return ScalingBlock(BlockReason.SERVICE_UNCHANGED, f"{found.keeps_count} {remedy}")
    if now.is_frozen:
        message = (
            "A lower count has cut off a pod's work, so no more pods are removed. Find the cause, "
            f"then run springtide replicas resume in the sidecar of {now.name}."
        )
        return ScalingBlock(BlockReason.HELD, message)
    return None


def _find_drain(found: Obstacles, now: Snapshot, status: ScalingStatus) -> ScalingBlock:
    surplus = [
        member
        for member in undrained_members(now.members)
        if member.name in status.victims
        or (now.has_ordinal and (member.index or 0) > status.expect)
    ]
    if draining := sorted({*found.busy, *(member.name for member in surplus if member.is_alive)}):
        message = (
            f"The scale-down to {status.expect} waits for the work on {join_truncated(draining)}."
        )
        return ScalingBlock(BlockReason.DRAINING, message)
    message = f"The scale-down to {status.expect} waits for a pod that is down and may have state."
    return ScalingBlock(BlockReason.WAITING, f"{message} {found.absent}".strip())
