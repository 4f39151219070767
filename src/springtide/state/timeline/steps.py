"""Finds the step that a pod waits for, in the order in which a job takes them."""

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

import msgspec

from springtide.base import kueue_keys
from springtide.base.timestamps import parse_timestamp
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.capacity_request import virtual_owner
from springtide.model.event import InputEvent
from springtide.model.gang import GangApi
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.step import Delay, Stall, Step
from springtide.state.pod_owners import PodOwners
from springtide.state.queues.admission import AdmittedState
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.autoscalers import AutoscalerSteps
from springtide.state.timeline.events import PodEvents
from springtide.state.timeline.facts import Timelines
from springtide.state.timeline.kubelet import KubeletSteps
from springtide.state.timeline.names import KUEUE
from springtide.state.timeline.own_pods import OwnPods
from springtide.state.timeline.queues import QueueSteps
from springtide.state.timeline.readiness import is_ready, unready
from springtide.state.timeline.scheduler import SchedulerSteps
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.state.timeline.gates import GateSteps
    from springtide.state.timeline.running import RunSteps
    from springtide.state.timeline.workloads import WorkloadSteps


class PodPrediction(msgspec.Struct, frozen=True, kw_only=True):
    """Where an unscheduled pod would go: it `fits` an existing node, or needs one of a `group`.

    That node is requested already if it `is_upcoming`. A group that is unknown is ''.
    `apparent_room` describes a node whose totals seem to hold the pod; it is None without a plan.
    """

    fits: bool = False
    group: str | None = None
    is_upcoming: bool = False
    apparent_room: str | None = None


class Steps:
    """`is_blocked` says that a pod is known not to start, whichever volumes it gets.

    A pod that `has_hidden_request` needs devices that the filters do not see.
    """

    def __init__(
        self,
        decoded: DecodedInput,
        state: AdmittedState,
        is_blocked: Callable[[Pod], object],
        has_hidden_request: Callable[[Pod], bool],
    ) -> None:
        self._has_hidden_request = has_hidden_request
        self._decoded = decoded
        self._state = state
        self._owners = owners = PodOwners(decoded)
        self.events = events = PodEvents(decoded)
        self.timelines = timelines = Timelines(decoded, owners, events)
        self.actors = actors = Actors(decoded, timelines)
        self._queues = QueueSteps(decoded, owners, timelines, actors)
        self.autoscalers = AutoscalerSteps(decoded, state, timelines, actors)
        self.scheduler = SchedulerSteps(
            decoded, state, timelines, actors, events=events, is_blocked=is_blocked
        )
        self.kubelet = KubeletSteps(decoded, state, timelines, actors, events)
        self.own_pods = OwnPods(timelines, actors, self.kubelet, events)
        self._siblings: dict[object, Stall | Delay | None] = {}

    @cached_property
    def workloads(self) -> WorkloadSteps:
        from springtide.state.timeline.workloads import WorkloadSteps  # noqa: PLC0415 - slow to load

        objects = self._decoded.admission.objects
        return WorkloadSteps(self._owners, self.timelines, self.actors, self.own_pods, objects)

    @cached_property
    def running(self) -> RunSteps:
        from springtide.state.timeline.running import RunSteps  # noqa: PLC0415 - slow to load

        return RunSteps(
            self._decoded,
            self._owners,
            self.timelines,
            self.actors,
            kubelet=self.kubelet,
            own_pods=self.own_pods,
            workloads=self.workloads,
        )

    @cached_property
    def _gates(self) -> GateSteps:
        from springtide.state.timeline.gates import GateSteps  # noqa: PLC0415 - rarely needed

        return GateSteps(
            self._state, self.timelines, self.actors, self.scheduler.room, self._has_hidden_request
        )

    def news(self, pod: Pod) -> list[tuple[str, InputEvent]]:
        """Return a pod's events without the refusals that our companion makes up for."""
        events, stock = self.events.of(pod), self.autoscalers.stock
        if not (events and stock.has_companion(pod, "")):
            return events
        return [
            (label, e) for label, e in events if not stock.is_other_refusal(e.reason, e.message)
        ]

    def stall(self, pod: Pod, prediction: PodPrediction) -> Stall | None:
        """Return the pod's next step, if that is overdue or has failed."""
        step = self.next(pod, prediction)
        return step if isinstance(step, Stall) else None

    def next(self, pod: Pod, prediction: PodPrediction) -> Stall | Delay | None:
        """Return what there is to say about the pod's next step."""
        if pod.is_finished or pod.is_terminating or virtual_owner(pod):
            return None
        if pod.node_name:
            step = self.kubelet.next(pod)
            is_awaited = step is None and not is_ready(pod) and self.running.is_awaited(pod)
            return unready(pod, self.events) if is_awaited else step
        if not self._owners.is_manifest(pod):
            return self._unscheduled(pod, prediction)
        # The missing pods of one role all wait for the same.
        admission = self._state.admissions.get(pod.uid)
        key = pod.owner or pod.key, id(pod.spec), id(pod.labels), prediction, id(admission)
        if key not in self._siblings:
            self._siblings[key] = self._unscheduled(pod, prediction)
        return self._siblings[key]

    def _unscheduled(self, pod: Pod, prediction: PodPrediction) -> Stall | Delay | None:
        admission, is_new = self._state.admissions.get(pod.uid), self._owners.is_manifest(pod)
        entry = self._owners.workload(pod) if is_new else None
        is_stored = not is_new or (entry is not None and not entry.is_manifest)
        gated = self._gated.get(pod.key)
        gates = gated.spec.scheduling_gates if gated else ()
        is_suspended = pod.key in self._decoded.suspended_pods
        # 1. The queue. Nothing else is due for a pod that it holds, or that admission denies.
        step = self._queues.holder(admission) if admission and admission.holds_pods else None
        is_withheld = is_suspended or kueue_keys.has_gate(gates)
        if admission and admission.system == KUEUE and is_stored and is_withheld:
            step = step or self._queues.kueue(pod, admission)
        if step or self._state.holds(pod) or pod.key in self._denied:
            return step
        # 2. The controller creates the pod, and the scheduler binds it once it has its volumes
        # and no gate.
        if gated and not is_withheld:
            step = self._gates.release(gated)
        elif is_stored and not is_withheld:
            step = self._released(pod, prediction)
        step = self.scheduler.unless_absent(step, pod, is_new=is_new)
        volume = self.scheduler.volume(pod, is_stored=not is_new)
        # 3. An autoscaler that does not work also holds up a pod that does not exist yet.
        node = None
        if prediction.group is not None and prediction.is_upcoming:
            node = self.autoscalers.delivered(pod, prediction.group)
        elif prediction.group is not None:
            node = self.autoscalers.requested(pod, prediction.group, prediction.apparent_room)
        elif not prediction.fits:
            node = self.autoscalers.unseen_pool(pod)
        stalls = (item for item in (step, volume, node) if isinstance(item, Stall))
        return next(stalls, step or volume or node)

    def _released(self, pod: Pod, prediction: PodPrediction) -> Stall | Delay | None:
        scheduler = self.scheduler
        group = scheduler.pod_group(pod)
        if group and (group.api, group.phase) == (GangApi.VOLCANO, "Pending"):
            return scheduler.enqueue(pod, group) if prediction.fits else None
        if rejections := self.kubelet.rejections(pod):
            return rejections
        if self._owners.is_manifest(pod) and (entry := self._owners.workload(pod)):
            note = "it has no PodGroup" if scheduler.lacks_group(pod) else ""
            return self.workloads.create(entry, pod, note)
        if prediction.fits and pod.key in self._decoded.owed_labels:
            return self.autoscalers.labelled(pod, scheduler.room.nodes(pod))
        return scheduler.schedule(pod, fits=prediction.fits)

    def leaving(self, pods: Sequence[Pod]) -> Stall | None:
        """Return the step of pods that should be gone, if the room that they hold is enough."""
        if (holder := self.holder_among(self._terminating, pods)) is None:
            return None
        word = f"it is terminating, and still occupies its room on node {holder.node_name}"
        return self.own_pods.leave(holder, word)

    def holder_among(self, leaving: Sequence[Pod], pods: Sequence[Pod]) -> Pod | None:
        """Return one of the `leaving` pods whose room the `pods` need, if they then all fit."""
        state = self._state
        holdings = state.snapshot.ledger.holdings
        leaving = [pod for pod in leaving if pod.uid in holdings]
        if not leaving:
            return None
        overlay = Overlay(state.snapshot.ledger)
        with overlay.trial():
            overlay.release_all([pod.uid for pod in (*pods, *leaving) if pod.uid in holdings])
            result = fill_nodes(pods, state.tables, overlay, state.classifier)
        if result.unplaced:
            return None
        nodes = {node for _, node in result.placed}
        return next((pod for pod in leaving if pod.node_name in nodes), None)

    @cached_property
    def _terminating(self) -> list[Pod]:
        """A pod's deletion timestamp is the end of its grace period."""
        return [
            pod
            for pod in self._decoded.pods
            if pod.is_terminating
            and self.actors.is_overdue(Step.LEAVE, parse_timestamp(pod.deleted))
        ]

    @cached_property
    def _gated(self) -> dict[str, Pod]:
        """Return the pods as they are stored, with the gates that a queue is predicted to remove."""
        return {pod.key: pod for pod in self._decoded.pods if pod.spec.scheduling_gates}

    @cached_property
    def _denied(self) -> set[str]:
        return {pod.key for pod, _ in self._state.snapshot.denied}
