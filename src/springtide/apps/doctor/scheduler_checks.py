"""Checks that the gang scheduler runs and has its nodes' devices to itself, and the limits behind Volcano."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.doctor.report import Finding
from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.backfill import is_backfilled_with_claims
from springtide.engine.placement.demand import Demands
from springtide.engine.scheduler.dra.extended_resources import extended_names
from springtide.model.gang import GANG_SCHEDULER, VOLCANO_SCHEDULER
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.contested_nodes import find_contests
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.gang_policies.split_jobs import indexed_jobs, split_jobs
from springtide.state.pod_owners import workload_name
from springtide.state.timeline.scheduler_absence import ABSENCE_REMEDY, gang_scheduler_absence
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.installation import Deployment

_REPLACES_VOLCANO: Final = re.compile(rf"gang run.*--scheduler-name[= ]{VOLCANO_SCHEDULER}(?!\S)")


def check_schedulers(decoded: DecodedInput) -> Iterator[Finding]:
    pods = [pod for pod in decoded.pods if pod.spec.scheduler_name == GANG_SCHEDULER]
    if not pods:
        return
    users = sorted({workload_name(pod) for pod in pods if not pod.is_finished})
    if users and (evidence := gang_scheduler_absence(decoded)):
        message = f"It does not run: {evidence}. No new pod of {join_truncated(users)} gets a node."
        yield Finding("schedulers", f"Scheduler/{GANG_SCHEDULER}", message, ABSENCE_REMEDY)
    for item in find_contests(decoded.pods, build_cluster_state(decoded), GANG_SCHEDULER):
        yield Finding("schedulers", f"Node/{item.nodes[0]}", item.message, item.remedy)


def check_volcano_claims(
    decoded: DecodedInput, deployments: Sequence[Deployment], notes: list[str]
) -> Iterator[Finding]:
    """Report what Volcano cannot do for pods whose devices come from DRA."""
    if any(_REPLACES_VOLCANO.search(deployment.arguments) for deployment in deployments):
        return
    live = (pod for pod in decoded.pods if not (pod.is_finished or pod.is_terminating))
    pods = [pod for pod in live if pod.spec.scheduler_name == VOLCANO_SCHEDULER]
    if claiming := sorted({workload_name(pod) for pod in pods if pod.spec.device_claims}):
        notes.append(
            "Volcano evicts nothing to free the devices of a resource claim, whatever the "
            f"priority. That limits {join_truncated(claiming)}. `springtide gang run` can evict "
            "for claims."
        )
    if alone := sorted({workload_name(pod) for pod in pods if is_backfilled_with_claims(pod)}):
        notes.append(
            "Before 1.16.1, Volcano may start pods with claims and no requests one by one, on any "
            f"node with room. To start {join_truncated(alone)} as a gang there, request some CPU."
        )
    backing = Demands(decoded.device_objects).without_plugin(decoded.nodes)
    pending = {workload_name(pod): pod.spec for pod in pods if not pod.node_name}
    for workload, spec in sorted(pending.items()):
        if name := min(extended_names(spec).intersection(backing), default=""):
            message = (
                f"Only the DeviceClass {backing[name].name} supplies {name}. Volcano looks for "
                "it on the nodes, and so never starts these pods."
            )
            remedy = "Let them name a ResourceClaimTemplate instead, or use springtide gang run."
            yield Finding("configuration", workload, message, remedy)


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
