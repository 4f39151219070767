"""What the engine knows of a pod's workload, so that it need not know any operator."""

from typing import Final

import msgspec


class WorkloadFacts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The defaults describe a batch job, and so any kind that is unknown.

    - `is_service`: the pod is kept running, and its workload needs every replica.
    - `is_replica`: any other pod of its owner can take its place.
    - `restarts_with_group`: other pods restart or fail when it goes.
    - `fixed_role`: its role, if the operator defines the roles and not the user.
    """

    is_service: bool = False
    is_replica: bool = False
    restarts_with_group: bool = False
    fixed_role: str = ""


BATCH: Final = WorkloadFacts()
BUILT_IN_FACTS: Final = {
    # The pods of a manifest have the Deployment as their owner.
    "Deployment": WorkloadFacts(is_service=True, is_replica=True),
    "ReplicaSet": WorkloadFacts(is_service=True, is_replica=True),
    "ReplicationController": WorkloadFacts(is_service=True),
    "StatefulSet": WorkloadFacts(is_service=True),
}
"""Kubernetes' own controllers have no operator's row. Their kind says it all."""
