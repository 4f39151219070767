"""Checks that one scheduler allocates the devices of each of the gang scheduler's nodes."""

from collections.abc import Iterator

from springtide.apps.doctor.report import Finding
from springtide.model.gang import GANG_SCHEDULER
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.contested_nodes import find_contests
from springtide.wire.documents import DecodedInput


def check_schedulers(decoded: DecodedInput) -> Iterator[Finding]:
    if any(pod.spec.scheduler_name == GANG_SCHEDULER for pod in decoded.pods):
        for item in find_contests(decoded.pods, build_cluster_state(decoded), GANG_SCHEDULER):
            yield Finding("schedulers", f"Node/{item.nodes[0]}", item.message, item.remedy)
