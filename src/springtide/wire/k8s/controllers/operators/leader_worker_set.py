"""LeaderWorkerSet."""

from collections.abc import Iterator, Sequence
from typing import Final

from springtide.model.pod import Pod
from springtide.wire.k8s.controllers.desired import Caveat, Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.kind import (
    ChildSpec,
    PeerGroup,
    Precondition,
    WorkloadKind,
    pods_by,
)

_GROUP_INDEX: Final = "leaderworkerset.sigs.k8s.io/group-index"
# A StatefulSet labels its pods with its name and a hash, which mostly has 10 characters.
_STATEFUL_SET_NAME_MAX: Final = 52
_HASH_SHORTFALL_MAX: Final = 2


class LeaderWorkerSet(WorkloadKind, frozen=True):
    def preconditions(self, root: Field, roles: Sequence[WorkloadRole]) -> Iterator[Precondition]:
        # As its `PodReconciler`, which creates the workers of each leader.
        if root["spec.startupPolicy"].value == "LeaderReady":
            yield "worker", "leader", Milestone.READY
        elif any(map(root.passes, self.unsupported)):
            yield "worker", "leader", Milestone.SCHEDULED

    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        for index, members in pods_by(pods, lambda pod: pod.labels.get(_GROUP_INDEX, "")).items():
            yield PeerGroup(members, name=index)

    def refusal(self, name: str, root: Field) -> str:
        excess = _name_excess(name, root)
        if excess <= _HASH_SHORTFALL_MAX:
            return ""
        return f"its name makes a pod label too long; use at most {len(name) - excess} characters"

    def likely_refusal(self, name: str, root: Field) -> Caveat | None:
        excess = _name_excess(name, root)
        if not excess:
            return None
        text = f"a pod label is likely to be too long. Use at most {len(name) - excess} characters."
        return Caveat("metadata.name", text)

    def kueue_refusal(self, root: Field) -> tuple[str, str] | None:
        if root["spec.groupIdentity"].value == "Hash":
            return "the groupIdentity Hash", "Set spec.groupIdentity to Ordinal."
        return None

    def child_spec(
        self, name: str, root: Field, role: WorkloadRole, pod: Field
    ) -> ChildSpec | None:
        return ChildSpec(pod=pod)


def _name_excess(name: str, root: Field) -> int:
    """Return by how much the name is too long for the usual revision hash."""
    if root["spec.leaderWorkerTemplate.size"].count(1) > 1:
        # The StatefulSet of a group's workers is named after its leader.
        name += f"-{root['spec.replicas'].count(1) - 1}"
    return max(0, len(name) - _STATEFUL_SET_NAME_MAX)
