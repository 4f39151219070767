"""Finds the nodes whose devices both the gang scheduler and another scheduler can give out.

Schedulers do not see each other's decisions until the bind, so the kubelet rejects one of two pods,
or two ResourceClaims get one device. Nor can the gang scheduler evict the other scheduler's pods,
or keep them from reserved devices.
"""

from collections.abc import Hashable, Iterable, Iterator
from typing import NamedTuple

import numpy as np
from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.base.taints import SCHEDULER_TAINT
from springtide.engine.placement.account import Account, ResourceAccount
from springtide.engine.placement.demand import Demands, accelerator_demand
from springtide.model.columns import Bool
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.state.cluster_state import ClusterState


class Contest(NamedTuple):
    """The `nodes` that `scheduler` shares with another scheduler, and a `pod` of the other."""

    scheduler: str
    nodes: list[str]
    pod: Pod

    @property
    def message(self) -> str:
        return (
            f"Both {self.scheduler} and {self.pod.spec.scheduler_name} (as for {self.pod.key}) can "
            f"use {join_truncated(self.nodes)}, so a device may be given out twice."
        )

    @property
    def remedy(self) -> str:
        return (
            f"Give {self.scheduler} its own node groups, with the taint "
            f"{SCHEDULER_TAINT}={self.scheduler}:NoSchedule. Its pods must select them, and no other "
            "scheduler's device pods may tolerate the taint."
        )


def find_contests(pods: Iterable[Pod], state: ClusterState, scheduler: str) -> Iterator[Contest]:
    """Yield a contest for each other scheduler, judged by the pods that exist."""
    kinds = _kinds(pods, state)
    others = [pod for pod in kinds if pod.spec.scheduler_name != scheduler]
    if len(others) in {0, len(kinds)}:
        return
    own = np.any(
        [usable_rows(p, state) for p in kinds if p.spec.scheduler_name == scheduler], axis=0
    )
    shared: dict[str, tuple[Pod, Bool]] = {}
    for pod in sorted(others, key=lambda pod: pod.key):
        if (rows := own & usable_rows(pod, state)).any():
            first, earlier = shared.get(pod.spec.scheduler_name, (pod, rows))
            shared[pod.spec.scheduler_name] = first, earlier | rows
    names = state.tables.ledger.names
    for pod, rows in shared.values():
        yield Contest(scheduler, sorted(names[row] for row in np.flatnonzero(rows)), pod)


def _kinds(pods: Iterable[Pod], state: ClusterState) -> list[Pod]:
    """Return one example of each kind of pod that uses devices without HAMi."""
    by_spec = {p.spec: p for p in pods if not (p.is_finished or p.is_daemon or p.is_mirror)}
    demands = Demands(state.tables.framework.devices or DraObjects())
    models, kinds = state.device_models, dict[Hashable, Pod]()
    for spec, pod in by_spec.items():
        if resource := demands.of(pod).resource:
            model = models.select(pod)
            if not (model.lacks_hami or (model.requires_hami and models.device_resources(spec))):
                place = spec.tolerations, spec.node_selector, spec.required_node_terms
                kinds.setdefault((spec.scheduler_name, resource, spec.device_claims, place), pod)
    return list(kinds.values())


def usable_rows(pod: Pod, state: ClusterState) -> Bool:
    """Return the nodes whose devices a pod could get if they were free."""
    tables, count = state.tables, state.tables.ledger.count
    resource, _ = accelerator_demand(pod, tables.framework.devices or DraObjects())
    pod_class = state.classifier.class_of(replace(pod, node_name="", made_claims=()))
    sizes, _ = ResourceAccount(tables, resource).amounts()
    is_usable: Bool = (sizes > 0) & ~tables.table(pod_class).permanent[:count]
    for shortfall, rows in Account(tables, pod_class).shortfalls(np.flatnonzero(is_usable)).items():
        is_usable[rows] = not (shortfall and shortfall.is_lasting)
    return is_usable
