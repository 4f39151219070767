"""The room on the nodes of the flavors that have a topology, as Kueue counts it."""

from collections import Counter
from collections.abc import Sequence

from springtide.base.kueue_keys import WORKLOAD_ANNOTATION
from springtide.engine.kueue.domains import Domains, Placement, link_overlapping
from springtide.engine.placement.classes import bound_amounts
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.kueue import Flavor, KueueObjects, Workload
from springtide.state.kueue.topology import job_keys
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.kueue.topology import read_assignment


class FlavorRoom:
    """The `domains` of each such flavor, less the pods that no Workload's assignment stands for."""

    def __init__(self, decoded: DecodedInput, objects: KueueObjects) -> None:
        self.domains = {
            name: Domains(flavor, objects.topologies[flavor.topology], decoded.nodes)
            for name, flavor in objects.flavors.items()
            if flavor.topology in objects.topologies
        }
        link_overlapping(self.domains.values())
        assigned = {
            (workload.namespace, key)
            for workload in (objects.workloads if self.domains else ())
            if any(item.topology_assignment for item in workload.assignments)
            for key in (workload.name, *workload.owner_uids)
        }
        for pod in decoded.pods if self.domains else ():
            # Kueue waits for the stopping pods of an evicted Workload, and preempts no others.
            is_leaving = pod.is_terminating and WORKLOAD_ANNOTATION in pod.annotations
            if pod.is_finished or is_leaving or not assigned.isdisjoint(job_keys(pod)):
                continue
            for domains in self.domains.values():
                if pod.node_name in domains.leaf_of:
                    stays = pod.is_daemon or pod.is_mirror
                    domains.add_pod(pod.node_name, bound_amounts(pod), is_daemon=stays)

    def placements_of(self, workload: Workload) -> tuple[Placement, ...]:
        """Return the room that Kueue has assigned to a Workload."""
        placements = []
        for item in workload.assignments if self.domains else ():
            domains = next(filter(None, map(self.domains.get, item.flavors)), None)
            # A pod set that has finished gives its room back.
            if domains is None or not (item.topology_assignment and item.count):
                continue
            counts: Counter[int] = Counter()
            try:
                for labels, count in read_assignment(item.topology_assignment):
                    if (leaf := domains.leaf_at(labels)) is not None:
                        counts[leaf] += max(count, 0)
            except MalformedObjectError:
                continue  # `AssignedCapacity` reports it.
            pod_set = next(other for other in workload.pod_sets if other.name == item.name)
            placements.append(Placement(domains, pod_set, counts))
        return tuple(placements)


def growing_flavors(objects: KueueObjects, groups: Sequence[SizedGroup]) -> set[str]:
    """Return the flavors with a topology to which one of these groups may add a node."""
    return {
        name
        for name, flavor in objects.flavors.items()
        if flavor.topology and any(_may_add(group, flavor) for group in groups)
    }


def _may_add(sized: SizedGroup, flavor: Flavor) -> bool:
    if sized.size >= sized.group.max_size and not sized.upcoming:
        return False
    if not isinstance(template := sized.template, NodeTemplate):
        return True
    return any(
        all(
            {**template.node.labels, **variant}.get(key) == value
            for key, value in flavor.node_labels
        )
        for variant in ({}, *template.variants)
    )
