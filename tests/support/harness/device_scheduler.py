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
        self.live = DeviceScheduler(self.families, self.settings)
        self.now_s = NOW_S
        self.nodes: dict[str, Node] = {}
        self.versions: dict[str, int] = {}
        self.pods: dict[str, Pod] = {}
        self.faults: dict[type, list[CommandFailed]] = {}
        self.bind_faults: dict[type, list[CommandFailed]] = {}
        self.performed: list[Command] = []
        self.answers: dict[str, str] = {}
        self.tells = True
        self.rejects_cleanup = False
        self.binding_copies_labels = True

    # Users, kubelets and device plugins

    def add(self, *nodes: Node) -> None:
        """Add nodes or change them."""
        for each in nodes:
            self.nodes[each.name] = each
            self.versions[each.name] = self.versions.get(each.name, 0) + 1
            self.perform(self.tell_node(each.name))

    def remove_node(self, name: str) -> None:
        """Delete a node."""
        del self.nodes[name]
        self.perform(self.live.node_gone(name, now_s=self.now_s))

    def annotate(self, name: str, notes: Mapping[str, str | None]) -> None:
        """Change annotations of a node."""
        node = self.nodes[name]
        self.add(replace(node, annotations=merged(node.annotations, notes)))

    def create(self, pod: Pod) -> Pod:
        """Create a pod as admission lets it, or as it is if it exists already."""
        self.pods[pod.uid] = pod
        self.tell_pod(pod.uid)
        return pod

    def change(self, uid: str, **fields: object) -> None:
        """Change a pod as its kubelet does."""
        self.pods[uid] = replace(self.pods[uid], **fields)
        self.tell_pod(uid)

    def delete(self, uid: str) -> None:
        """Delete a pod."""
        self.pods.pop(uid, None)
        self.perform(self.live.pod_gone(uid, now_s=self.now_s))

    def allocate(self, name: str) -> None:
        """Act as the device plugin: allocate for the lock holder and release the lock."""
        value = self.nodes[name].annotations.get(NODE_LOCK)
        if value is None:
            return
        owner = tuple(value.split(",")[1:])
        for uid, pod in list(self.pods.items()):
            if (pod.namespace, pod.name) == owner and not pod.is_finished:
                notes = merged(pod.annotations, {BIND_PHASE: "success"})
                self.change(uid, annotations=notes, phase="Running")
        self.annotate(name, {NODE_LOCK: None})

    # kube-scheduler

    def filter(
        self, pod: Pod, names: Sequence[str] | None = None, *, is_lost: bool = False
    ) -> FilterDecision:
        """Filter a pod and apply the reservation patch, unless it is set to be lost."""
        if pod.uid not in self.pods:
            self.create(pod)
        asked = list(self.nodes) if names is None else list(names)
        answer = self.live.filter(self.pods[pod.uid], asked, now_s=self.now_s)
        self.perform((*answer.commands, *answer.events))
        if answer.patch is not None and (is_lost or not self._is_written(answer.patch)):
            self.perform(self.live.take_back(pod.uid))
            return FilterDecision(error="the annotation could not be written")
        return answer

    def _is_written(self, patch: PatchPod) -> bool:
        return isinstance(self.outcome(patch), CommandSucceeded)

    def bind(self, uid: str, node: str) -> str | None:
        """Bind a pod; return None while the bind is pending."""
        pod = self.pods.get(uid)
        namespace, name = (pod.namespace, pod.name) if pod else ("default", "gone")
        self.answers.pop(uid, None)
        self.perform(
            self.live.bind(uid=uid, namespace=namespace, name=name, node=node, now_s=self.now_s)
        )
        return self.answers.get(uid)

    def fail_bind_without_cleanup(self, uid: str, node: str) -> None:
        """Let a binding fail, and also the patch that would remove the pod's annotations."""
        self.bind_faults[CreateBinding] = [server_error()]
        self.rejects_cleanup = True
        assert self.bind(uid, node)
        self.rejects_cleanup = False
        self.binding_copies_labels = True

    def wait(self, seconds: float) -> None:
        """Advance the clock."""
        self.now_s += seconds
        self.perform(self.live.tick(now_s=self.now_s))

    # Command execution

    def perform(self, commands: Commands) -> None:
        """Execute commands and their follow-up commands."""
        waiting = list(commands)
        while waiting:
            command = waiting.pop(0)
            outcome = self.outcome(command)
            bind = getattr(command, "bind", "")
            if bind and outcome is not None:
                waiting += self.live.outcome(bind, outcome, now_s=self.now_s)

    def outcome(self, command: Command) -> CommandResult | None:
        """Execute one command or its injected failure."""
        self.performed.append(command)
        planned = self.faults.get(type(command))
        if getattr(command, "bind", ""):
            planned = planned or self.bind_faults.get(type(command))
        if not planned:
            return self._done(command)
        failure = planned.pop(0)
        if failure.message == LOST:
            self._done(command)
        return failure

    def _done(self, command: Command) -> CommandResult | None:  # noqa: PLR0911 - one each
        match command:
            case AnswerBind(uid=uid, error=error):
                self.answers[uid] = error
                return None
            case RecordEvent():
                return None
            case PatchNode():
                return self._patched_node(command)
            case PatchPod():
                return self._patched_pod(command)
            case ReadNode(name=name):
                return self._read_node(name)
            case ReadPod(namespace=namespace, name=name):
                return self._read_pod(namespace, name)
            case CreateBinding():
                return self._bound(command)
            case EvictPod():
                return self._evict(command)

    def _evict(self, command: EvictPod) -> CommandResult:
        if command.uid not in self.pods:
            return missing("pod", command.name)
        self.change(command.uid, is_terminating=True)
        return CommandSucceeded()

    def _patched_node(self, command: PatchNode) -> CommandResult:
        node = self.nodes.get(command.name)
        if node is None:
            return missing("node", command.name)
        if command.version and command.version != str(self.versions[command.name]):
            return CommandFailed(fault=FailureKind.CONFLICT, message="the object has been modified")
        self.nodes[command.name] = replace(
            node, annotations=merged(node.annotations, command.annotations)
        )
        self.versions[command.name] += 1
        version = str(self.versions[command.name])
        if self.tells and not command.bind:
            self.perform(self.tell_node(command.name))
        return CommandSucceeded(version=version)

    def _patched_pod(self, command: PatchPod) -> CommandResult:
        if self.rejects_cleanup and not command.bind:
            return server_error()
        pod = self.pods.get(command.uid)
        if pod is None:
            return missing("pod", command.name)
        self.pods[pod.uid] = replace(
            pod,
            annotations=merged(pod.annotations, command.annotations),
            labels=merged(pod.labels, command.labels),
        )
        if self.tells:
            self.tell_pod(pod.uid)
        return CommandSucceeded()

    def _read_node(self, name: str) -> CommandResult:
        if name not in self.nodes:
            return missing("node", name)
        node = self.nodes[name]
        return NodeRead(annotations=node.annotations, version=str(self.versions[name]))

    def _read_pod(self, namespace: str, name: str) -> CommandResult:
        for pod in self.pods.values():
            if (pod.namespace, pod.name) == (namespace, name):
                return PodRead(is_finished=pod.is_finished, node=pod.node_name)
        return missing("pod", name)

    def _bound(self, command: CreateBinding) -> CommandResult:
        pod = self.pods.get(command.uid)
        if pod is None:
            return missing("pod", command.name)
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
        if self.tells:
            self.tell_pod(pod.uid)
        return CommandSucceeded()

    def tell_node(self, name: str) -> Commands:
        """Deliver an informer event for a node."""
        version = str(self.versions[name])
        return self.live.node_seen(self.nodes[name], now_s=self.now_s, version=version)

    def tell_pod(self, uid: str) -> None:
        """Deliver an informer event for a pod."""
        self.perform(
            self.live.pod_seen(self.pods[uid], now_s=self.now_s, version=self.pod_version(uid))
        )

    def pod_version(self, uid: str) -> str:
        """Return an opaque version that changes with the pod's annotations."""
        return repr(self.pods[uid].annotations)

    # Inspection

    def rebuilt(self) -> DeviceScheduler:
        """Return a new scheduler built from the current objects."""
        fresh = DeviceScheduler(self.families, self.settings)
        for name, each in self.nodes.items():
            fresh.node_seen(each, now_s=self.now_s, version=str(self.versions[name]))
        for pod in self.pods.values():
            fresh.pod_seen(pod, now_s=self.now_s)
        return fresh

    def used(self, name: str, family: str = "NVIDIA") -> dict[str, tuple[int, int, int]]:
        """Return slots, memory and cores in use by device of a node, those in use only."""
        return used(self.live, name, family)

    def quota(self, namespace: str) -> dict[str, int]:
        """Return a namespace's usage by resource."""
        return dict(self.live.ledger.quotas.counts().get(namespace, {}))

    def events(self) -> list[str]:
        """Return the events so far, as `Reason: message`."""
        return [f"{e.reason}: {e.message}" for e in self.performed if isinstance(e, RecordEvent)]

    def patches(self, name: str) -> list[PatchNode]:
        """Return the patches of a node so far."""
        return [e for e in self.performed if isinstance(e, PatchNode) and e.name == name]


def used(
    live: DeviceScheduler, name: str, family: str = "NVIDIA"
) -> dict[str, tuple[int, int, int]]:
    """Return slots, memory and cores in use by device of a node, those in use only."""
    row = live.ledger.rows.get(name)
    view = None if row is None else live.ledger.view(row, family)
    if view is None:
        return {}
    pairs = zip(view.inventory.devices, view.uses, strict=True)
    found = {device.id: (use.slots, use.memory_mib, use.cores) for device, use in pairs}
    return {device: use for device, use in found.items() if any(use)}


def gpu_node(
    name: str,
    *cards: Device,
    count: int | None = None,
    notes: Mapping[str, str] | None = None,
) -> Node:
    """Return a node with cards; `count` is its allocatable, by default ten per card."""
    counted = 10 * len(cards) if count is None else count
    others = {"nvidia.com/gpu": counted} if counted else {}
    return node(name, cards=cards, others=others, annotations=notes)


def stored(pod: Pod) -> Pod:
    """Return a pod as admission stores it."""
    answer = admit_pod(pod, both_families())
    assert not isinstance(answer, Rejection), answer.text
    return answer


def merged(before: Mapping[str, str], notes: Mapping[str, str | None]) -> dict[str, str]:
    """Return annotations after a merge patch."""
    return {key: value for key, value in {**before, **notes}.items() if value is not None}


def missing(kind: str, name: str) -> CommandFailed:
    """Return a NotFound failure."""
    return CommandFailed(fault=FailureKind.NOT_FOUND, message=f'{kind}s "{name}" not found')


def server_error(message: str = "apiserver 500") -> CommandFailed:
    return CommandFailed(fault=FailureKind.OTHER, message=message)


def placed_pod(pod: Pod, *, on: str, text: str, **notes: str) -> Pod:
    """Return a pod with an allocation of NVIDIA cards on a node."""
    allocated = {NODE: on, "hami.io/vgpu-devices-allocated": text, **notes}
    return replace(pod, annotations={**pod.annotations, **allocated})


__all__ = ["NOW_S", "SchedulerCluster", "gpu_node", "placed_pod", "resources", "stored"]
