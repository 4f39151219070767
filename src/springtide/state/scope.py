"""Which unscheduled pods a report is about, and so which of the input's problems it depends on."""

from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.model.problem import InputProblem
from springtide.state.queues.admission import malformed_queue
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.table import TABLE

_WORKLOADS: Final = frozenset(
    {"Deployment", "ReplicaSet", "StatefulSet", "Workload", *(row.kind for row in TABLE)}
)
_LOCAL_KINDS: Final = frozenset(
    {"LimitRange", "LocalQueue", "PersistentVolumeClaim", "PodDisruptionBudget", "PodGroup"}
    | {"PodTemplate", "ResourceClaimTemplate", "ResourceQuota", "Service", "ServiceAccount"}
    | {"ServingRuntime", "TrainingRuntime"}
)
"""These affect only the pods of their own namespace. Any other kind may affect all pods."""


class Scope(msgspec.Struct, frozen=True, kw_only=True):
    """The unscheduled pods of a `namespace` or of all, or else the pods and jobs that were named.

    `names` are `kind/namespace/name` in lower case. With `is_alone`, the pending pods of other
    namespaces do not even compete.
    """

    namespace: str = ""
    names: frozenset[str] = frozenset()
    is_alone: bool = False

    def covers(self, namespace: str) -> bool:
        """Return whether pods of this namespace may be in the scope. A name can select any."""
        return bool(self.names) or self.namespace in {"", namespace}

    def is_named(self, label: str) -> bool:
        return label.lower() in self.names


def scoped_problems(
    decoded: DecodedInput, problems: tuple[InputProblem, ...], scope: Scope
) -> Iterator[InputProblem]:
    """Yield the problems. Those that cannot change the result for the scope become warnings.

    What prevents the pods of a workload blocks if the scope names it.
    """
    workloads = _WORKLOADS | {item.resource.kind for item in decoded.custom_objects}
    for problem in problems:
        if problem.prevents_pods and scope.is_named(problem.object):
            yield replace(problem, is_blocking=True)
            continue
        if not problem.namespace:
            # A malformed queue blocks through the jobs that depend on it.
            matters = not malformed_queue(problem)
        elif problem.kind in workloads and scope.names:
            matters = scope.is_named(problem.object)
        elif problem.kind in workloads or problem.kind in _LOCAL_KINDS:
            matters = scope.covers(problem.namespace)
        else:
            matters = True
        yield problem if matters else replace(problem, is_blocking=False)
