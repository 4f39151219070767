"""The step of a controller that holds pods with a scheduling gate, and whose rules are not known.

Such a controller may wait for room for a whole gang, or for pods that start first. It is blamed
only if the input shows neither reason.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import cache
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.formatting import format_age, join_truncated
from springtide.base.timestamps import parse_timestamp
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.overlay import Overlay
from springtide.model.own_pods import PART_OF_LABEL
from springtide.model.pod import Pod
from springtide.model.step import Delay, DelayKind, Stall, Step
from springtide.model.timeline import Fact, due
from springtide.state.pod_owners import workload_name
from springtide.state.queues.admission import VOLCANO_GATE, AdmittedState
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.facts import Timelines, milestones
from springtide.state.timeline.readiness import is_ready
from springtide.state.timeline.room import Room

_APPLICATION_LABELS: Final = (PART_OF_LABEL, "app.kubernetes.io/instance")
_ENDING_KINDS: Final = frozenset({"Job", "Workflow"})
_REPLACEMENT_GATE: Final = "leaderworkerset.sigs.k8s.io/group-replacement"
"""Holds a new leader until the pods of the group that it replaces are gone."""

_Tie = tuple[str, str]
"""What pods of one namespace have in common if they may be released together, or in turn."""


class _Excuse(NamedTuple):
    """A clause with a good `reason` for a gate, or '', and the latest change among the relatives."""

    reason: str
    changes: Sequence[Fact]


class GateSteps:
    def __init__(
        self,
        state: AdmittedState,
        timelines: Timelines,
        actors: Actors,
        room: Room,
        has_hidden_request: Callable[[Pod], bool],
    ) -> None:
        self._state = state
        self._timelines = timelines
        self._actors = actors
        self._room = room
        self._has_hidden_request = has_hidden_request
        self._tied = cache(self._tied_in)
        self._excuses: dict[object, _Excuse] = {}

    def release(self, pod: Pod) -> Stall | Delay | None:
        """Return the step for a stored pod that Kueue does not hold, unless its gates are young."""
        gates = [gate for gate in pod.spec.scheduling_gates if gate != VOLCANO_GATE]
        created_s = parse_timestamp(pod.created)
        if not (gates and self._actors.is_overdue(Step.UNGATE, created_s)):
            return None
        excuse = self._excuse(pod, gates)
        if not excuse.reason:
            # A reason may have ended a moment ago.
            changes = [*excuse.changes, *self._room.facts(_without_gates(pod))]
            if _REPLACEMENT_GATE in gates:
                # No trace is left of when the old pods ended. Their grace period is like this pod's.
                ended_s = min(created_s + (pod.grace_s or 0), self._timelines.now_s)
                changes.append(due(Step.UNGATE.stage, ended_s))
            domain, has_domain, _ = gates[0].partition("/")
            actor = f"the controller of {domain}" if has_domain else "the gate's controller"
            step = self._actors.judge(
                Step.UNGATE,
                actor,
                self._timelines.of_pod(pod).plus(changes),
                word=f"it has room, but is held by {_named(gates)}",
                remedy=_remedy(pod, actor),
            )
            if isinstance(step, Stall):
                return step
        age = format_age(self._timelines.now_s - created_s)
        text = f"has been held for {age} by {_named(gates)}"
        if excuse.reason:
            text += f", perhaps because {excuse.reason}"
        return Delay(kind=DelayKind.GATE, key="Gate", text=text, pod=pod.key)

    def _excuse(self, pod: Pod, gates: Sequence[str]) -> _Excuse:
        """Pods with the same relatives share the work."""
        domains = tuple(f"{gate.partition('/')[0]}/" for gate in gates)
        tied = self._tied(pod.namespace, domains)
        ties = _ties(pod, domains)
        shared = [tie for tie in ties if len(tied[tie]) > 1] or ties
        key = pod.namespace, domains, frozenset(shared)
        if key not in self._excuses:
            relatives = {other.key: other for tie in shared for other in tied[tie]}
            live = [other for other in relatives.values() if not other.is_finished]
            changes = sorted(milestones(relatives.values()), key=lambda fact: fact.at_s)
            self._excuses[key] = _Excuse(_earlier_pod(live) or self._no_room(live), changes[-1:])
        return self._excuses[key]

    def _no_room(self, relatives: Sequence[Pod]) -> str:
        """Return a clause if the gated pods are not known to all fit."""
        held = [
            _without_gates(pod)
            for pod in relatives
            if pod.spec.scheduling_gates and not pod.is_terminating
        ]
        if any(map(self._has_hidden_request, held)):
            return "of devices that were not evaluated"
        state = self._state
        overlay = Overlay(state.snapshot.ledger)
        with overlay.trial():
            result = fill_nodes(held, state.tables, overlay, state.classifier)
        if not result.unplaced:
            return ""
        if not result.placed:
            return "the input shows no room for it"
        return f"there is room for only {len(result.placed)} of the {len(held)} gated pods"

    def _tied_in(self, namespace: str, domains: tuple[str, ...]) -> dict[_Tie, list[Pod]]:
        tied = defaultdict(list)
        for pod in self._timelines.in_namespace(namespace):
            for tie in _ties(pod, domains):
                tied[tie].append(pod)
        return tied


def _earlier_pod(relatives: Sequence[Pod]) -> str:
    """Return a clause if a pod without a gate may have to start or end first."""
    for pod in relatives:
        if pod.spec.scheduling_gates:
            continue
        if pod.is_terminating:
            return f"pod {pod.name} is still terminating"
        if not is_ready(pod):
            return f"pod {pod.name} is not ready"
        if pod.owner is None or pod.owner.kind in _ENDING_KINDS:
            return f"pod {pod.name} still runs"
    return ""


def _ties(pod: Pod, domains: tuple[str, ...]) -> list[_Tie]:
    """Return its workload, gangs and application, and its labels in the domains of the gates."""
    ties = [("workload", workload_name(pod))]
    ties += (("gang", link.name) for link in pod.gang_links)
    for key, value in pod.labels.items():
        if key in _APPLICATION_LABELS or key.startswith(domains):
            ties.append((key, value))
    return ties


def _without_gates(pod: Pod) -> Pod:
    return replace(pod, spec=replace(pod.spec, scheduling_gates=()))


def _named(gates: Sequence[str]) -> str:
    noun = "gate" if len(gates) == 1 else "gates"
    return f"the scheduling {noun} {join_truncated(list(gates))}"


def _remedy(pod: Pod, actor: str) -> str:
    source = "its log"
    if pod.owner:
        source += f" and the status of {pod.owner.kind} {pod.owner.name}"
    return (
        f"Check that {actor} runs, and read {source}. If no controller is meant to, "
        "remove the gate from the pods yourself."
    )
