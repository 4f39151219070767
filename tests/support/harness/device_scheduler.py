"""A synchronous in-memory cluster around the extender's scheduler.

Commands run immediately and their effects come back as informer events. Tests inject failures by
command type.
"""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from springtide.base.annotations import BIND_PHASE, NODE, NODE_LOCK
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.extender import (
    AnswerBind,
    Command,
    CommandFailed,
    CommandResult,
    Commands,
    CommandSucceeded,
    CreateBinding,
    DeviceScheduler,
    DeviceSchedulerSettings,
    EvictPod,
    FailureKind,
    FilterDecision,
    NodeRead,
    PatchNode,
    PatchPod,
    PodRead,
    ReadNode,
    ReadPod,
)
from springtide.engine.placement.admission import admit_pod
from springtide.model.device import Device
from springtide.model.event import RecordEvent
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.vendors.ascend import Ascend
from springtide.vendors.nvidia import Nvidia
from tests.support.builders.records import node, resources

NOW_S = 1_767_225_900.0
"""2026-01-01 00:05:00 UTC."""


LOST = "the answer was lost"
"""Marks a failure in which the command took effect but the response was lost."""


def both_families() -> dict[str, DeviceFamily]:
    nvidia, ascend = Nvidia(), Ascend()
    return {nvidia.name: nvidia, ascend.name: ascend}


class SchedulerCluster:
    """API server state and a scheduler that watches it."""

    def __init__(self, settings: DeviceSchedulerSettings | None = None, families=None) -> None:
        self.families = families or both_families()
        self.settings = settings or DeviceSchedulerSettings(scheduler_name="hami-scheduler")
        self.scheduler = DeviceScheduler(self.families, self.settings)
        self.now_s = NOW_S
        self.nodes: dict[str, Node] = {}
        self.versions: dict[str, int] = {}
        self.pods: dict[str, Pod] = {}
        self.failures: dict[type, list[CommandFailed]] = {}
        self.bind_failures: dict[type, list[CommandFailed]] = {}
        self.executed: list[Command] = []
        self.bind_results: dict[str, str] = {}
        self.delivers_events = True
        self.rejects_cleanup = False
        self.binding_copies_labels = True

    # Users, kubelets and device plugins

    def add(self, *nodes: Node) -> None:
        """Add nodes or change them."""
        for added in nodes:
            self.nodes[added.name] = added
            self.versions[added.name] = self.versions.get(added.name, 0) + 1
            self.execute_all(self.notify_node(added.name))

    def remove_node(self, name: str) -> None:
        """Delete a node."""
        del self.nodes[name]
        self.execute_all(self.scheduler.delete_node(name, now_s=self.now_s))

    def annotate(self, name: str, annotations: Mapping[str, str | None]) -> None:
        """Change annotations of a node."""
        node = self.nodes[name]
        self.add(replace(node, annotations=merged(node.annotations, annotations)))

    def create(self, pod: Pod) -> Pod:
        """Create a pod as admission lets it, or as it is if it exists already."""
        self.pods[pod.uid] = pod
        self.notify_pod(pod.uid)
        return pod

    def update_pod(self, uid: str, **fields: object) -> None:
        """Change a pod as its kubelet does."""
        self.pods[uid] = replace(self.pods[uid], **fields)
        self.notify_pod(uid)

    def delete(self, uid: str) -> None:
        """Delete a pod."""
        self.pods.pop(uid, None)
        self.execute_all(self.scheduler.delete_pod(uid, now_s=self.now_s))

    def allocate(self, name: str) -> None:
        """Act as the device plugin: allocate for the lock holder and release the lock."""
        value = self.nodes[name].annotations.get(NODE_LOCK)
        if value is None:
            return
        owner = tuple(value.split(",")[1:])
        for uid, pod in list(self.pods.items()):
            if (pod.namespace, pod.name) == owner and not pod.is_finished:
                annotations = merged(pod.annotations, {BIND_PHASE: "success"})
                self.update_pod(uid, annotations=annotations, phase="Running")
        self.annotate(name, {NODE_LOCK: None})

    # kube-scheduler

    def filter(
        self, pod: Pod, names: Sequence[str] | None = None, *, is_lost: bool = False
    ) -> FilterDecision:
        """Filter a pod and apply the reservation patch, unless it is set to be lost."""
        if pod.uid not in self.pods:
            self.create(pod)
        candidates = list(self.nodes) if names is None else list(names)
        decision = self.scheduler.filter(self.pods[pod.uid], candidates, now_s=self.now_s)
        self.execute_all((*decision.commands, *decision.events))
        if decision.patch is not None and (is_lost or not self._try_patch(decision.patch)):
            self.execute_all(self.scheduler.roll_back(pod.uid))
            return FilterDecision(error="the annotation could not be written")
        return decision

    def _try_patch(self, patch: PatchPod) -> bool:
        return isinstance(self.execute(patch), CommandSucceeded)

    def bind(self, uid: str, node: str) -> str | None:
        """Bind a pod; return None while the bind is pending."""
        pod = self.pods.get(uid)
        namespace, name = (pod.namespace, pod.name) if pod else ("default", "gone")
        self.bind_results.pop(uid, None)
        self.execute_all(
            self.scheduler.bind(
                uid=uid, namespace=namespace, name=name, node=node, now_s=self.now_s
            )
        )
        return self.bind_results.get(uid)

    def fail_bind_without_cleanup(self, uid: str, node: str) -> None:
        """Let a binding fail, and also the patch that would remove the pod's annotations."""
        self.bind_failures[CreateBinding] = [server_error()]
        self.rejects_cleanup = True
        assert self.bind(uid, node)
        self.rejects_cleanup = False
        self.binding_copies_labels = True

    def wait(self, seconds: float) -> None:
        """Advance the clock."""
        self.now_s += seconds
        self.execute_all(self.scheduler.tick(now_s=self.now_s))

    # Command execution

    def execute_all(self, commands: Commands) -> None:
        """Execute commands and their follow-up commands."""
        queue = list(commands)
        while queue:
            command = queue.pop(0)
            outcome = self.execute(command)
            bind = getattr(command, "bind", "")
            if bind and outcome is not None:
                queue += self.scheduler.outcome(bind, outcome, now_s=self.now_s)

    def execute(self, command: Command) -> CommandResult | None:
        """Execute one command or its injected failure."""
        self.executed.append(command)
        planned = self.failures.get(type(command))
        if getattr(command, "bind", ""):
            planned = planned or self.bind_failures.get(type(command))
        if not planned:
            return self._apply(command)
        failure = planned.pop(0)
        if failure.message == LOST:
            self._apply(command)
        return failure

    def _apply(self, command: Command) -> CommandResult | None:
        match command:
            case AnswerBind(uid=uid, error=error):
                self.bind_results[uid] = error
                return None
            case RecordEvent():
                return None
            case PatchNode():
                return self._patch_node(command)
            case PatchPod():
                return self._patch_pod(command)
            case ReadNode(name=name):
                return self._read_node(name)
            case ReadPod():
                return self._read_pod(command)
            case CreateBinding():
                return self._bind_pod(command)
            case EvictPod():
                return self._evict(command)

    def _evict(self, command: EvictPod) -> CommandResult:
        if command.uid not in self.pods:
            return not_found("pod", command.name)
        self.update_pod(command.uid, is_terminating=True)
        return CommandSucceeded()

    def _patch_node(self, command: PatchNode) -> CommandResult:
        node = self.nodes.get(command.name)
        if node is None:
            return not_found("node", command.name)
        if command.version and command.version != str(self.versions[command.name]):
            return CommandFailed(fault=FailureKind.CONFLICT, message="the object has been modified")
        self.nodes[command.name] = replace(
            node, annotations=merged(node.annotations, command.annotations)
        )
        self.versions[command.name] += 1
        version = str(self.versions[command.name])
        if self.delivers_events and not command.bind:
            self.execute_all(self.notify_node(command.name))
        return CommandSucceeded(version=version)

    def _patch_pod(self, command: PatchPod) -> CommandResult:
        if self.rejects_cleanup and not command.bind:
            return server_error()
        pod = self.pods.get(command.uid)
        if pod is None:
            return not_found("pod", command.name)
        self.pods[pod.uid] = replace(
            pod,
            annotations=merged(pod.annotations, command.annotations),
            labels=merged(pod.labels, command.labels),
        )
        if self.delivers_events:
            self.notify_pod(pod.uid)
        return CommandSucceeded()

    def _read_node(self, name: str) -> CommandResult:
        if name not in self.nodes:
            return not_found("node", name)
        node = self.nodes[name]
        return NodeRead(annotations=node.annotations, version=str(self.versions[name]))

    def _read_pod(self, command: ReadPod) -> CommandResult:
        for pod in self.pods.values():
            if pod.key == f"{command.namespace}/{command.name}" and command.uid in {"", pod.uid}:
                return PodRead(
                    is_finished=pod.is_finished, node=pod.node_name, is_admitted=bool(pod.started)
                )
        return not_found("pod", command.name)

    def _bind_pod(self, command: CreateBinding) -> CommandResult:
        pod = self.pods.get(command.uid)
        if pod is None:
            return not_found("pod", command.name)
        if pod.node_name:
            return CommandFailed(
                fault=FailureKind.CONFLICT, message=f"pod {pod.name} is already assigned"
            )
        if command.version not in {"", self.pod_version(pod.uid)}:
            return CommandFailed(fault=FailureKind.CONFLICT, message="the object has been modified")
        self.pods[pod.uid] = replace(
            pod,
            node_name=command.node,
            annotations=merged(pod.annotations, command.annotations),
            labels=merged(pod.labels, command.labels if self.binding_copies_labels else {}),
        )
        if self.delivers_events:
            self.notify_pod(pod.uid)
        return CommandSucceeded()

    def notify_node(self, name: str) -> Commands:
        """Deliver an informer event for a node."""
        version = str(self.versions[name])
        return self.scheduler.update_node(self.nodes[name], now_s=self.now_s, version=version)

    def notify_pod(self, uid: str) -> None:
        """Deliver an informer event for a pod."""
        self.execute_all(
            self.scheduler.update_pod(
                self.pods[uid], now_s=self.now_s, version=self.pod_version(uid)
            )
        )

    def pod_version(self, uid: str) -> str:
        """Return an opaque version that changes with the pod's annotations."""
        return repr(self.pods[uid].annotations)

    # Inspection

    def rebuilt(self) -> DeviceScheduler:
        """Return a new scheduler built from the current objects."""
        fresh = DeviceScheduler(self.families, self.settings)
        for name, existing in self.nodes.items():
            fresh.update_node(existing, now_s=self.now_s, version=str(self.versions[name]))
        for pod in self.pods.values():
            fresh.update_pod(pod, now_s=self.now_s)
        return fresh

    def used(self, name: str, family: str = "NVIDIA") -> dict[str, tuple[int, int, int]]:
        """Return slots, memory and cores in use by device of a node, those in use only."""
        return used(self.scheduler, name, family)

    def quota(self, namespace: str) -> dict[str, int]:
        """Return a namespace's usage by resource."""
        return dict(self.scheduler.ledger.quotas.counts().get(namespace, {}))

    def events(self) -> list[str]:
        """Return the events so far, as `Reason: message`."""
        return [f"{e.reason}: {e.message}" for e in self.executed if isinstance(e, RecordEvent)]

    def patches(self, name: str) -> list[PatchNode]:
        """Return the patches of a node so far."""
        return [e for e in self.executed if isinstance(e, PatchNode) and e.name == name]


def used(
    scheduler: DeviceScheduler, name: str, family: str = "NVIDIA"
) -> dict[str, tuple[int, int, int]]:
    """Return slots, memory and cores in use by device of a node, those in use only."""
    row = scheduler.ledger.rows.get(name)
    view = None if row is None else scheduler.ledger.view(row, family)
    if view is None:
        return {}
    pairs = zip(view.inventory.devices, view.usages, strict=True)
    usages = {device.id: (use.slots, use.memory_mib, use.cores) for device, use in pairs}
    return {device: use for device, use in usages.items() if any(use)}


def gpu_node(
    name: str,
    *cards: Device,
    count: int | None = None,
    annotations: Mapping[str, str] | None = None,
) -> Node:
    """Return a node with cards; `count` is its allocatable, by default their slots."""
    allocatable = sum(card.slots for card in cards) if count is None else count
    others = {"nvidia.com/gpu": allocatable} if allocatable else {}
    return node(name, cards=cards, others=others, annotations=annotations)


def stored(pod: Pod) -> Pod:
    """Return a pod as admission stores it."""
    result = admit_pod(pod, both_families())
    assert not isinstance(result, Rejection), result.text
    return result


def merged(before: Mapping[str, str], annotations: Mapping[str, str | None]) -> dict[str, str]:
    """Return annotations after a merge patch."""
    return {key: value for key, value in {**before, **annotations}.items() if value is not None}


def not_found(kind: str, name: str) -> CommandFailed:
    """Return a NotFound failure."""
    return CommandFailed(fault=FailureKind.NOT_FOUND, message=f'{kind}s "{name}" not found')


def server_error(message: str = "apiserver 500") -> CommandFailed:
    return CommandFailed(fault=FailureKind.OTHER, message=message)


def placed_pod(pod: Pod, *, on: str, text: str, **annotations: str) -> Pod:
    """Return a pod with an allocation of NVIDIA cards on a node."""
    allocated = {NODE: on, "hami.io/vgpu-devices-allocated": text, **annotations}
    return replace(pod, annotations={**pod.annotations, **allocated})


__all__ = ["NOW_S", "SchedulerCluster", "gpu_node", "placed_pod", "resources", "stored"]
