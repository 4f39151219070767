"""LeaderWorkerSet."""

from collections.abc import Iterator, Sequence
from typing import ClassVar, Final

from springtide.model.pod import Pod
from springtide.wire.k8s.controllers.desired import Caveat, Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field, When
from springtide.wire.k8s.controllers.kind import (
    REPLICAS,
    ChildSpec,
    Count,
    GangRule,
    PeerGroup,
    Precondition,
    RoleRule,
    Words,
    WorkloadKind,
    pods_by,
)

_LWS: Final = "leaderworkerset.sigs.k8s.io"
_GROUP_INDEX: Final = f"{_LWS}/group-index"
_GROUP_LABELS: Final = ((_GROUP_INDEX, "{child}"), (f"{_LWS}/group-key", "{name}-{child}"))
# A StatefulSet labels its pods with its name and a hash, which mostly has 10 characters.
_STATEFUL_SET_NAME_MAX: Final = 52
_HASH_SHORTFALL_MAX: Final = 2


class LeaderWorkerSet(WorkloadKind, frozen=True):
    short_names: ClassVar[Words] = ("lws",)
    is_service = True
    is_scalable = True
    has_complete_templates = True
    index_label = f"{_LWS}/worker-index"
    leading_roles: ClassVar[Words] = ("leader",)
    restarts_together = True
    group_size_annotation = f"{_LWS}/size"
    exclusive_unit = (f"{_LWS}/group-key", "group")
    owns_indirectly = True
    child_kind = "StatefulSet"
    immutable: ClassVar[Words] = (
        "leaderWorkerTemplate.volumeClaimTemplates",
        "leaderWorkerTemplate.subGroupPolicy.subGroupSize",
    )
    revision_label = f"{_LWS}/template-revision-hash"
    updating_condition = "UpdateInProgress"
    reports_generation = True
    rollout_remedy = (
        "Raise maxUnavailable in its rolloutStrategy. "
        "Groups that the update adds must start first, so raise replicas only afterwards."
    )
    has_kueue_integration = True
    is_queued_by_group = True

    def claim_templates(self, root: Field, template: Field) -> Sequence[Field]:
        """Every pod has its own claims."""
        return root.select("spec.leaderWorkerTemplate.volumeClaimTemplates.*")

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


LEADER_WORKER_SET: Final = LeaderWorkerSet(
    group="leaderworkerset.x-k8s.io",
    kind="LeaderWorkerSet",
    roles=(
        RoleRule(
            "spec",
            name="leader",
            templates=(
                "leaderWorkerTemplate.leaderTemplate",
                "leaderWorkerTemplate.workerTemplate",
            ),
            counts=(REPLICAS,),
            label_value="0",
            added_labels=((f"{_LWS}/group-key", ""),),
            own_labels=_GROUP_LABELS,
            claim_suffix="{name}-{child}",
        ),
        RoleRule(
            "spec",
            name="worker",
            templates=("leaderWorkerTemplate.workerTemplate",),
            counts=(REPLICAS, Count("leaderWorkerTemplate.size", minus=1)),
            label_value="",
            added_labels=((f"{_LWS}/group-key", ""),),
            own_labels=(*_GROUP_LABELS, (f"{_LWS}/worker-index", "{rank}")),
            claim_suffix="{name}-{child}-{rank}",
        ),
    ),
    gang=GangRule(
        replicas="spec.replicas",
        replica_label=_GROUP_INDEX,
        staged=(
            When("spec.startupPolicy", ("LeaderReady",)),
            When(f'metadata.annotations["{_LWS}/exclusive-topology"]'),
        ),
    ),
    operator="lws-controller",
    name_labels=(f"{_LWS}/name",),
    role_labels=(f"{_LWS}/worker-index",),
    unsupported=(
        When(f'metadata.annotations["{_LWS}/exclusive-topology"]'),
        When(f'metadata.annotations["{_LWS}/subgroup-exclusive-topology"]'),
    ),
)
KINDS: Final = (LEADER_WORKER_SET,)
