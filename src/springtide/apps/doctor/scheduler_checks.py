"""Checks that the gang scheduler has its nodes' devices to itself, and that Jobs are gangs."""

from collections.abc import Iterator

from springtide.apps.doctor.report import Finding
from springtide.model.gang import GANG_SCHEDULER, VOLCANO_SCHEDULER
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.contested_nodes import find_contests
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.gang_policies.split_jobs import indexed_jobs, split_jobs
from springtide.wire.documents import DecodedInput


def check_schedulers(decoded: DecodedInput) -> Iterator[Finding]:
    if any(pod.spec.scheduler_name == GANG_SCHEDULER for pod in decoded.pods):
        for item in find_contests(decoded.pods, build_cluster_state(decoded), GANG_SCHEDULER):
            yield Finding("schedulers", f"Node/{item.nodes[0]}", item.message, item.remedy)


def check_split_jobs(decoded: DecodedInput, notes: list[str]) -> Iterator[Finding]:
    """Yield the Indexed Jobs behind Volcano that would not be evicted whole."""
    indexed = indexed_jobs(decoded.workloads)
    if not indexed:
        return
    state = build_cluster_state(decoded)
    jobs = build_gang_input(decoded, state, scheduler_name=VOLCANO_SCHEDULER).jobs
    for item in split_jobs(jobs, indexed):
        if item.is_stated:
            notes.append(f"{item.label}: {item.message} That suits only an elastic job.")
        else:
            yield Finding("configuration", item.label, item.message, item.remedy)
