"""Carries out the scheduler's moves of replicas in a simulation."""

from collections.abc import Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.gang.controllers import PodController
from springtide.apps.gang.tenants import ServiceTenant, Tenant
from springtide.apps.gang.workloads import START_S, unbound
from springtide.base.timestamps import format_timestamp
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.services import is_replica
from springtide.model.move import MOVE_ANNOTATION, DeploymentState, Move, MoveStep
from springtide.model.workload import HASH_LABEL

LOAD_S: Final = 600
"""The time from a replica's start until it is ready."""


class Successors(Tenant):
    """Owns the successor pods until their services take them. It must be the last tenant."""

    def __init__(self, controller: PodController, tenants: Sequence[Tenant]) -> None:
        super().__init__(controller)
        self.deployments: dict[str, DeploymentState] = {}
        self._services = {
            tenant.workload.job.workload: tenant
            for tenant in tenants
            if isinstance(tenant, ServiceTenant) and is_replica(tenant.workload.pods[0])
        }
        self._ready_s = inf

    def sync(self, now_s: int) -> bool:
        """Sync the pods, follow the Deployments' counts, and mark the loaded replicas as ready."""
        for key, service in self._services.items():
            count = len(service.controller.pods) + service.controller.missing
            if key not in self.deployments or self.deployments[key].replicas != count:
                self.deployments[key] = DeploymentState(generation=str(now_s), replicas=count)
        is_changed, self._ready_s = super().sync(now_s), inf
        for tenant in (*self._services.values(), self):
            pods = tenant.controller.pods
            for key, pod in pods.items():
                started_s = inf if pod.ready == "True" else tenant.running_s.get(pod.uid, inf)
                ready_s = started_s if started_s == START_S else started_s + LOAD_S
                if ready_s <= now_s:
                    pods[key] = replace(pod, ready="True")
                    # Any other cycle would change the run even if nothing ever moved.
                    is_changed |= bool(self.controller.pods)
                else:
                    self._ready_s = min(self._ready_s, ready_s)
        return is_changed

    def next_event_s(self, now_s: int) -> float:
        return min(super().next_event_s(now_s), self._ready_s)

    def carry_out(self, result: CycleResult, now_s: int) -> bool:
        """Make the writes of a cycle, and return whether there were any."""
        for new in result.new_moves:
            template = unbound(new.replica)
            successor = replace(
                template,
                name=f"{template.name}-successor",
                uid=f"{template.key}@{now_s}",
                owner=None,
                created=format_timestamp(now_s),
                labels={key: text for key, text in template.labels.items() if key != HASH_LABEL},
                annotations={**template.annotations, MOVE_ANNOTATION: str(new.mark)},
            )
            self.controller.pods[successor.key] = successor
        ending = [move for move in result.moves if move.step not in {MoveStep.PLACE, MoveStep.LOAD}]
        for move in ending:
            self._end(move, now_s)
        return bool(result.new_moves or ending)

    def _end(self, move: Move, now_s: int) -> None:
        successor, replica = move.successor, move.replica
        service = self._services[move.mark.workload(successor)]
        if move.step is not MoveStep.JOIN or replica is None:
            self.controller.evict(successor.key, now_s)
            service.tally.counts["undone_moves"] += 1
            return
        # The service knows its pods by their names, so the successor takes over the replica's.
        del self.controller.pods[successor.key]
        service.controller.evict(replica.key, now_s)
        annotations = {k: text for k, text in successor.annotations.items() if k != MOVE_ANNOTATION}
        service.controller.pods[replica.key] = replace(
            replica, uid=successor.uid, node_name=successor.node_name, annotations=annotations
        )
        service.running_s[successor.uid] = self.running_s.pop(successor.uid)
        service.tally.counts["moves"] += 1
