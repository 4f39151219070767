"""Replays through the path of the live scheduler: pods as the API server shows them, all rules, the ledger.

Nothing here is made for traces but the records that go in: each pod is classified, judged by the tables,
placed exactly by its device family and held by the ledger, as a pod of a live cluster is.
"""

from msgspec.structs import replace

from springtide.apps.bench.registered import kind_of, node_of, numbered, pods_of
from springtide.apps.planner.families import SHIPPED, Policies
from springtide.apps.planner.stage import build_cluster_state
from springtide.base.clock import Rng
from springtide.engine.placement.choice import best_fit
from springtide.engine.placement.placing import Placement, holding
from springtide.engine.trace import NOWHERE, Placed, Run, Workload, measured
from springtide.model.pod import Pod
from springtide.wire.documents import Input


class LivePath:
    """The live scheduler's path over the empty cluster of a workload, under these policies."""

    def __init__(self, workload: Workload, policies: Policies) -> None:
        state = build_cluster_state(
            Input(nodes=tuple(map(node_of, workload.nodes))),
            policies=replace(policies, device_model="hami"),
        )
        self.ledger = state.picture.ledger
        self._classifier = state.classifier
        self._policies = state.policies
        self._tables = state.tables
        self._kinds = [kind_of(pod) for pod in workload.pods]

    def schedule(self, pod: Pod) -> Placement | None:
        """Return where a pod goes, and hold it there."""
        pod_class = self._classifier.classify(pod)
        self._policies.see(pod_class)
        placement = best_fit(pod_class, self._tables)
        if placement is not None:
            self.ledger.hold(holding(pod.uid, pod_class, placement))
        return placement

    def place(self, pod: int, uid: int) -> bool:
        """Place the pod with this index in the workload's list, under this number."""
        return self.schedule(numbered(self._kinds[pod], uid)) is not None

    def leave(self, uid: int) -> None:
        """Take the pod with this number off its node."""
        self.ledger.release(f"{uid}")


class LiveReplay:
    """One workload through the live path under these policies, from the empty cluster on."""

    def __init__(self, workload: Workload, policies: Policies) -> None:
        self._workload = workload
        self.path = LivePath(workload, policies)
        self._waiting = iter(pods_of(workload.pods, workload.arrivals.tolist()))
        self.placed: list[Placed] = []

    def place(self) -> Placed:
        """Place the next pod that comes."""
        placement = self.path.schedule(next(self._waiting))
        found = (
            Placed(NOWHERE, ())
            if placement is None
            else Placed(placement.row, _positions(placement))
        )
        self.placed.append(found)
        return found

    def run(self) -> Run:
        """Return what the replay has come to."""
        return measured(self._workload, self.placed)


def shipped(workload: Workload, rng: Rng) -> LiveReplay:
    """Start a replay under the policies that are recommended, which leave nothing to chance."""
    del rng
    return LiveReplay(workload, SHIPPED)


def _positions(placement: Placement) -> tuple[int, ...]:
    return tuple(sorted(share.position for _, shares in placement.shares for share in shares))
