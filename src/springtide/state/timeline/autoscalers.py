"""The steps of a node autoscaler: to request a node, to deliver it, and to label it."""

from collections.abc import Sequence
from functools import cache, cached_property
from itertools import chain
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from springtide.base.annotations import BOOKING_LABEL
from springtide.base.formatting import format_age
from springtide.base.timestamps import parse_timestamp
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.engine.scaleup.events import TRIGGERED
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate, group_nodes
from springtide.model.accelerators import accelerator_family
from springtide.model.node import Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.pod import Pod
from springtide.model.scale_up_delay import scale_up_due_s
from springtide.model.scale_up_status import ScaleUpStatus
from springtide.model.step import Delay, Stall, Step
from springtide.model.timeline import Fact, Mark, Stage, Timeline, due
from springtide.state.autoscaler_statuses import autoscaler_statuses, has_status
from springtide.state.cluster_state import ClusterState
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.containers import REPEATS_MIN
from springtide.state.timeline.device_plugins import plugin_warnings
from springtide.state.timeline.events import FAILED_SCALE_UP, NO_SCALE_UP
from springtide.state.timeline.facts import Timelines
from springtide.state.timeline.names import AUTOSCALER, KARPENTER
from springtide.state.timeline.room import node_facts
from springtide.state.timeline.stock_autoscalers import StockAutoscalers
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pool_kinds import AKS_NODE_POOL, GKE_NODE_POOL

if TYPE_CHECKING:
    from springtide.wire.autoscaler_status import AutoscalerStatus

AFTER_FAILURE: Final = "Wait for the next try, correct the failure, or allow other zones or types."
PRIORITY_MIN: Final = -10
REFUSAL_S: Final = 10 * 60
"""Both repeat their event on a pod every five minutes."""
_EVENTS: Final = frozenset({TRIGGERED, NO_SCALE_UP, FAILED_SCALE_UP, "Nominated"})
_NO_DEVICES: Final = "ResourceNotRegistered"
_PODS: Final = {
    AUTOSCALER: "cluster-autoscaler|springtide-autoscaler",
    KARPENTER: "^karpenter(-[a-z0-9]{4,10}){0,2}$",
}


class AutoscalerSteps:
    def __init__(
        self, decoded: DecodedInput, state: ClusterState, timelines: Timelines, actors: Actors
    ) -> None:
        self._decoded = decoded
        self._snapshot = snapshot = state.snapshot
        self._timelines = timelines
        self._actors = actors
        self._groups = {item.group.name: item for item in snapshot.groups}
        self._usable_nodes = cache(self._usable_in)
        self.stock = StockAutoscalers(decoded, state, actors)

    def actor(self, group: str) -> str:
        """Return who scales a group, or '' if the input shows no autoscaler."""
        template = self._groups[group].template if group in self._groups else None
        if isinstance(template, NodeTemplate) and KARPENTER_POOL in template.node.labels:
            return KARPENTER
        return AUTOSCALER if self._has_autoscaler else ""

    def is_known(self, group: str) -> bool:
        """Return whether the input shows an autoscaler that may serve a group, if only by events."""
        return bool(self.actor(group)) or self._has_events

    def is_shown(self, pod: Pod, group: str) -> bool:
        """Return whether the input shows an autoscaler for a pod's new node, if only by events."""
        return bool(self.actor(group) or self._has_scaled_up or self._timeline(pod, group)[0])

    def has_refused(self, pod: Pod) -> bool:
        """Return whether an autoscaler's latest word on a pod is that it adds no node for it."""
        if not self._has_events:
            return False
        fact = self._timeline(pod, "")[1].word(Stage.NODE)
        return fact is not None and self._is_refusal(fact)

    def outage(self, actor: str) -> str:
        """Return why an autoscaler is not working, as a clause; or '' if the input shows no such thing."""
        if actor == AUTOSCALER and has_status(self._decoded):
            return self._status_problem
        return self._actors.outage(_PODS[actor])

    def requested(self, pod: Pod, group: str, apparent_room: str | None) -> Stall | Delay | None:
        """Return the step for a pod that needs a new node of a group, which may be unknown."""
        status = self._decoded.scale_ups.get(group, ScaleUpStatus())
        actor, timeline = self._timeline(pod, group)
        if not actor:
            return None
        step = self._reported(pod, group, actor, timeline, status)
        # A companion would not help while the autoscaler or its cloud does not work.
        if status.failure or self.outage(actor):
            return step
        word = self.stock.obstacle(pod, group, timeline, apparent_room)
        if not word:
            return step
        remedy = self.stock.remedy(actor, group)
        stall = self._judge(
            Step.ADD_NODE, actor, timeline, word=word, has_failed=True, remedy=remedy
        )
        assert isinstance(stall, Stall)
        is_reported = isinstance(step, Stall) and step.has_failed
        return replace(stall, needs_companion=True, is_predicted=not is_reported)

    def unseen_pool(self, pod: Pod) -> Stall | None:
        """Return the refusal of a pod on HAMi's cards that only a pool of unknown size may fit."""
        if not self.stock.has_unknown_pool:
            return None
        actor, timeline = self._timeline(pod, "")
        fact = timeline.word(Stage.NODE)
        if not (fact and self._is_refusal(fact)):
            return None
        word = self.stock.reported_obstacle(pod, fact.message)
        if not word:
            return None
        remedy = self.stock.remedy(actor, "the empty node group")
        stall = self._judge(
            Step.ADD_NODE, actor, timeline, word=word, has_failed=True, remedy=remedy
        )
        assert isinstance(stall, Stall)
        return replace(stall, needs_companion=True)

    def _reported(
        self, pod: Pod, group: str, actor: str, timeline: Timeline, status: ScaleUpStatus
    ) -> Stall | Delay | None:
        """Return the step by what the autoscaler has done and said."""
        if refused := self._refused(actor, timeline, group, status):
            return refused
        if attempts := timeline.attempts(Stage.NODE):
            # It has asked for a node, however old the pod was then.
            step, timeline = Step.JOIN, timeline.plus([due(Stage.NODE, attempts[-1].at_s)])
        elif actor == AUTOSCALER and pod.spec.priority < PRIORITY_MIN:
            # The cutoff is a flag, so this is only a guess about an autoscaler that has said nothing.
            word = f"by default it adds none for a priority below {PRIORITY_MIN}"
            return self._judge(
                Step.ADD_NODE,
                actor,
                timeline,
                word=word,
                has_failed=True,
                remedy="Raise the priority.",
            )
        else:
            step = Step.ADD_NODE
        is_under_way = status.is_growing or status.requested or status.young
        controller = self._controller(actor)
        if status.failure or (
            is_under_way and not (controller and self._actors.outage(controller))
        ):
            return None
        return self._judge(step, actor, timeline)

    def _refused(
        self, actor: str, timeline: Timeline, group: str, status: ScaleUpStatus
    ) -> Stall | Delay | None:
        """Return the step if the autoscaler's own status or events show that it fails."""
        if problem := self._status_problem if actor == AUTOSCALER else "":
            return self._judge(Step.ADD_NODE, actor, timeline, word=problem, has_failed=True)
        if status.failure:
            word = f"the scale-up of {group} failed: {status.failure}"
            return self._judge(Step.ADD_NODE, actor, timeline, word=word, remedy=AFTER_FAILURE)
        fact = timeline.word(Stage.NODE)
        if fact and self._is_refusal(fact):
            remedy = "Correct what it reports."
            return self._judge(Step.ADD_NODE, actor, timeline, has_failed=True, remedy=remedy)
        return self._repeated(actor, timeline)

    def delivered(self, pod: Pod, group: str) -> Stall | Delay | None:
        """Return the step for a pod that waits for a node of a group that is on its way."""
        status = self._decoded.scale_ups.get(group)
        if not status or not status.stalled:
            return self._repeated(*self._timeline(pod, group))
        name, cause = status.stalled[0]
        ledger = self._snapshot.ledger
        row, word = ledger.rows[name], f"its node {name} reports {cause}"
        remedy = f"Repair or delete node {name}; Karpenter launches no other in its place."
        for resource in filter(
            accelerator_family, pod_requests(pod.spec) if _NO_DEVICES in cause else ()
        ):
            if fault := self._device_causes.fault_on(row, resource, "by its NodeClaim"):
                word = f"it reports {_NO_DEVICES}, as {fault.cause}"
                if fault.repair and not self._device_causes.peer_size(row, resource):
                    remedy = f"A new node would fail alike; {fault.repair}."
        created_s = parse_timestamp(ledger.nodes[row].created)
        timeline = Timeline([due(Stage.NODE, created_s)], self._timelines.now_s)
        return self._actors.judge(
            Step.JOIN, KARPENTER, timeline, word=word, has_failed=True, remedy=remedy
        )

    def labelled(self, pod: Pod, fitting: Sequence[Node]) -> Stall | Delay | None:
        """Return the step for a pod that fits these nodes, one of which needs its booking's label."""
        label = f"{BOOKING_LABEL}={self._decoded.owed_labels[pod.key]}"
        # Nothing was due while the pod waited for a new node.
        first = min(fitting, key=lambda node: node.ready_since or node.created, default=None)
        timeline = self._timelines.of_pod(pod).plus(
            node_facts([first] if first and pod.created else [])
        )
        return self._actors.judge(
            Step.LABEL,
            AUTOSCALER,
            timeline,
            word=f"it selects {label}",
            controller=self._controller(AUTOSCALER),
            remedy="Check that Springtide's autoscaler runs, or put that label on a node with room.",
        )

    def _repeated(self, actor: str, timeline: Timeline) -> Stall | Delay | None:
        """Return the step if nodes have been requested again and again, and none has come."""
        attempts = timeline.attempts(Stage.NODE)
        # Karpenter repeats its event while it waits for one claim. The other writes one for each try.
        claims = {fact.message.partition(",")[0] for fact in attempts}
        since_s = timeline.since_s(Stage.NODE)
        # Of a series that began before the last progress, only the last is known to be later.
        tries = sum(fact.count if fact.first_s >= since_s else 1 for fact in attempts)
        count = len(claims) if actor == KARPENTER else tries
        first_s = max(min((f.first_s for f in attempts), default=0), since_s)
        if count < REPEATS_MIN or not self._actors.is_overdue(Step.JOIN, first_s):
            return None
        age = format_age(timeline.now_s - first_s)
        word = f"it has requested a node {count} times in {age}, and none has joined yet"
        remedy = "Check why new nodes do not join: read the boot log of the latest one."
        return self._judge(Step.JOIN, actor, timeline, word=word, remedy=remedy)

    def _judge(
        self,
        step: Step,
        actor: str,
        timeline: Timeline,
        *,
        word: str = "",
        has_failed: bool = False,
        remedy: str = "",
    ) -> Stall | Delay | None:
        controller = self._controller(actor)
        return self._actors.judge(
            step,
            actor,
            timeline,
            word=word,
            has_failed=has_failed,
            controller=controller,
            remedy=remedy,
        )

    def _controller(self, actor: str) -> str:
        """Return its pods, unless a healthy status says more than they can."""
        is_healthy = actor == AUTOSCALER and has_status(self._decoded) and not self._status_problem
        return "" if is_healthy and self._actors.outage(_PODS[actor]) else _PODS[actor]

    def _timeline(self, pod: Pod, group: str) -> tuple[str, Timeline]:
        """Return the autoscaler that should act for a pod, and the timeline without any other."""
        actor, whole = self.actor(group), self._timelines.of_pod(pod)
        heard = [fact.actor for fact in whole.facts if fact.actor in _PODS]
        # Beside each other, each refuses the pods that the other serves.
        is_shown = self._has_node_pools if actor == KARPENTER else bool(actor)
        if heard and actor not in heard and not is_shown:
            actor = heard[-1]
        facts = whole.facts
        if self.stock.has_companion(pod, group):
            # The other autoscaler goes on refusing the pod while ours gets a node for it.
            facts = [f for f in facts if not self.stock.is_other_refusal(f.reason, f.message)]
            if actor == KARPENTER and AUTOSCALER in heard and not self.outage(KARPENTER):
                actor = AUTOSCALER
        facts = [fact for fact in facts if fact.actor == actor or fact.actor not in _PODS]
        if pod.scheduled_reason != "Unschedulable":
            # Nothing is due before the scheduler has found no node.
            return actor, Timeline((f for f in facts if f.mark is not Mark.DONE), whole.now_s)
        if actor == AUTOSCALER and (due_s := scale_up_due_s(pod)):
            facts.append(due(Stage.NODE, due_s))
        # A node that came and went to other pods shows that the earlier attempts have worked.
        if whole.attempts(Stage.NODE):
            facts += node_facts(self._usable_nodes(group))
        return actor, Timeline(facts, whole.now_s)

    def _usable_in(self, group: str) -> Sequence[Node]:
        source = next((item for item in self._decoded.groups if item.name == group), None)
        status = self._decoded.scale_ups.get(group, ScaleUpStatus())
        nodes = group_nodes(source, self._decoded.nodes) if source else ()
        return [node for node in nodes if node.is_ready and node.name not in dict(status.stalled)]

    def _is_refusal(self, fact: Fact) -> bool:
        if fact.reason == FAILED_SCALE_UP:
            # The status says which groups still work.
            return not has_status(self._decoded)
        return fact.mark is Mark.WARNING and self._timelines.now_s - fact.at_s <= REFUSAL_S

    @cached_property
    def _status_problem(self) -> str:
        """Return why no autoscaler that writes a status is working, as a clause; or ''."""
        return min(map(self._status_outage, autoscaler_statuses(self._decoded)), default="")

    def _status_outage(self, status: AutoscalerStatus) -> str:
        from springtide.wire.autoscaler_status import is_stale  # noqa: PLC0415 - rarely needed

        health, now_s = status.cluster_wide.health, self._timelines.now_s
        if (written_s := parse_timestamp(health.last_probe_time)) and is_stale(status, now_s):
            return f"its status is {format_age(now_s - written_s)} old"
        if health.status == "Unhealthy":
            return (
                "it reports the cluster as Unhealthy, and does nothing until more nodes are ready"
            )
        return status.message and f'it reports "{status.message}"'

    @cached_property
    def _has_scaled_up(self) -> bool:
        events = chain.from_iterable(self._decoded.events.values())
        return any(event.reason == TRIGGERED for event in events)

    @cached_property
    def _has_events(self) -> bool:
        events = chain.from_iterable(self._decoded.events.values())
        return any(event.reason in _EVENTS for event in events)

    @cached_property
    def _has_node_pools(self) -> bool:
        return any(kind == "NodePool" for kind, _, _ in self._decoded.pool_objects)

    @cached_property
    def _has_autoscaler(self) -> bool:
        """GKE and AKS run theirs out of sight, for the pools that turn it on."""
        is_managed = any(
            (kind == AKS_NODE_POOL and value.get("enableAutoScaling"))
            or (kind == GKE_NODE_POOL and (value.get("autoscaling") or {}).get("enabled"))
            for kind, value, _ in self._decoded.pool_objects
        )
        return is_managed or has_status(self._decoded) or bool(self._actors.pods(_PODS[AUTOSCALER]))

    @cached_property
    def _device_causes(self) -> DeviceCauses:
        snapshot, decoded = self._snapshot, self._decoded
        residents = snapshot.evictable.residents
        return DeviceCauses(
            snapshot.ledger,
            residents,
            decoded.device_objects,
            decoded.daemon_sets,
            plugin_warnings(decoded),
        )
