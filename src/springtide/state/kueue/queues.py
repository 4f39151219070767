"""Checks what an input shows of Kueue's queues: whether each admits anything, and what is missing."""

from collections.abc import Iterator, Mapping
from functools import cache, cached_property
from typing import Final

from msgspec.structs import replace

from springtide.base import kueue_keys
from springtide.base.resource_names import is_extended_resource
from springtide.base.selectors import Selector
from springtide.engine.kueue.quota import QuotaNode
from springtide.engine.kueue.requests import charged_requests
from springtide.engine.kueue.scheduler import QueueState, build_queues
from springtide.model.accelerators import WHOLE_DEVICE_RESOURCES
from springtide.model.admission import AdmissionState
from springtide.model.kueue import ClusterQueue, KueueConfig, KueueObjects, Workload
from springtide.model.pod import Pod
from springtide.state.kueue.devices import DeviceCharges
from springtide.state.kueue.refusals import CONFIG_HINT, Refusal, lacking, never, outage, unknown
from springtide.state.kueue.room import FlavorRoom
from springtide.state.pod_owners import PodOwners
from springtide.wire.documents import DecodedInput

_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_PLURALS: Final = {
    "Topology": (f"topologies.{kueue_keys.GROUP}",),
    "AdmissionCheck": ("admissionchecks",),
}


def namespace_labels(
    decoded: DecodedInput, namespace: str, selector: Selector
) -> Mapping[str, str] | None:
    """Return a namespace's labels, or None if the selector reads some that the input lacks."""
    labels = decoded.namespaces.get(namespace)
    if labels is None and any(item.key != _NAME_LABEL for item in selector.requirements):
        return None
    return {**(labels or {}), _NAME_LABEL: namespace}


class KueueQueues:
    """The queues of one input, with the quota that stored Workloads hold."""

    def __init__(self, decoded: DecodedInput) -> None:
        self.objects = objects = decoded.kueue or KueueObjects()
        self.config = decoded.kueue_config or KueueConfig()
        self._decoded = decoded
        self._owners = PodOwners(decoded)
        # Kueue's Workload shares its name with that of Kubernetes.
        self._has_all_workloads = self._is_listed("Workload") and self._is_listed("ClusterQueue")
        room = FlavorRoom(decoded, objects)
        self.states = build_queues(
            objects,
            self.config,
            room.domains,
            room.placements_of,
            has_all_workloads=self._has_all_workloads,
        )
        self._devices = DeviceCharges(decoded, has_all_classes=self._is_listed("DeviceClass"))
        self.resolve = cache(self._resolve)
        self.stopped = cache(self._stopped)
        self.blind_spot = cache(self._blind_spot)

    def with_devices(self, workload: Workload) -> Workload | Refusal:
        """Return a Workload with what Kueue charges for its DRA devices, or why Kueue refuses them.

        A charge that is not known is left to `request_doubt`.
        """
        pod_sets = list(workload.pod_sets)
        for index, pod_set in enumerate(pod_sets):
            if pod_set.requests is not None:
                continue
            charged = self._devices.requests(workload.namespace, pod_set.spec)
            if isinstance(charged, Refusal):
                if charged.state is not AdmissionState.UNKNOWN:
                    return charged
            elif charged is not None:
                pod_sets[index] = replace(pod_set, requests=charged)
        if tuple(pod_sets) == workload.pod_sets:
            return workload
        return replace(workload, pod_sets=tuple(pod_sets))

    def request_doubt(self, workload: Workload, queue: QueueState) -> Refusal | None:
        """Return why it is not known what Kueue charges for a Workload."""
        for pod_set in workload.pod_sets:
            if pod_set.requests is not None:
                continue
            charged = self._devices.requests(workload.namespace, pod_set.spec)
            if isinstance(charged, Refusal):
                return charged
            changed, added = self._unexplained_resources
            if (changed or added) and (
                names := changed.intersection(dict(charged_requests(pod_set.spec, self.config)))
                | added.intersection(resource for _, resource in queue.spec.quotas)
            ):
                cause = (
                    f"Kueue charges other jobs a different amount of {min(names)} than they request"
                )
                return unknown(cause, CONFIG_HINT)
        return None

    def transformation_doubt(self, workload: Workload, queue: QueueState) -> Refusal | None:
        """Return why a request without quota may be charged as another resource."""
        is_recorded = any(item.requests is not None for item in workload.pod_sets)
        if self._decoded.kueue_config or is_recorded or workload.message:
            return None
        uncovered = queue.assigner.smallest_demand(workload.pod_sets).uncovered
        if not uncovered:
            return None
        covered = {resource for _, resource in queue.spec.quotas if is_extended_resource(resource)}
        for pod_set in workload.pod_sets:
            covered.difference_update(dict(charged_requests(pod_set.spec, self.config)))
        # A pool at zero has no node to offer its accelerators.
        invented = covered.difference(self._offered_resources, WHOLE_DEVICE_RESOURCES)
        if not invented:
            return None
        cause = (
            f"ClusterQueue {queue.spec.name} has no quota for {', '.join(uncovered)}, but has one "
            f"for {min(invented)}, which no node offers, so Kueue may transform the request"
        )
        return unknown(cause, CONFIG_HINT)

    @cached_property
    def _offered_resources(self) -> set[str]:
        templates = (group.template for group in self._decoded.groups if group.template)
        return {name for node in (*self._decoded.nodes, *templates) for name, _ in node.allocatable}

    def queue_of(self, pod: Pod, workload: Workload | None = None) -> str:
        """Return the ClusterQueue of a pod, from its Workload or else from labels, or ''."""
        if workload is not None:
            return workload.cluster_queue or self._cluster_queue(pod.namespace, workload.queue)
        owner = self._owners.workload(pod)
        labels = owner.workload.metadata.labels if owner else pod.labels
        name = labels.get(kueue_keys.QUEUE_LABEL) or pod.labels.get(kueue_keys.QUEUE_LABEL, "")
        return pod.labels.get(kueue_keys.ADMITTED_BY) or self._cluster_queue(pod.namespace, name)

    def _resolve(self, namespace: str, name: str) -> QueueState | Refusal:
        """Return the ClusterQueue in which the jobs of a LocalQueue compete."""
        if not name:
            return never(
                "it names no queue, and Kueue manages such jobs too",
                f"Add the label {kueue_keys.QUEUE_LABEL}.",
            )
        local = self.objects.local_queues.get((namespace, name))
        if local is None:
            refusal = self._absent("LocalQueue", f"{namespace}/{name}")
            is_unexpected = refusal.state is AdmissionState.NEVER or self.objects.local_queues
            remedy = f"Create it in namespace {namespace}, or correct the label {kueue_keys.QUEUE_LABEL}."
            is_malformed = f"LocalQueue/{namespace}/{name}" in self.objects.malformed
            return (
                refusal._replace(remedy=remedy) if is_unexpected and not is_malformed else refusal
            )
        if local.stop_policy:
            return _stop(f"LocalQueue {name}", local.stop_policy)
        if stopped := self.stopped(local.cluster_queue):
            return stopped
        queue = self.states[local.cluster_queue]
        return self._namespace_refusal(queue, namespace) or queue

    def _namespace_refusal(self, queue: QueueState, namespace: str) -> Refusal | None:
        selector = queue.spec.namespaces
        labels = namespace_labels(self._decoded, namespace, selector)
        if labels is None:
            cause = f"ClusterQueue {queue.spec.name} selects namespaces by their labels"
            return unknown(cause, kinds=("namespaces",))
        if not selector.matches(labels):
            return lacking(
                f"ClusterQueue {queue.spec.name} does not select namespace {namespace}",
                "Set the queue's namespaceSelector; {} selects all namespaces."
                if selector.is_nothing
                else f"Label the namespace to match {selector}, or change the namespaceSelector.",
            )
        return None

    def _stopped(self, name: str) -> Refusal | None:
        """Return why a ClusterQueue admits nothing, or why that is not known."""
        objects = self.objects
        if self.config.problem:
            return unknown("Kueue's settings are not known", self.config.problem)
        if problem := objects.unusable_queues.get(name):
            return unknown(f"the quota of ClusterQueue {name} is not known", problem)
        queue = objects.cluster_queues.get(name)
        if queue is None:
            return self._absent("ClusterQueue", name)
        if refusal := self._inactive(queue):
            return refusal
        if cause := self._unmodelled.get(self.states[name].node.path[-1]):
            return unknown(f"{cause}, which is not modelled")
        return None

    @cached_property
    def _unmodelled(self) -> dict[QuotaNode, str]:
        """Return, by the root of a tree of queues, an object that may change any admission in it."""
        objects, found = self.objects, dict[QuotaNode, str]()
        for name, queue in self.states.items():
            root, cohort_name = queue.node.path[-1], queue.spec.cohort
            if queue.spec.unmodelled:
                found.setdefault(root, f"ClusterQueue {name} has {queue.spec.unmodelled}")
            while cohort := objects.cohorts.get(cohort_name):
                if cohort.unmodelled:
                    found.setdefault(root, f"Cohort {cohort_name} has {cohort.unmodelled}")
                cohort_name = cohort.parent
        for item in objects.workloads:
            if item.unmodelled:
                name = item.cluster_queue or self._cluster_queue(item.namespace, item.queue)
                if name in self.states:
                    cause = f"Workload {item.namespace}/{item.name} has {item.unmodelled}"
                    found.setdefault(self.states[name].node.path[-1], cause)
        return found

    def _inactive(self, queue: ClusterQueue) -> Refusal | None:
        objects, name = self.objects, queue.name
        if queue.stop_policy:
            return _stop(f"ClusterQueue {name}", queue.stop_policy)
        # What is merely not in the input is a blind spot: the quota may decide without it.
        for refusal in self._absent_references(queue):
            if not refusal.kinds:
                return refusal
        remedy = f"`kubectl describe clusterqueue {name}` shows its conditions."
        for check in queue.checks:
            if check in objects.checks and not objects.checks[check].is_active:
                return outage(f"AdmissionCheck {check} of ClusterQueue {name} is inactive", remedy)
        if queue.inactive and not objects.has_changes:
            return outage(f'ClusterQueue {name} is inactive ("{queue.inactive}")', remedy)
        return None

    def _blind_spot(self, queue: QueueState) -> Refusal | None:
        """Return what the input lacks to be sure that a job which fits the queue is admitted."""
        if refusal := next(self._absent_references(queue.spec), None):
            return refusal
        if self._has_all_workloads:
            return None
        for other in queue.tree:
            name = other.spec.name
            hides_usage = other.spec.reserved is None and name in self._unaccounted_queues
            # Other queues have set aside the Workloads that do not fit.
            hides_head = other.spec.is_strict_fifo and other.spec.pending > self._pending.get(
                name, 0
            )
            if hides_usage or hides_head:
                cause = f"the Workloads of ClusterQueue {name} are not in the input"
                return unknown(cause, kinds=kueue_keys.RESOURCES)
        return None

    def _absent_references(self, queue: ClusterQueue) -> Iterator[Refusal]:
        objects = self.objects
        for name in queue.flavors:
            flavor = objects.flavors.get(name)
            if flavor is None:
                yield self._absent("ResourceFlavor", name)
            elif flavor.topology and flavor.topology not in objects.topologies:
                yield self._absent("Topology", flavor.topology)
        for name in queue.checks:
            if name not in objects.checks:
                yield self._absent("AdmissionCheck", name)

    def _absent(self, kind: str, name: str) -> Refusal:
        if problem := self.objects.malformed.get(f"{kind}/{name}"):
            return unknown(f"{kind} {name} cannot be read", problem)
        if self._is_listed(kind):
            return lacking(f"{kind} {name} does not exist", "Create it, or correct the name.")
        kinds = _PLURALS.get(kind, kueue_keys.RESOURCES)
        return unknown(f"{kind} {name} is not in the input", kinds=kinds)

    def _is_listed(self, kind: str) -> bool:
        decoded = self._decoded
        return kind in decoded.listed_kinds or (decoded.has_all_kinds and decoded.kueue is not None)

    def _cluster_queue(self, namespace: str, name: str) -> str:
        local = self.objects.local_queues.get((namespace, name))
        return local.cluster_queue if local else ""

    @cached_property
    def _pending(self) -> dict[str, int]:
        counts: dict[str, int] = {}
        for workload in self.objects.workloads:
            if not workload.has_quota:
                name = self._cluster_queue(workload.namespace, workload.queue)
                counts[name] = counts.get(name, 0) + 1
        return counts

    @cached_property
    def _unaccounted_queues(self) -> frozenset[str]:
        """Return the ClusterQueues that have running pods, but no Workload that holds quota."""
        # One pod stands for all that agree in what `queue_of` reads.
        running = {
            (
                pod.namespace,
                pod.owner,
                pod.labels.get(kueue_keys.ADMITTED_BY),
                pod.labels.get(kueue_keys.QUEUE_LABEL),
            ): pod
            for pod in self._decoded.pods
            if pod.node_name and not pod.is_finished
        }
        names = set(map(self.queue_of, running.values()))
        return frozenset(names.difference(item.cluster_queue for item in self.objects.workloads))

    @cached_property
    def _unexplained_resources(self) -> tuple[set[str], set[str]]:
        """Return the requests that Kueue has changed, and those that it has added, for no known cause."""
        changed, added = set[str](), set[str]()
        pod_sets = {item for workload in self.objects.workloads for item in workload.pod_sets}
        for pod_set in () if self._decoded.kueue_config else pod_sets:
            if pod_set.requests is not None:
                expected = dict(charged_requests(pod_set.spec, self.config))
                actual = dict(pod_set.requests)
                changed.update(name for name in expected if expected[name] != actual.get(name, 0))
                added.update(actual.keys() - expected.keys())
        return changed, added


def _stop(queue: str, policy: str) -> Refusal:
    return outage(f"{queue} is stopped ({policy})", f"Set the stopPolicy of {queue} to None.")
