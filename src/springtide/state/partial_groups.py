"""Finds the groups of pods that work only together, and of which only some have a node.

The table of kinds says which pods these are. Where it says nothing, a declared gang does.
"""

from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property
from typing import Final

import msgspec

from springtide.base.timestamps import parse_timestamp
from springtide.model.pod import ALL_PEERS, Pod
from springtide.state.gangs.definition import SUCCEEDED, GangDefinition, define_gangs
from springtide.state.pod_owners import PodOwners, job_name
from springtide.state.present import present_s
from springtide.state.timeline.workloads import RETRY_S_MAX, stored_state
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import Field, to_field
from springtide.wire.k8s.controllers.kind import PeerGroup, WorkloadKind
from springtide.wire.k8s.controllers.operators.jobset import meets_peers
from springtide.wire.k8s.controllers.table import JOB_SET, TABLE, row_of
from springtide.wire.k8s.job_endings import ending_of
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_ROWS: Final = {row.kind: row for row in TABLE}
_JOB: Final = "Job"


class PartialGroup(msgspec.Struct, frozen=True, kw_only=True):
    """Pods that work only together.

    - `job`: `Kind/namespace/name` of their workload.
    - `name`: the group within the job, or '' if the job is one group.
    - `bound`: they hold their nodes, and can do no work yet.
    - `waiting`: they have no node. Some may be still to be created.
    - `needed`: how many more pods need a node before the group works.
    - `since_s`: since when it has been incomplete while holding nodes, or 0 if that is unknown.
    """

    job: str
    name: str
    bound: tuple[Pod, ...]
    waiting: tuple[Pod, ...]
    needed: int
    since_s: float


def partial_groups(decoded: DecodedInput) -> list[PartialGroup]:
    """Return the incomplete groups that hold nodes, however new they are, by job and name."""
    # 1. Start from the pods without a node. Most are independent replicas.
    pods = (*decoded.pods, *decoded.manifests)
    waiting = [pod for pod in pods if _is_waiting(pod) and _may_have_peers(pod)]
    if not waiting:
        return []
    names, namespaces = set(map(job_name, waiting)), {pod.namespace for pod in waiting}
    gangs = {link.name for pod in waiting for link in pod.gang_links}
    by_job: dict[str, list[Pod]] = defaultdict(list)
    for pod in pods:
        if pod.namespace not in namespaces or pod.phase == "Failed":
            continue
        name = job_name(pod)
        if name in names or any(link.name in gangs for link in pod.gang_links):
            by_job[name].append(pod)
    finder = _Finder(decoded)

    # 2. The kind comes first: an elastic job works even below the minimum of its gang.
    found: list[PartialGroup | None] = []
    others: list[Pod] = []
    for job, members in by_job.items():
        # A queue may have thousands of jobs that hold nothing.
        if not any(pod.node_name or pod.gang_links for pod in members):
            continue
        due = finder.due_pods(job, members)
        groups = finder.peer_groups(job, due)
        found += (finder.of_peers(job, group) for group in groups)
        covered = {pod.key for group in groups for pod in group.pods}
        others += (pod for pod in due if pod.key not in covered)

    # 3. Whoever declares a gang says that its minimum works only together.
    declared = define_gangs(others, decoded.pod_groups, allows_missing_groups=True)
    found += map(finder.of_gang, declared)
    return sorted(filter(None, found), key=lambda group: (group.job, len(group.name), group.name))


def _is_waiting(pod: Pod) -> bool:
    return not (pod.node_name or pod.is_finished or pod.is_terminating)


def _may_have_peers(pod: Pod) -> bool:
    if pod.gang_links or pod.operator_facts:
        return True
    if pod.owner is None or pod.owner.kind not in _ROWS:
        return False
    if pod.owner.kind != _JOB or meets_peers(pod):
        return True
    # Its Job may be Volcano's, or a launcher.
    return _row(job_name(pod).partition("/")[0], pod) is not JOB_SET


def _row(kind: str, pod: Pod) -> WorkloadKind | None:
    """Return the rules of a pod's job. A built-in Job has those of a Job in a JobSet."""
    row = _ROWS.get(kind)
    if row and kind == _JOB and row.name_labels[0] not in pod.labels:
        return JOB_SET
    return row


class _Finder:
    def __init__(self, decoded: DecodedInput) -> None:
        self._decoded = decoded
        self._owners = PodOwners(decoded)
        self._stored = {pod.key for pod in decoded.pods if not pod.node_name}

    def due_pods(self, job: str, pods: Sequence[Pod]) -> list[Pod]:
        """Return the pods that a job wants now. One that has ended or is being stopped has none."""
        entry = self._entry(job, pods[0])
        if entry and _is_stopped(entry):
            return []
        due, later = [], dict[WorkloadKey, frozenset[str]]()
        for pod in pods:
            if pod.node_name or pod.key in self._stored:
                due.append(pod)
            # A manifest's pods are only planned, and the job may well work without them.
            elif (owner := self._owners.workload(pod)) and not owner.is_manifest:
                if owner.key not in later:
                    later[owner.key] = _later_roles(owner)
                if row_of(owner.key).role_of(pod.labels) not in later[owner.key]:
                    due.append(pod)
        return due

    def peer_groups(self, job: str, pods: Sequence[Pod]) -> list[PeerGroup]:
        row = _row(job.partition("/")[0], pods[0]) if pods else None
        if row is None:
            return []
        entry, root = self._entry(job, pods[0]), Field(None)
        try:
            if entry and isinstance(entry.workload, schema.CustomResource):
                root = to_field(entry.workload)
            return list(row.peer_groups(root, pods))
        except MalformedObjectError:
            return []

    def of_peers(self, job: str, group: PeerGroup) -> PartialGroup | None:
        # Once one pod has succeeded, the work is ending, or the others do not need each other.
        if any(pod.phase == SUCCEEDED for pod in group.pods):
            return None
        minimum = len(group.pods) if group.minimum == ALL_PEERS else group.minimum
        needed = minimum - sum(bool(pod.node_name) for pod in group.pods)
        return self._partial(job, group.name, group.pods, needed)

    def of_gang(self, gang: GangDefinition) -> PartialGroup | None:
        waiting = next(filter(_is_waiting, gang.members), None)
        if waiting is None or gang.minimum is None or gang.problems:
            return None
        scheduled = sum(bool(pod.node_name) or pod.phase == SUCCEEDED for pod in gang.members)
        return self._partial(job_name(waiting), "", gang.pods, gang.minimum - scheduled)

    def _partial(
        self, job: str, name: str, pods: Sequence[Pod], needed: int
    ) -> PartialGroup | None:
        bound = tuple(pod for pod in pods if pod.node_name and not pod.is_finished)
        waiting = tuple(filter(_is_waiting, pods))
        # While one of its pods is leaving, the group is being replaced.
        if needed <= 0 or not (bound and waiting) or any(pod.is_terminating for pod in pods):
            return None
        since_s = self._since_s(bound, waiting, needed)
        return PartialGroup(
            job=job, name=name, bound=bound, waiting=waiting, needed=needed, since_s=since_s
        )

    def _since_s(self, bound: Sequence[Pod], waiting: Sequence[Pod], needed: int) -> float:
        """Return the later of when it first held a node, and when it began to lack too many pods."""
        held = [parse_timestamp(pod.bound or pod.started) for pod in bound]
        lacking = sorted(filter(None, map(self._waits_since_s, waiting)))
        # An elastic job may have worked while it lacked this many.
        spare = max(0, len(waiting) - needed)
        if not any(held) or len(lacking) <= spare:
            return 0.0
        return max(min(filter(None, held)), lacking[spare])

    def _waits_since_s(self, pod: Pod) -> float:
        """A deleted pod leaves no time behind, so only a refusal dates a pod that is missing."""
        if pod.key in self._stored or pod.owner is None:
            return parse_timestamp(pod.created)
        events = self._decoded.events.get(f"{pod.owner.kind}/{pod.namespace}/{pod.owner.name}", ())
        for event in events:
            is_refusal = event.reason.startswith("FailedCreate") and event.uid == pod.owner.uid
            if is_refusal and self._now_s - event.seen_s <= RETRY_S_MAX:
                return event.first_s
        return 0.0

    @cached_property
    def _now_s(self) -> float:
        return present_s(self._decoded)

    def _entry(self, job: str, pod: Pod) -> WorkloadEntry | None:
        kind, namespace, name = job.split("/", 2)
        if kind == _JOB:
            # Kubernetes and Volcano share the kind's name.
            return self._owners.workload(pod)
        return self._owners.named(kind, namespace, name)


def _is_stopped(entry: WorkloadEntry) -> bool:
    if entry.workload.metadata.deletion_timestamp or ending_of(entry):
        return True
    return stored_state(entry).is_suspended


def _later_roles(entry: WorkloadEntry) -> frozenset[str]:
    """Return the labels of the roles whose pods are created only once others have started."""
    return frozenset(role.label_value for role in stored_state(entry).roles if role.after)
