"""What applying the manifest of a custom workload does, given its operator's rules."""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.wire.k8s import api_fields, schema
from springtide.wire.k8s.admission_input import NOT_STARTED
from springtide.wire.k8s.controllers.apply import three_way_merge
from springtide.wire.k8s.controllers.custom import is_idle
from springtide.wire.k8s.controllers.desired import Caveat, DesiredState, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field, to_field
from springtide.wire.k8s.controllers.missing import NOT_PLANNED, desired_state
from springtide.wire.k8s.controllers.operator_rules import name_excess, refusal
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.controllers.template_changes import differs, is_within
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_AUTOSCALING: Final = [f"rayCluster{end}.enableInTreeAutoscaling" for end in ("Spec", "Config")]
_GROUP: Final = "leaderWorkerTemplate"
_IMMUTABLE: Final = {
    "JobSet": ("replicatedJobs", "volumeClaimPolicies", "startupPolicy", "successPolicy"),
    "LeaderWorkerSet": (f"{_GROUP}.volumeClaimTemplates", f"{_GROUP}.subGroupPolicy.subGroupSize"),
    "TrainJob": ("trainer", "runtimeRef", "initializer"),
}
# Kueue writes its assignment into these, which a JobSet allows while it is suspended.
_PLACEMENT: Final = {"labels", "annotations", "nodeSelector", "tolerations", "schedulingGates"}
# As `GenerateHashWithoutReplicasAndWorkersToDelete`, by which a RayService compares clusters.
_SCALING: Final = {"replicas", "minReplicas", "maxReplicas", "scaleStrategy", "upgradeStrategy"}
_PROBES: Final = {"livenessProbe", "readinessProbe", "startupProbe"}
_REDACTED: Final = {"command", "args", "value", "lifecycle", *_PROBES}
_CRD_DEFAULTS: Final = {"groupName", "whenDeleted", "numOfHosts", "priority", "protocol", *_SCALING}
_DEFAULTED: Final = {"completionMode", "restartPolicy", "kind", "apiGroup", *_CRD_DEFAULTS}
_DROPS: Final = "kubectl would remove stored values, such as completionMode; add them"
_REMOVES: Final = "removing a part of it would not take effect. Keep that, or delete the object."


class CustomUpdate:
    """Compares an applied object with the `stored` workloads. `pods` are its active pods.

    Only client-side kubectl has a manifest that it has `last_applied`.
    """

    def __init__(
        self,
        entry: WorkloadEntry,
        stored: Mapping[WorkloadKey, WorkloadEntry],
        pods: Sequence[Pod],
        runtimes: Sequence[schema.CustomResource],
        last_applied: object,
    ) -> None:
        self._key = entry.key
        self._stored = stored
        self._pods = pods
        self._runtimes = runtimes
        self._new, self._old = _root(entry), _root(stored.get(entry.key))
        self._last = Field(last_applied if isinstance(last_applied, dict) else None)
        self._is_autoscaled = any(self._old["spec"][path].value for path in _AUTOSCALING)
        self._doubts: list[Caveat] = []

    def apply(
        self, state: DesiredState, caveats: list[Caveat], rejections: dict[str, str]
    ) -> DesiredState:
        """Return the state that the manifest leads to; add to the `rejections` by label."""
        kind, label = self._key.kind, self._key.label
        if (row := WORKLOAD_KINDS.get(self._key[:2])) is None:
            return state
        # 1. The remedy for a job that has ended also lifts every limit on changing it.
        if (row.is_batch or kind in {"RayJob", "TrainJob"}) and is_idle(self._old, row):
            reason = f"a {kind} of this name has ended, and does not run again; delete it first"
            rejections.setdefault(label, f"{NOT_STARTED}: {reason}")
            return state
        # 2. The API server and the webhooks decide before the operator. A dry run may overrule this.
        errors = "" if row.runtimes else _template_errors(state)
        if denial := errors or self._immutable_change(state):
            rejections.setdefault(label, denial)
        elif reason := self._refusal(state) or self._ignored_change(state):
            rejections.setdefault(label, f"{NOT_STARTED}: {reason}")
            return state
        caveats += self._doubts or self._changed_roles(state)
        if self._is_autoscaled and len(state.roles) == len(self._roles_of(self._key)):
            # The workers that the autoscaler has removed from the RayCluster do not come back.
            roles = (replace(r, status_count=r.count) if r.label_value else r for r in state.roles)
            state = replace(state, roles=tuple(roles))
        return replace(state, continues=bool(self._pods and self._old.value))

    def _immutable_change(self, state: DesiredState) -> str:
        kind, is_suspended = self._key.kind, state.is_suspended or self._old["spec.suspend"].value
        mutable = _PLACEMENT if is_suspended and kind == "JobSet" else set()
        for field in _IMMUTABLE.get(kind, ()) if self._old.value else ():
            if self._changes(f"spec.{field}", mutable):
                return f"spec.{field}: this cannot change in a stored {kind}; delete it first"
        # JobSet's webhook sets defaults only on creation, and kubectl replaces the whole list.
        new, old = self._new["spec.replicatedJobs"].value, self._old["spec.replicatedJobs"].value
        is_kept = not self._last.value or is_within(old, new, mutable, _CRD_DEFAULTS)
        return "" if is_kept else f"spec.replicatedJobs: {_DROPS}"

    def _refusal(self, state: DesiredState) -> str:
        kind, name = self._key.kind, self._key.name
        reason = refusal(kind, name, self._new, state.roles)
        # An operator that runs all pods of an object with the same fault has other rules.
        before = self._roles_of(self._key)
        is_running = before and len(self._pods) >= sum(role.count for role in before)
        if is_running and reason == refusal(kind, name, self._old, before):
            return ""
        if excess := name_excess(kind, name, self._new):
            text = f"a pod label is likely to be too long. Use at most {len(name) - excess} characters."
            self._doubts.append(Caveat("metadata.name", text))
        return reason

    def _ignored_change(self, state: DesiredState) -> str:
        """Return which change KubeRay stores and does not carry out, or ''."""
        before = self._roles_of(self._key)
        if not before or state.is_suspended or self._old["spec.suspend"].value:
            return ""
        if self._key.kind == "RayJob" and self._changes("spec.rayClusterSpec", set()):
            return "KubeRay ignores changes to the cluster of a running RayJob; delete it first"
        # For further groups, it updates the whole cluster in place.
        if self._key.kind != "RayService" or len(state.roles) > len(before):
            return ""
        if self._changes("spec.rayClusterConfig", _SCALING) or self._doubts:
            self._doubts = [Caveat("spec.rayClusterConfig", NOT_PLANNED)]
            return ""
        cluster, *others = {pod.owner.name if pod.owner else "" for pod in self._pods}
        if not (others or self._is_autoscaled):
            # An earlier manifest may have asked for the same number in vain.
            before = self._roles_of(self._key._replace(kind="RayCluster", name=cluster)) or before
        sizes = {role.name: role.count for role in before}
        if not others and any(role.count > sizes.get(role.name, 0) for role in state.roles):
            return f"KubeRay ignores a running RayService's replicas; scale RayCluster {cluster}"
        return ""

    def _changes(self, path: str, ignored: set[str]) -> bool:
        """Return whether the manifest sets a new value. One that it may remove becomes a doubt.

        Webhooks add to a stored value and a snapshot omits parts, unlike the one applied last.
        """
        new, old, last = (root[path].value for root in (self._new, self._old, self._last))
        omitted = () if last else _REDACTED
        if not (is_within(new, old, ignored, omitted) or is_within(new, last, ignored, ())):
            return True
        if not last and self._old['metadata.labels["kueue.x-k8s.io/queue-name"]'].value:
            ignored = ignored | _PLACEMENT
        if new and not is_within(last or old, new, ignored, () if last else _DEFAULTED):
            self._doubts.append(Caveat(path, _REMOVES))
        return False

    def _roles_of(self, key: WorkloadKey) -> tuple[WorkloadRole, ...]:
        """Return the roles of a stored workload, if the applied one has pods."""
        if not self._pods or (stored := self._stored.get(key)) is None:
            return ()
        # A service that is ready counts as idle, and then has no roles.
        before = replace(stored, workload=replace(stored.workload, status=schema.ABSENT))
        return desired_state(before, self._runtimes).roles

    def _changed_roles(self, state: DesiredState) -> list[Caveat]:
        old = {role.name: decode_untyped(role.raw) for role in self._roles_of(self._key)}
        # A webhook restores the defaults that are lost when a list is replaced.
        return [
            Caveat(f"{role.path}.spec", NOT_PLANNED)
            for role in state.roles
            if (template := old.get(role.name))
            and differs(three_way_merge(template, None, decode_untyped(role.raw)), template)
        ]


def _template_errors(state: DesiredState) -> str:
    for role in state.roles:
        template = decode_untyped(role.raw)
        if errors := api_fields.field_errors(template, api_fields.POD_TEMPLATE, role.path):
            return errors
    return ""


def _root(entry: WorkloadEntry | None) -> Field:
    if entry and isinstance(entry.workload, schema.CustomResource):
        return to_field(entry.workload)
    return Field(None)
