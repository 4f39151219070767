"""Finds the half-started groups of pods that waiting does not complete, and whom they block.

Such a group holds nodes, and does not end before its other pods have nodes too. As in the banker's
algorithm, whatever can end is assumed to: first all other jobs, and then each group that this
completes. The groups that are left are stuck.
"""

from collections.abc import Iterable, Sequence
from functools import cache, cached_property
from typing import Final, NamedTuple

from springtide.apps.groups.node_requests import NodeRequests
from springtide.apps.why.causes.emptied_nodes import EmptiedNodes
from springtide.apps.why.causes.idle_cluster import IdleCluster
from springtide.apps.why.causes.job_plan import JobPlan
from springtide.base.clock import Clock
from springtide.engine.placement.account import Account
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation
from springtide.state.partial_groups import PartialGroup, partial_groups
from springtide.state.pod_owners import job_name
from springtide.state.usage.holders import holds_devices

KUEUE_TIMEOUT_S: Final = 35 * 60
"""Kueue evicts a job whose pods are not ready after 30 minutes, unless it is configured otherwise."""
STOPPED_MAX: Final = 4
"""Each further job to stop takes a trial."""

_Groups = frozenset[int]
"""Groups by their places in the list of all."""


class _Holders(NamedTuple):
    """Who keeps their nodes in a trial: some `groups`, and the services if it `has_services`."""

    groups: _Groups
    has_services: bool


class Deadlocks:
    def __init__(self, evaluation: Evaluation, requests: NodeRequests, clock: Clock) -> None:
        self._evaluation = evaluation
        self._requests = requests
        self._clock = clock
        self._emptied = cache(self._emptied_beside)
        self._idle = cache(self._idle_beside)
        self._results: dict[tuple[frozenset[str], int, _Holders], bool] = {}

    def groups_of(self, pods: Iterable[Pod]) -> list[PartialGroup]:
        """Return the half-started groups that wait for any of these pods, the oldest first."""
        if not self._groups:
            return []
        return [self._groups[index] for index in sorted(self._places(pods))]

    def blockers(self, pending: Sequence[Pod]) -> list[PartialGroup]:
        """Return the stuck groups without which a job would start in the end, and with which it does not.

        For a job that is stuck itself, that is about its first group. The youngest blocker is first.
        """
        if not self._stuck:
            return []
        own, pods, needed = self._demand(pending)
        others = self._stuck - own
        if not others or self._may_start(pods, needed, own, self._stuck):
            return []
        if not self._starts(pods, needed, _Holders(own, has_services=False)):
            return []
        state = self._evaluation.released
        rows, nodes = set[int](), state.snapshot.ledger.names
        for pod_class in set(map(state.classifier.classify, pods)):
            rows.update(Account(state.tables, pod_class).usable_rows())
        usable = {nodes[row] for row in rows}
        groups = [self._groups[index] for index in sorted(others, reverse=True)]
        # A group on other nodes may still use the quota of the namespace.
        on_nodes = [g for g in groups if any(pod.node_name in usable for pod in g.bound)]
        return on_nodes or [g for g in groups if g.bound[0].namespace == pods[0].namespace]

    def fewest_to_stop(
        self, pending: Sequence[Pod], blockers: Sequence[PartialGroup]
    ) -> Sequence[PartialGroup]:
        """Return the first few `blockers` that free enough room, or none if that takes many."""
        own, pods, needed = self._demand(pending)
        for count in range(1, min(len(blockers), STOPPED_MAX) + 1):
            stopped = self._places(pod for group in blockers[:count] for pod in group.waiting)
            if self._may_start(pods, needed, own, self._stuck - stopped):
                return blockers[:count]
        return ()

    def is_blocked_by(self, group: PartialGroup, others: Sequence[PartialGroup]) -> bool:
        """Return whether a group is stuck, and any of the `others` is among its blockers."""
        return any(blocker in others for blocker in self.blockers(group.waiting))

    def _demand(self, pending: Sequence[Pod]) -> tuple[_Groups, Sequence[Pod], int]:
        """Return a job's first stuck group, if it has one, and the pods of which so many must start."""
        if own := self._places(pending) & self._stuck:
            group = self._groups[min(own)]
            return frozenset({min(own)}), group.waiting, group.needed
        return frozenset(), pending, len(pending)

    def _places(self, pods: Iterable[Pod]) -> _Groups:
        return frozenset(self._place_of[pod.key] for pod in pods if pod.key in self._place_of)

    @cached_property
    def _groups(self) -> list[PartialGroup]:
        return sorted(partial_groups(self._evaluation.decoded), key=lambda group: group.since_s)

    @cached_property
    def _place_of(self) -> dict[str, int]:
        return {pod.key: index for index, group in enumerate(self._groups) for pod in group.waiting}

    @cached_property
    def _stuck(self) -> _Groups:
        stuck = frozenset(i for i, group in enumerate(self._groups) if not self._is_tended(group))
        while True:
            completed = set()
            for index in stuck:
                group = self._groups[index]
                if self._may_start(group.waiting, group.needed, frozenset({index}), stuck):
                    completed.add(index)
            if not completed:
                return stuck
            stuck -= completed

    def _is_tended(self, group: PartialGroup) -> bool:
        """Return whether a controller is about to complete a group or to end it, or may be."""
        evaluation, pods = self._evaluation, group.waiting
        if any(pod.spec.scheduler_name == GANG_SCHEDULER for pod in pods):
            return True
        if self._requests.uncounted(pods) or any(map(evaluation.state.holds, pods)):
            return True
        if any(pod.spec.scheduling_gates or pod.nominated_node for pod in pods):
            return True
        timelines = evaluation.steps.timelines
        is_timed = timelines.workload(pods[0]) is not None
        return is_timed and timelines.now_s - group.since_s < KUEUE_TIMEOUT_S

    def _may_start(self, pods: Sequence[Pod], needed: int, own: _Groups, stuck: _Groups) -> bool:
        """Return whether some pods may get their nodes while the `stuck` groups keep theirs.

        Services do not end. But pods that cannot start beside them anyway wait for one to shrink.
        """
        has_services = bool(self._services)
        if self._starts(pods, needed, _Holders(stuck, has_services)):
            return True
        if not (has_services and self._starts(pods, needed, _Holders(stuck, has_services=False))):
            return False
        return not self._starts(pods, needed, _Holders(own, has_services))

    def _starts(self, pods: Sequence[Pod], needed: int, holders: _Holders) -> bool:
        """Return False only if it is known that fewer than the `needed` pods get a node."""
        key = frozenset(pod.uid for pod in pods), needed, holders
        if key not in self._results:
            self._results[key] = self._try(pods, needed, holders)
        return self._results[key]

    def _try(self, pods: Sequence[Pod], needed: int, holders: _Holders) -> bool:
        if self._emptied(holders).have_room(pods):
            return True
        idle = self._idle(holders)
        uids = {pod.uid for pod in pods}
        if not uids <= idle.uids:
            idle = self._idle_beside(holders, pods)
        if idle.has_room(pods):
            return True
        plan = JobPlan(idle.evaluation, self._clock, without=idle.uids - uids, counts_nodes=False)
        victims = idle.evaluation.preemptions.victims
        unplaced = [
            p for p in plan.unplaced(pods) if not (p.uid in victims or p.key in plan.blocked)
        ]
        return len(pods) - len(unplaced) >= needed

    def _emptied_beside(self, holders: _Holders) -> EmptiedNodes:
        return EmptiedNodes(self._evaluation, self._staying(holders))

    def _idle_beside(self, holders: _Holders, more: Sequence[Pod] = ()) -> IdleCluster:
        evaluation = self._evaluation
        waiting = [pod for index in sorted(holders.groups) for pod in self._groups[index].waiting]
        growing = {sized.group.name for sized in evaluation.state.snapshot.groups if sized.upcoming}
        autoscalers = evaluation.steps.autoscalers
        is_refused = bool(waiting) and all(map(autoscalers.has_refused, waiting))
        groups = [
            group
            for group in evaluation.decoded.groups
            if group.name in growing or (autoscalers.is_known(group.name) and not is_refused)
        ]
        return IdleCluster(evaluation, [self._staying(holders), waiting, more], groups)

    def _staying(self, holders: _Holders) -> list[Pod]:
        """A service does not make room for one of its groups by giving up another."""
        jobs = {self._groups[index].job for index in holders.groups}
        pods = [pod for index in sorted(holders.groups) for pod in self._groups[index].bound]
        pods += (pod for pod in self._services if holders.has_services or job_name(pod) in jobs)
        return pods

    @cached_property
    def _services(self) -> list[Pod]:
        """Return the pods of services that hold devices, and are in no half-started group."""
        decoded, ledger = self._evaluation.decoded, self._evaluation.state.snapshot.ledger
        idle = {pod.uid for group in self._groups for pod in group.bound}
        pods = []
        for pod in decoded.pods:
            is_serving = pod.facts.is_service and not (pod.is_terminating or pod.uid in idle)
            if is_serving and holds_devices(pod, ledger, decoded.device_objects):
                pods.append(pod)
        return pods
