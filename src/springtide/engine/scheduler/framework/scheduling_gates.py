"""SchedulingGates: a gated pod does not enter the scheduling queue."""

from springtide.engine.scheduler.framework.volume_claims import unresolvable_rejection
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection


def pre_enqueue(spec: PodSpec) -> Rejection | None:
    """Return the PreEnqueue rejection, or None."""
    if not spec.scheduling_gates:
        return None
    gates = " ".join(spec.scheduling_gates)
    return unresolvable_rejection("SchedulingGates", f"waiting for scheduling gates: [{gates}]")
