"""Finds the pods that kube-scheduler preempts for a job. It does not wait for a scale-up."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

import msgspec
import numpy as np

from springtide.apps.why.report import Victim
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scheduler.attempt.post_filter import run_post_filters
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.preemption import NodeVictims
from springtide.model.admission import Admission
from springtide.model.capacity_request import virtual_owner
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.gang_jobs import accelerator_request
from springtide.state.pod_owners import workload_name
from springtide.wire.documents import DecodedInput

SEARCHES_MAX: Final = 128
"""Each tries up to a hundred nodes. Further pods are taken not to preempt."""
_OWN_PREEMPTION: Final = frozenset({"volcano", GANG_SCHEDULER})


class Preemption(msgspec.Struct, frozen=True, kw_only=True):
    """The `victims` of a job's pods, and whether that `suffices` for all of them."""

    victims: tuple[Victim, ...]
    suffices: bool


class Preemptions:
    """Schedules the pending pods of a state once, as far as any may preempt."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state

    def of(self, pods: Sequence[Pod]) -> Preemption | None:
        """Return whom a job's pods preempt, if anyone."""
        if not any(_may_preempt(pod, self._state) for pod in pods):
            return None
        victims = (victim for pod in pods for victim in self._bound.get(pod.uid, ()))
        named = _by_workload(victim for victim in victims if not victim.is_terminating)
        suffices = all(pod.uid in self._bound for pod in pods)
        return Preemption(victims=named, suffices=suffices) if named else None

    @cached_property
    def _bound(self) -> dict[str, Sequence[Pod]]:
        """Return the victims of each pod that gets an existing node, by its UID."""
        state, bound = self._state, {}
        queue = sorted(state.snapshot.pending, key=lambda pod: -pod.spec.priority)
        priorities = [pod.spec.priority for pod in queue if _may_preempt(pod, state)]
        scheduler = _Scheduler(state)
        try:
            with scheduler.overlay.trial():
                for pod in queue:
                    if not priorities or pod.spec.priority < priorities[-1]:
                        break
                    victims = scheduler.schedule(pod)
                    if pod.uid in state.snapshot.ledger.holdings:
                        bound[pod.uid] = victims
        finally:
            scheduler.restore()
        return bound


def is_predictable(pod: Pod, state: ClusterState) -> bool:
    """Return whether kube-scheduler decides by itself whom a pod preempts, one pod at a time."""
    return not (
        pod.gang_links
        or pod.spec.scheduler_name in _OWN_PREEMPTION
        or state.classifier.classify(pod).device_requests
    )


def describe_outlook(pod: Pod, decoded: DecodedInput, admission: Admission | None) -> str:
    """Return what a pod's higher priority does with a scheduler that is not predicted."""
    text = "It may start sooner by preempting pods of lower priority"
    if pod.spec.scheduler_name != "volcano":
        return f"{text}."
    from springtide.wire.volcano_rules import volcano_rules  # noqa: PLC0415 - rarely needed

    if not volcano_rules(decoded.config_maps).preempts:
        return "Its priority evicts nothing: Volcano's configuration has no action preempt."
    if admission and not admission.eviction:
        return (
            "Its priority evicts nothing: Volcano preempts only within a queue, and only for a job "
            "that it has found room to enqueue."
        )
    return f"{text}, but the plugin gang protects those that a job needs for its minimum."


def leaving_victims(nominated: Sequence[Pod], pods: Iterable[Pod]) -> tuple[Victim, ...]:
    """Return the victims that have not yet left the nodes to which these pods are nominated."""
    priorities = {pod.nominated_node: pod.spec.priority for pod in nominated}
    return _by_workload(
        pod
        for pod in pods
        if pod.is_terminating
        and not pod.is_finished
        and pod.spec.priority < priorities.get(pod.node_name, pod.spec.priority)
    )


def scheduler_of(pod: Pod) -> str:
    name = pod.spec.scheduler_name
    return name if name in _OWN_PREEMPTION else "kube-scheduler"


def _may_preempt(pod: Pod, state: ClusterState) -> bool:
    # A scheduler that has rejected a pod and nominated no node has found no victims.
    if not pod.spec.may_preempt or pod.scheduled_message or virtual_owner(pod):
        return False
    rows = np.arange(state.snapshot.ledger.count)
    has_lower = state.snapshot.evictable.residents.has_below(pod.spec.priority, rows).any()
    return bool(has_lower) and is_predictable(pod, state)


class _Scheduler:
    """Binds pods one by one. The victims of each are gone before the next."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._evictable = state.snapshot.evictable
        self.overlay = Overlay(state.snapshot.ledger)
        self._residents: dict[int, list[Pod]] = {}
        self._hopeless: set[object] = set()
        self._searches = 0

    def schedule(self, pod: Pod) -> Sequence[Pod]:
        """Bind a pod if it fits, by preemption if need be, and return its victims."""
        state = self._state
        key = state.classifier.classify(pod), pod.spec.priority, pod.spec.may_preempt
        if key in self._hopeless or self._bind(pod):
            return ()
        chosen = self._search(pod) if _may_preempt(pod, state) else None
        if chosen is None:
            self._hopeless.add(key)
            return ()
        residents = self._evictable.residents.on(chosen.row)
        self._residents.setdefault(chosen.row, list(residents))
        uids = {victim.uid for victim in chosen.pods}
        self._evictable.residents.set(chosen.row, [p for p in residents if p.uid not in uids])
        self.overlay.release_all(sorted(uids))
        self._hopeless.clear()
        self._bind(pod)
        return chosen.pods

    def restore(self) -> None:
        for row, pods in self._residents.items():
            self._evictable.residents.set(row, pods)

    def _bind(self, pod: Pod) -> bool:
        state = self._state
        return bool(fill_nodes([pod], state.tables, self.overlay, state.classifier).placed)

    def _search(self, pod: Pod) -> NodeVictims | None:
        self._searches += 1
        if self._searches > SEARCHES_MAX:
            return None
        tables, pod_class = self._state.tables, self._state.classifier.classify(pod)
        # The ledger already counts nominated pods.
        runner = FilterRunner(
            tables.framework_of(pod_class), pod_class.info, overlay=self.overlay, nominated={}
        )
        rows = tables.preemption_candidates(pod_class, below=tables.ledger.count)
        result = run_post_filters(pod, runner, candidates=rows, evictable=self._evictable)
        return result.preempted.victims if result.preempted else None


def _by_workload(pods: Iterable[Pod]) -> tuple[Victim, ...]:
    """Return the victims, those that lose most devices first."""
    devices = defaultdict(list)
    for pod in pods:
        devices[workload_name(pod)].append(accelerator_request(pod.spec)[1])
    victims = (Victim(job=job, pods=len(each), devices=sum(each)) for job, each in devices.items())
    return tuple(sorted(victims, key=lambda victim: (-victim.devices, -victim.pods, victim.job)))
