"""Replays a trace through the production placement path.

Only the input records are specific to traces. Each pod is classified, filtered, placed by its
device family and recorded in the ledger, as in a live cluster.
"""

from msgspec.structs import replace

from springtide.apps.bench.trace_objects import node_of, numbered_pod, pod_template, pods_of
from springtide.base.clock import Rng
from springtide.engine.placement.best_fit import best_fit
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.trace import NOWHERE, TraceAssignment, TraceRun, TraceWorkload, measure_run
from springtide.model.pod import Pod
from springtide.state.cluster_state import build_cluster_state
from springtide.state.registry import RECOMMENDED_POLICIES, PlacementPolicies
from springtide.wire.documents import DecodedInput


class LivePath:
    """The production placement path, starting from a workload's empty cluster."""

    def __init__(self, workload: TraceWorkload, policies: PlacementPolicies) -> None:
        state = build_cluster_state(
            DecodedInput(nodes=tuple(map(node_of, workload.nodes))),
            policies=replace(policies, device_model="hami"),
        )
        self.ledger = state.snapshot.ledger
        self._classifier = state.classifier
        self._policies = state.policies
        self._tables = state.tables
        self._templates = [pod_template(pod) for pod in workload.pods]

    def schedule(self, pod: Pod) -> Placement | None:
        """Place a pod and record it in the ledger."""
        pod_class = self._classifier.classify(pod)
        self._policies.record_demand(pod_class)
        placement = best_fit(pod_class, self._tables)
        if placement is not None:
            self.ledger.hold(holding_of(pod.uid, pod_class, placement))
        return placement

    def place(self, pod: int, uid: int) -> bool:
        """Place the workload's pod at index `pod` under this UID."""
        return self.schedule(numbered_pod(self._templates[pod], uid)) is not None

    def release(self, uid: int) -> None:
        """Release the pod's resources."""
        self.ledger.release(f"{uid}")


class LiveReplay:
    """A replay of one workload through `LivePath`."""

    def __init__(self, workload: TraceWorkload, policies: PlacementPolicies) -> None:
        self._workload = workload
        self.path = LivePath(workload, policies)
        self._pending = iter(pods_of(workload.pods, workload.arrivals.tolist()))
        self.placed: list[TraceAssignment] = []

    def place(self) -> TraceAssignment:
        """Place the next arrival."""
        placement = self.path.schedule(next(self._pending))
        assignment = (
            TraceAssignment(NOWHERE, ())
            if placement is None
            else TraceAssignment(placement.row, _positions(placement))
        )
        self.placed.append(assignment)
        return assignment

    def run(self) -> TraceRun:
        """Return the result so far."""
        return measure_run(self._workload, self.placed)


def start_production_replay(workload: TraceWorkload, rng: Rng) -> LiveReplay:
    """Start a replay with the recommended policies, which are deterministic."""
    del rng
    return LiveReplay(workload, RECOMMENDED_POLICIES)


def _positions(placement: Placement) -> tuple[int, ...]:
    return tuple(sorted(share.position for _, shares in placement.shares for share in shares))
