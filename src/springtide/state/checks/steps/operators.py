"""The step of a workload's controller: to create its pods."""

from collections.abc import Sequence
from functools import cache
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.model.pod import Pod
from springtide.model.step import Stall, Step
from springtide.state.checks.events import PodEvents
from springtide.state.checks.evidence import quote, workload_failure
from springtide.state.checks.steps.actors import Actors
from springtide.state.pod_owners import PodOwners
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.ownership import Ownership
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.workloads import WorkloadEntry

_BUILT_IN: Final = "kube-controller-manager"
_VOLCANO: Final = "batch.volcano.sh"
_OPERATORS: Final = {
    _VOLCANO: "volcano-controller",
    "kubeflow.org": "training-operator|mpi-operator",
    "leaderworkerset.x-k8s.io": "lws-controller",
    "ray.io": "kuberay-operator",
    "serving.kserve.io": "kserve-controller",
    "trainer.kubeflow.org": "trainer-controller",
}
"""The pods of the operators that are not named after their kind, by API group."""
_HAS_PODS: Final = frozenset({"Available", "Ready", "Running"})


class OperatorSteps:
    def __init__(
        self, decoded: DecodedInput, owners: PodOwners, events: PodEvents, actors: Actors
    ) -> None:
        self._decoded = decoded
        self._owners = owners
        self._events = events
        self._actors = actors
        self._ownership = cache(self._ownership_in)

    def stall(self, entry: WorkloadEntry, released_s: float = 0, fact: str = "") -> Stall | None:
        """Return the step for a stored workload that lacks pods. Its queue has `released_s` it.

        `fact` is what to say if the controller has reported nothing.
        """
        key, workload = entry.key, entry.workload
        pods = self._ownership(key.namespace).pods.get(key, ())
        conditions = conditions_of(workload)
        times = [
            workload.metadata.creation_timestamp,
            workload.status.start_time if isinstance(workload, schema.Job) else "",
            *(pod.started or pod.created for pod in pods),
        ]
        since_s = max(released_s, *map(parse_timestamp, times))
        failure = workload_failure(entry, self._owners, self._events, since_s)
        if not failure:
            if not _is_due(entry, pods):
                return None
            # It may have been resumed or restarted since.
            changes = (item.last_transition_time for item in conditions if item.status == "True")
            since_s = max([since_s, *map(parse_timestamp, changes)])
        is_custom = isinstance(workload, schema.CustomResource)
        actor = f"the {key.kind} operator" if is_custom else _BUILT_IN
        operator = _OPERATORS.get(key.group, f"{key.kind.lower()}-(operator|controller)")
        return self._actors.stall(
            Step.CREATE,
            "Volcano's job controller" if key.group == _VOLCANO else actor,
            since_s,
            word=failure or self._last_word(entry) or fact,
            has_failed=bool(failure),
            controller=operator if is_custom and key.kind.isalnum() else _BUILT_IN,
            remedy="Correct what it reports." if failure else "",
        )

    def _last_word(self, entry: WorkloadEntry) -> str:
        for member in self._owners.family(entry):
            for item in conditions_of(member.workload):
                if item.status != "True" and (item.reason or item.message):
                    status = quote(item.reason, item.message)
                    return f"{member.key.label} has {item.type}={item.status}, {status}"
        for label, event in self._events.of_workload(entry):
            return f"{label} reports {quote(event.reason, event.message)}"
        return ""

    def _ownership_in(self, namespace: str) -> Ownership:
        decoded = self._decoded
        workloads = {key: item for key, item in decoded.workloads.items() if key[2] == namespace}
        return Ownership(workloads, (pod for pod in decoded.pods if pod.namespace == namespace))


def _is_due(entry: WorkloadEntry, pods: Sequence[Pod]) -> bool:
    """Return False if a controller may be waiting for a backoff, or for its other pods."""
    workload, row = entry.workload, WORKLOAD_KINDS.get(entry.key[:2])
    if isinstance(workload, schema.Job) and (workload.status.failed or workload.status.succeeded):
        return False
    if pods:
        has_stages = row is not None and row.gang is not None and bool(row.gang.sequential)
        return not has_stages and all(pod.ready == "True" for pod in pods)
    # Otherwise the input has merely left out its pods.
    return not any(c.type in _HAS_PODS and c.status == "True" for c in conditions_of(workload))
