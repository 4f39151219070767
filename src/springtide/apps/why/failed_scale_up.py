"""The cause for a job that waits because a scale-up has failed."""

from springtide.apps.why.cause import Cause, CauseKind
from springtide.apps.why.report import Verdict
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.model.event import WarningEvent
from springtide.model.pod import Pod
from springtide.state.checks.evidence import quote
from springtide.state.checks.scale_ups import failed_groups
from springtide.wire.documents import DecodedInput


def failed_group(decoded: DecodedInput, obstacle: UnschedulablePods | None) -> Cause | None:
    """Return the cause if only its failure keeps a group from adding a node for these pods."""
    if obstacle is None or not (failed := failed_groups(decoded.scale_ups, obstacle)):
        return None
    name, status = failed[0], decoded.scale_ups[failed[0]]
    return Cause(
        verdict=Verdict.WAITS_FOR_NODES,
        kind=CauseKind.SCALE_UP_FAILED,
        pod=obstacle.pods[0].name,
        group=name,
        failure=status.failure,
        retry_s=status.retry_s,
    )


def failed_for_pod(pod: Pod, event: WarningEvent) -> Cause:
    """Return the cause that an event gives, which names no group."""
    return Cause(
        verdict=Verdict.WAITS_FOR_NODES,
        kind=CauseKind.SCALE_UP_FAILED,
        pod=pod.name,
        failure=f"the autoscaler reports {quote(event.reason, event.message)}",
    )
