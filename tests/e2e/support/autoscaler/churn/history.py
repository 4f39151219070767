"""Watch events, and the cluster after each of them.

The scheduling rules here cover what the workload uses: node selectors, whole amounts of resources,
and the node affinity of volumes that have the name of their claim. They leave out the label of a
booking, which is the autoscaler's to set: a pod that waits only for that label can run.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from tests.e2e.support.autoscaler.churn.workload import BOOKING_LABEL, TEMPLATES, Phase
from tools.verification.api import Object, name_of

KINDS = ("Node", "Pod", "PersistentVolume")
BOOKING_KINDS = ("Job", "ProvisioningRequest", "CapacityBuffer", "PodTemplate")
DRAIN_TAINT = "ToBeDeletedByClusterAutoscaler"
RETIRED_TAINT = "aws-node-termination-handler/asg-lifecycle-termination"
"""The cloud is replacing the node, whose pods are deleted."""
HELD_TAINT = "springtide.io/held"
CONSUME = "autoscaling.x-k8s.io/consume-provisioning-request"
ORDERED = "example.com/ordered-at"
"""A node annotation with the time at which the cloud was asked for it, where that is known."""
REPLACEMENT = "example.com/replacement"
"""An annotation of the nodes that the cloud has launched by itself, to replace another."""


class Event(NamedTuple):
    """A watch event, the end of a `Phase`, or a `ScaleUp` that a group's provider has accepted."""

    time_s: float
    type: str
    object: Object

    def is_a(self, kind: str, event_type: str | None = None) -> bool:
        return self.object["kind"] == kind and event_type in {None, self.type}

    @property
    def version(self) -> int:
        return int(self.object["metadata"]["resourceVersion"])


class Cluster:
    """The objects that have not finished or been deleted, by name."""

    def __init__(self) -> None:
        self.nodes: dict[str, Object] = {}
        self.pods: dict[str, Object] = {}
        self.volumes: dict[str, Object] = {}
        self.jobs: dict[str, Object] = {}
        self.requests: dict[str, Object] = {}
        self.buffers: dict[str, Object] = {}
        self.templates: dict[str, Object] = {}

    def apply(self, event: Event) -> None:
        item = event.object
        stores = {
            "Node": self.nodes,
            "Pod": self.pods,
            "PersistentVolume": self.volumes,
            "Job": self.jobs,
            "ProvisioningRequest": self.requests,
            "CapacityBuffer": self.buffers,
            "PodTemplate": self.templates,
        }
        store = stores.get(item["kind"], {})
        is_finished = item.get("status", {}).get("phase") in {"Succeeded", "Failed"}
        if event.type == "DELETED" or "deletionTimestamp" in item["metadata"] or is_finished:
            store.pop(name_of(item), None)
        else:
            store[name_of(item)] = item

    def fits(self, pod: Object, node: Object, others: Iterable[Object] = ()) -> bool:
        """Return whether a node has what a pod requires, next to the other pods."""
        labels, amounts = node["metadata"]["labels"], node["status"]["allocatable"]
        claims = [item["persistentVolumeClaim"] for item in pod["spec"].get("volumes", ())]
        affinities = [self.volumes[claim["claimName"]]["spec"]["nodeAffinity"] for claim in claims]
        used = requests(pod)
        for other in others:
            for name, amount in _limits(other).items():
                used[name] += int(amount)
        return (
            all(
                key == BOOKING_LABEL or labels.get(key) == value
                for key, value in pod["spec"]["nodeSelector"].items()
            )
            and all(
                labels.get(expression["key"]) in expression["values"]
                for affinity in affinities
                for expression in affinity["required"]["nodeSelectorTerms"][0]["matchExpressions"]
            )
            and all(amount <= int(amounts.get(name, 0)) for name, amount in used.items())
        )

    def pods_on(self, node: Object) -> list[Object]:
        return [pod for pod in self.pods.values() if node_of(pod) == name_of(node)]

    def runnable(self) -> list[Object]:
        """Return the pods that are bound, fit a new node, or fit the room left on a node."""
        return [
            pod
            for pod in self.pods.values()
            if node_of(pod)
            or any(self.fits(pod, template) for template in TEMPLATES.values())
            or any(self.fits(pod, node, self.pods_on(node)) for node in self.nodes.values())
        ]

    def waiting(self) -> list[Object]:
        """Return the pods that could run and do not."""
        return [
            pod
            for pod in self.runnable()
            if pod["status"]["phase"] != "Running" or node_of(pod) not in self.nodes
        ]

    def suspended(self) -> list[str]:
        """Return the names of the jobs that wait for their request."""
        return [name for name, job in self.jobs.items() if job["spec"].get("suspend")]

    def spare(self) -> list[Object]:
        """Return the pods that the buffers ask room for."""
        return [
            self.templates[buffer["spec"]["podTemplateRef"]["name"]]["template"]
            for buffer in self.buffers.values()
            for _ in range(buffer["spec"]["replicas"])
        ]

    def lacks_spare_room(self) -> bool:
        nodes = [node for node in self.nodes.values() if RETIRED_TAINT not in taints(node)]
        return any(
            not any(self.fits(pod, node, self.pods_on(node)) for node in nodes)
            for pod in self.spare()
        )

    def is_settled(self) -> bool:
        """Nothing is pending, starting, about to finish or marked for removal."""
        return not (
            self.waiting()
            or self.suspended()
            or self.lacks_spare_room()
            or any(taints(node) - {HELD_TAINT} for node in self.nodes.values())
            or any(
                pod["metadata"]["ownerReferences"][0]["kind"] == "Job" and not consumed(pod)
                for pod in self.pods.values()
            )
        )


def phase_end(phase: Phase, time_s: float, version: int) -> Event:
    metadata = {"name": phase.name, "resourceVersion": version}
    marker = {"kind": "Phase", "metadata": metadata, "failingGroup": phase.failing_group}
    return Event(time_s, "ENDED", marker)


def scale_up(group: str, time_s: float, version: int) -> Event:
    metadata = {"name": group, "resourceVersion": version}
    return Event(time_s, "ADDED", {"kind": "ScaleUp", "metadata": metadata})


def replay(history: Iterable[Event]) -> Iterator[tuple[Event, Cluster]]:
    """Yield each event with the cluster after it. The cluster is changed in place."""
    cluster = Cluster()
    for event in history:
        cluster.apply(event)
        yield event, cluster


def in_commit_order(events: Iterable[Event]) -> list[Event]:
    """Merge several watches. All kinds share one etcd, so their resource versions compare."""
    history, time_s = [], 0.0
    for event in sorted(events, key=lambda event: event.version):
        time_s = max(time_s, event.time_s)
        history.append(event._replace(time_s=time_s))
    return history


def evictions(history: Iterable[Event]) -> dict[int, Object]:
    """Return the evicted pods by the index of their eviction. A dry run leaves no trace."""
    first = {}
    for index, event in enumerate(history):
        conditions = event.object["status"].get("conditions", ()) if event.is_a("Pod") else ()
        if any(condition.get("reason") == "EvictionByEvictionAPI" for condition in conditions):
            first.setdefault(name_of(event.object), (index, event.object))
    return dict(first.values())


def node_of(pod: Object) -> str | None:
    return pod["spec"].get("nodeName")


def is_bought(event: Event) -> bool:
    """Return whether an event is the arrival of a node that the autoscaler has asked for."""
    annotations = event.object["metadata"].get("annotations", {})
    return event.is_a("Node", "ADDED") and REPLACEMENT not in annotations


def is_replacement(event: Event) -> bool:
    return event.is_a("Node", "ADDED") and not is_bought(event)


def consumed(pod: Object) -> str | None:
    """Return the name of the request that a pod belongs to."""
    return pod["metadata"].get("annotations", {}).get(CONSUME)


def is_provisioned(request: Object) -> bool:
    conditions = request.get("status", {}).get("conditions", ())
    return any((item["type"], item["status"]) == ("Provisioned", "True") for item in conditions)


def requests(pod: Object) -> Counter[str]:
    return Counter({name: int(amount) for name, amount in _limits(pod).items()})


def _limits(pod: Object) -> dict[str, str]:
    return pod["spec"]["containers"][0]["resources"]["limits"]


def taints(node: Object) -> set[str]:
    return {taint["key"] for taint in node["spec"].get("taints", ())}
