"""Kueue's topology-aware scheduling: jobs that need room on nodes, and the room that it assigned."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

import numpy as np
from msgspec.structs import replace

from springtide.base.kueue_keys import (
    ADMISSION_GATE,
    GROUP,
    POD_SET_LABEL,
    TOPOLOGY_GATE,
    WORKLOAD_ANNOTATION,
)
from springtide.engine.placement.classes import PodClassifier, bound_holding, held_amounts
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.placement.tables import ClassTables
from springtide.model.admission import Admission, AdmissionState, PodSetUpdate
from springtide.model.gang import Gang, GangMember
from springtide.model.kueue import KueueObjects, PodSet, PodSetAssignment, Workload
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem, Reach
from springtide.model.topology import TopologyBlock
from springtide.state.gangs.topology import TopologyError, pod_set_blocks
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.kueue.topology import annotated_request, read_assignment, read_request


def with_topology_gangs(
    decoded: DecodedInput, snapshot: ClusterSnapshot, admissions: Sequence[Admission]
) -> tuple[ClusterSnapshot, dict[str, Admission]]:
    """Make a gang of each job that Kueue places by a topology, on its chosen nodes or on new ones.

    Also returns new decisions, by pod UID, on the jobs whose topology cannot be evaluated.
    """
    assert decoded.kueue is not None
    pending = {pod.uid: pod for pod in snapshot.pending}
    stated = {(g.api, g.namespace, g.name) for g in decoded.pod_groups if g.topology}
    previous = {pod.uid: gang for gang in snapshot.gangs for pod in gang.pods}
    gangs: list[Gang] = []
    decisions: dict[str, Admission] = {}
    for admission in admissions:
        if not (pods := [pending[uid] for uid in admission.pods if uid in pending]):
            continue
        first, members = pods[0], tuple(map(GangMember, pods))
        name = first.owner.name if first.owner and pods[1:] else first.name
        gang = Gang(api=GROUP, namespace=first.namespace, name=name, minimum=0, pending=members)
        others = {
            previous[pod.uid].identity: previous[pod.uid] for pod in pods if pod.uid in previous
        }
        if len(others) == 1 and len((other := next(iter(others.values()))).pods) == len(pods):
            gang = other
        error = next(filter(None, (other.error for other in others.values())), "")
        if not stated.isdisjoint(others):
            error = "both Kueue and its PodGroup constrain its topology."
        try:
            block = _job_block(admission.updates, pending, decoded.kueue.topologies)
        except (MalformedObjectError, TopologyError) as failure:
            block, error = None, f"its topology request is invalid: {failure}"
        if error:
            held = replace(admission, state=AdmissionState.UNKNOWN, updates=())
            unknown = replace(held, reason=f"cannot be evaluated: {error.rstrip('.')}")
            decisions |= dict.fromkeys(admission.pods, unknown)
        else:
            minimum = max(gang.minimum, gang.scheduled_count + len(pods))
            gangs.append(replace(gang, minimum=minimum, topology=block))
    # The replicas of one owner can be Workloads of their own.
    counts = Counter(gang.identity for gang in gangs)
    gangs = [g if counts[g.identity] == 1 else replace(g, name=g.pods[0].name) for g in gangs]
    rest = snapshot.without_pending({pod.uid for gang in gangs for pod in gang.pods}).gangs
    # Among equals, the planner must leave a job the nodes that Kueue has chosen for it.
    turns = {uid: 1 if item.lacks_room else -1 for item in admissions for uid in item.pods}
    ordered = tuple(sorted(snapshot.pending, key=lambda pod: turns.get(pod.uid, 0)))
    return replace(snapshot, pending=ordered, gangs=(*rest, *gangs)), decisions


def _job_block(
    updates: Sequence[PodSetUpdate],
    pending: Mapping[str, Pod],
    topologies: Mapping[str, tuple[str, ...]],
) -> TopologyBlock:
    by_topology = defaultdict(list)
    free: list[str] = []
    for update in updates:
        pods = [pending[uid] for uid in update.pods if uid in pending]
        if pods and update.topology:
            raw = update.topology_request
            request = read_request(raw) if raw else annotated_request(pods[0].annotations)
            by_topology[update.topology].append((request, pods))
        else:
            free += (pod.uid for pod in pods)
    blocks: list[TopologyBlock] = []
    for name, pod_sets in by_topology.items():
        if name not in topologies:
            raise TopologyError(f"the Topology {name} is not in the input; add it.")
        blocks += pod_set_blocks(pod_sets, topologies[name])
    return TopologyBlock(pods=tuple(free), blocks=tuple(blocks)).with_spare(0)


class AssignedCapacity:
    """Holds, in the overlay, what admitted Workloads were assigned and their pods do not use yet.

    A pod that waits for Kueue to release it, or that does not exist yet, is nominated to its place.
    """

    def __init__(
        self,
        snapshot: ClusterSnapshot,
        tables: ClassTables,
        classifier: PodClassifier,
        overlay: Overlay,
    ) -> None:
        self._snapshot = snapshot
        self._tables = tables
        self._classifier = classifier
        self._overlay = overlay
        self._rows: dict[tuple[str, ...], dict[tuple[str | None, ...], list[int]]] = {}
        self._nominated: dict[str, Pod] = {}
        self._unbound: dict[tuple[str, str], list[Pod]] = defaultdict(list)
        for pod in (*snapshot.pending, *(pod for pod, _ in snapshot.blocked)):
            if pod.uid not in snapshot.ledger.holdings and not pod.is_terminating:
                for key in job_keys(pod):
                    self._unbound[key].append(pod)

    def hold(self, objects: KueueObjects) -> ClusterSnapshot:
        """Return the snapshot with the nominated pods."""
        snapshot, problems = self._snapshot, []
        for workload in objects.workloads:
            try:
                for assignment in workload.assignments:
                    if assignment.topology_assignment:
                        self._hold_pod_set(workload, assignment, objects)
            except MalformedObjectError as error:
                problems.append(
                    InputProblem(
                        source="",
                        object=f"Workload/{workload.namespace}/{workload.name}",
                        field=error.field,
                        message=f"{error.reason} Its nodes are not reserved.",
                        is_blocking=True,
                        reach=Reach(is_stored=True, holds_room=True),
                    )
                )
        blocked = [entry for entry in snapshot.blocked if entry[0].uid not in self._nominated]
        blocked += [
            (pod, f"is assigned to node {pod.nominated_node} by Kueue")
            for pod in self._nominated.values()
        ]
        return replace(
            snapshot.without_pending(self._nominated) if self._nominated else snapshot,
            blocked=tuple(blocked),
            problems=(*snapshot.problems, *problems),
        )

    def _hold_pod_set(
        self, workload: Workload, assignment: PodSetAssignment, objects: KueueObjects
    ) -> None:
        pod_set = next(item for item in workload.pod_sets if item.name == assignment.name)
        keys = [(workload.namespace, key) for key in (workload.name, *workload.owner_uids)]

        def is_member(pod: Pod) -> bool:
            return any(key in keys for key in job_keys(pod)) and _is_in(pod, pod_set, workload)

        unbound = {pod.uid: pod for key in keys for pod in self._unbound.get(key, ())}
        waiting = [p for p in unbound.values() if p.uid not in self._nominated and is_member(p)]
        slots: list[list[int]] = []
        existing = 0
        for labels, count in read_assignment(assignment.topology_assignment):
            rows, residents = self._domain(labels), self._snapshot.evictable.residents
            # A released pod selects its domain, and is planned like any other.
            released = [pod for pod in waiting if labels.items() <= set(pod.spec.node_selector)]
            waiting = [pod for pod in waiting if pod not in released] if released else waiting
            used = len(released) + sum(is_member(pod) for row in rows for pod in residents.on(row))
            existing += used
            slots += [rows] * min(count - used, assignment.count)
        flavors = (objects.flavors[name] for name in assignment.flavors if name in objects.flavors)
        tolerations = tuple(item for flavor in flavors for item in flavor.tolerations)
        spec = replace(pod_set.spec, tolerations=(*pod_set.spec.tolerations, *tolerations))
        # Pods that have succeeded are not replaced.
        slots = slots[: max(assignment.count - existing, 0)]
        for number, rows in enumerate(sorted(slots, key=lambda rows: not rows)):
            name = f"{workload.name}/{assignment.name}/{number}"
            pod = waiting[number] if number < len(waiting) else None
            uid = pod.uid if pod else f"{workload.namespace}/{name}"
            node = self._take(
                Pod(namespace=workload.namespace, name=name, uid=uid, spec=spec), rows
            )
            if pod and node:
                gates = (
                    g for g in pod.spec.scheduling_gates if g not in {ADMISSION_GATE, TOPOLOGY_GATE}
                )
                ungated = replace(pod.spec, scheduling_gates=tuple(gates))
                self._nominated[uid] = replace(pod, spec=ungated, nominated_node=node)

    def _take(self, pod: Pod, rows: Sequence[int]) -> str:
        """Hold a pod's requests on one of these rows, and return its node, or ''."""
        if len(rows) == 1:
            # The claim stands even while the pods that Kueue preempted are still there.
            self._overlay.hold(bound_holding(pod, rows[0]))
            return self._overlay.ledger.names[rows[0]]
        among = np.array(rows, np.intp)
        filled = fill_nodes([pod], self._tables, self._overlay, self._classifier, among=among)
        return filled.placed[0][1] if filled.placed else ""

    def _domain(self, labels: Mapping[str, str]) -> list[int]:
        keys = tuple(labels)
        if keys not in self._rows:
            self._rows[keys] = defaultdict(list)
            for row, node in enumerate(self._snapshot.ledger.nodes):
                self._rows[keys][tuple(map(node.labels.get, keys))].append(row)
        return self._rows[keys].get(tuple(labels.values()), [])


def job_keys(pod: Pod) -> Iterator[tuple[str, str]]:
    """Yield a pod's namespace with its Workload's name, or with each UID that may own that."""
    if name := pod.annotations.get(WORKLOAD_ANNOTATION):
        yield pod.namespace, name
        return
    yield pod.namespace, pod.uid
    if pod.owner is not None:
        yield pod.namespace, pod.owner.uid


def _is_in(pod: Pod, pod_set: PodSet, workload: Workload) -> bool:
    if name := pod.labels.get(POD_SET_LABEL):
        return name == pod_set.name
    return len(workload.pod_sets) == 1 or held_amounts(pod.spec) == held_amounts(pod_set.spec)
