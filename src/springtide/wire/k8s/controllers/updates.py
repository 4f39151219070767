"""What applying a workload's manifest does to the stored workload and its pods."""

from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import cached_property
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.model.kubernetes_version import V1_38, describe_minor
from springtide.model.pod import Pod
from springtide.model.workload import HASH_LABEL
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import api_fields, schema
from springtide.wire.k8s.admission_input import JOB_HAS_ENDED, NOT_STARTED
from springtide.wire.k8s.controllers import rollouts
from springtide.wire.k8s.controllers.apply import three_way_merge
from springtide.wire.k8s.controllers.desired import (
    NOT_PLANNED,
    Caveat,
    DesiredState,
    WorkloadRole,
    as_written,
)
from springtide.wire.k8s.controllers.fields import Field, merge, nest, to_field
from springtide.wire.k8s.controllers.kind import PLACEMENT_FIELDS, ChildSpec, WorkloadKind
from springtide.wire.k8s.controllers.missing import desired_state, has_ended
from springtide.wire.k8s.controllers.rollouts import Rollout
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS, row_of
from springtide.wire.k8s.controllers.template_changes import differs, is_within, needs_other_room
from springtide.wire.k8s.controllers.validation import check_spec, check_update, pod_errors
from springtide.wire.k8s.decode_cache import DecodeCache, decode_untyped
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_WITHOUT_HASH: Final = {HASH_LABEL: None}
_PROBES: Final = {"livenessProbe", "readinessProbe", "startupProbe"}
_REDACTED: Final = {"command", "args", "value", "lifecycle", *_PROBES}
_CRD_DEFAULTS: Final = {
    "groupName", "whenDeleted", "numOfHosts", "priority", "protocol", "replicas", "minReplicas",
    "maxReplicas", "scaleStrategy", "upgradeStrategy",
}  # fmt: skip
_DEFAULTED: Final = {"completionMode", "restartPolicy", "kind", "apiGroup", *_CRD_DEFAULTS}
_REMOVES: Final = "removing a part of it would not take effect. Keep that, or delete the object."
_NOT_READ: Final = (
    "only its pods are in the input, so the manifest is taken to replace all its settings. "
    "Add the stored object."
)


class Updates:
    """Compares applied objects with the `stored` workloads, and adds to the `rejections` by label.

    `json` has the JSON of workloads, by label and whether it is that of the applied object.
    """

    def __init__(
        self,
        stored: Mapping[WorkloadKey, WorkloadEntry],
        json: Mapping[tuple[str, bool], Callable[[], msgspec.Raw]],
        rejections: dict[str, str],
        last_applied: Mapping[str, object],
        kubernetes_minor: int,
    ) -> None:
        self._kubernetes_minor = kubernetes_minor
        self._last_applied = last_applied
        self._stored = stored
        self._json = json
        self._rejections = rejections

    def apply(
        self,
        entry: WorkloadEntry,
        state: DesiredState,
        pods: Sequence[Pod],
        runtimes: Sequence[schema.CustomResource],
        caveats: list[Caveat],
    ) -> tuple[DesiredState, Rollout | None]:
        """Return the state that a manifest leads to, and how it replaces the existing `pods`."""
        if isinstance(entry.workload, schema.CustomResource):
            last = self._last_applied.get(entry.key.label)
            update = CustomUpdate(entry, self._stored, pods, runtimes, last)
            return update.apply(state, caveats, self._rejections), None
        spec = self._spec(entry)
        try:
            check_spec(entry.key.kind, spec)
            self._check_update(entry, spec, pods)
            self._check_release(entry, spec, caveats)
            return self._roll_out(entry, spec, state, pods, caveats)
        except MalformedObjectError as error:
            self._rejections.setdefault(entry.key.label, str(error).removesuffix("."))
            return state, None

    def _spec(self, entry: WorkloadEntry) -> Field:
        """Return the spec. That of a Deployment's ReplicaSet is as the Deployment had it."""
        spec = Field(decode_untyped(self._json[entry.key.label, entry.is_manifest]()))["spec"]
        if entry.key.kind != "ReplicaSet" or not entry.workload.metadata.owner_references:
            return spec
        patch = {
            "selector": {"matchLabels": _WITHOUT_HASH},
            "template": {"metadata": {"labels": _WITHOUT_HASH}},
        }
        return Field(three_way_merge(spec.value, None, patch), spec.path)

    def _check_update(self, entry: WorkloadEntry, spec: Field, pods: Sequence[Pod]) -> None:
        """Raise MalformedObjectError if the stored object cannot become the applied one."""
        # A ReplicaSet shows the selector of a Deployment that is not in the input.
        owners = (self._by_uid.get(pod.owner.uid) for pod in pods if pod.owner)
        if (stored := self._stored.get(entry.key) or next(filter(None, owners), None)) is None:
            return
        if isinstance(stored.workload, schema.Job) and has_ended(stored.workload):
            raise MalformedObjectError("", JOB_HAS_ENDED)
        check_update(entry.key.kind, self._spec(stored), spec)

    def _check_release(self, entry: WorkloadEntry, spec: Field, caveats: list[Caveat]) -> None:
        """Note a strategy that the cluster is not known to have. A dry run may overrule a rejection."""
        strategy, newest = spec["updateStrategy.type"], self._kubernetes_minor
        if strategy.text() != "Recreate" or newest >= V1_38:
            return
        stored = self._stored.get(entry.key)
        if stored and self._spec(stored)["updateStrategy.type"].text() == "Recreate":
            return  # Its feature gate is on.
        reason = f"Recreate needs Kubernetes 1.38, and {describe_minor(newest)}"
        if newest:
            remedy = "use RollingUpdate, or ask the API server with --server-dry-run"
            self._rejections.setdefault(entry.key.label, f"{strategy.path}: {reason}; {remedy}")
        else:
            # A description of a cluster stands for any release, as it does for a manifest's fields.
            caveats.append(Caveat(strategy.path, f"{reason}.", is_blocking=False))

    def _roll_out(
        self,
        entry: WorkloadEntry,
        spec: Field,
        state: DesiredState,
        pods: Sequence[Pod],
        caveats: list[Caveat],
    ) -> tuple[DesiredState, Rollout | None]:
        workload, label, (role,) = entry.workload, entry.key.label, state.roles
        if not isinstance(workload, schema.Deployment | schema.StatefulSet):
            return state, None
        if entry.key not in self._stored and spec["replicas"].value is None and pods:
            # Something else has set their number, such as an HPA.
            role = replace(role, count=max(role.count, len(pods)))
            state = replace(state, roles=(role,))
        old = self._outdated(entry, spec["template"], pods)
        if old and entry.key not in self._stored:
            caveats.append(Caveat("", _NOT_READ, is_blocking=False))
        if isinstance(workload, schema.Deployment):
            rollout = rollouts.deployment_rollout(
                label, spec, role.count, old, len(pods) - len(old)
            )
            is_paused = spec["paused"].typed(bool, default=False)
            if is_paused and entry.uid and self._spec(self._stored[entry.key])["paused"].value:
                return state, replace(rollout, is_paused=True) if old else None
            return replace(state, is_suspended=is_paused), rollout if old else None
        if not old:
            return state, None
        ordered = rollouts.stateful_set_rollout(label, spec, role.count, pods)
        unready = next((pod for pod in pods if not rollouts.is_ready(pod)), None)
        if ordered and unready and spec["updateStrategy.type"].text() != "Recreate":
            message = (
                f"its pod {unready.name} is not ready, and a StatefulSet may wait for that before it "
                "updates any. Delete the pod after applying the manifest."
            )
            caveats.append(Caveat("", message))
        return state, ordered

    def _outdated(self, entry: WorkloadEntry, template: Field, pods: Sequence[Pod]) -> list[Pod]:
        """Return the pods that were made from another template."""
        by_owner: dict[str, bool] = {}
        for pod in pods:
            assert pod.owner is not None
            if pod.owner.uid in by_owner:
                continue
            if stored := self._by_uid.get(pod.owner.uid) or self._stored.get(entry.key):
                before = self._spec(stored)["template"].value
                is_read = entry.key in self._stored
                is_old = differs(
                    template.value if is_read else _restarted(template, before), before
                )
            else:
                assert not isinstance(entry.workload, schema.CustomResource)
                spec = to_spec(entry.workload.spec.template.spec, DecodeCache(), is_manifest=True)
                is_old = needs_other_room(spec, pod.spec)
            by_owner[pod.owner.uid] = is_old
        return [pod for pod in pods if pod.owner and by_owner[pod.owner.uid]]

    @cached_property
    def _by_uid(self) -> dict[str, WorkloadEntry]:
        entries = self._stored.values()
        return {e.uid: e for e in entries if not isinstance(e.workload, schema.CustomResource)}


def _restarted(template: Field, before: Any) -> Any:
    """Return a template with what the API server or `kubectl rollout restart` has added before."""
    paths = ("spec.serviceAccount", 'metadata.annotations["kubectl.kubernetes.io/restartedAt"]')
    value = template.value
    for path in paths:
        value = merge(nest(path, Field(before)[path].value), value)
    return value


class CustomUpdate:
    """Compares an applied custom object with the `stored` workloads. Kinds see it as an `Update`."""

    def __init__(
        self,
        entry: WorkloadEntry,
        stored: Mapping[WorkloadKey, WorkloadEntry],
        pods: Sequence[Pod],
        runtimes: Sequence[schema.CustomResource],
        last_applied: object,
    ) -> None:
        self.key = entry.key
        self._stored = stored
        self.pods = pods
        self._runtimes = runtimes
        self.new, self.old = _root(entry), _root(stored.get(entry.key))
        self._last = Field(last_applied if isinstance(last_applied, dict) else None)
        self._row = row_of(entry.key)
        self.doubts: list[Caveat] = []

    def apply(
        self, state: DesiredState, caveats: list[Caveat], rejections: dict[str, str]
    ) -> DesiredState:
        """Return the state that the manifest leads to; add to the `rejections` by label."""
        row, kind, label = self._row, self.key.kind, self.key.label
        if self.key[:2] not in WORKLOAD_KINDS:
            return state
        # 1. The remedy for a job that has ended also lifts every limit on changing it.
        if row.can_end and row.is_idle(self.old):
            reason = f"a {kind} of this name has ended, and does not run again; delete it first"
            rejections.setdefault(label, f"{NOT_STARTED}: {reason}")
            return state
        # 2. The API server and the webhooks decide before the operator. A dry run may overrule this.
        denial = "" if row.runtimes or row.has_free_templates else _template_errors(state)
        if self.old.value and not denial:
            denial = row.denied_change(self, state)
        if denial:
            rejections.setdefault(label, denial)
        elif reason := self._refusal(state) or self._ignored_change(state):
            rejections.setdefault(label, f"{NOT_STARTED}: {reason}")
            return state
        caveats += self.doubts or self._changed_roles(state)
        # Even if all its known pods exist, a change of what is not modelled may add or move some.
        if not is_within(self.new["spec"].value, self.old["spec"].value, {"replicas"}, _REDACTED):
            caveats += state.caveats
        is_autoscaled = row.has_autoscaled_child(self.old)
        if is_autoscaled and len(state.roles) == len(self.roles_of(self.key)):
            # The workers that the autoscaler has removed from the child do not come back.
            roles = (replace(r, status_count=r.count) if r.label_value else r for r in state.roles)
            state = replace(state, roles=tuple(roles))
        return replace(state, continues=bool(self.pods and self.old.value))

    def _refusal(self, state: DesiredState) -> str:
        row, name = self._row, self.key.name
        reason = _refusal(row, name, self.new, state.roles)
        # An operator that runs all pods of an object with the same fault has other rules.
        before = self.roles_of(self.key)
        is_running = before and len(self.pods) >= sum(role.count for role in before)
        if is_running and reason == _refusal(row, name, self.old, before):
            return ""
        if doubt := row.likely_refusal(name, self.new):
            self.doubts.append(doubt)
        return reason

    def _ignored_change(self, state: DesiredState) -> str:
        before = self.roles_of(self.key)
        if not before or state.is_suspended or self.old["spec.suspend"].value:
            return ""
        return self._row.ignored_change(self, state)

    def drops(self, path: str, ignored: AbstractSet[str]) -> bool:
        if not self._last.value:
            return False
        return not is_within(self.old[path].value, self.new[path].value, ignored, _CRD_DEFAULTS)

    def changes(self, path: str, ignored: AbstractSet[str]) -> bool:
        # Webhooks add to a stored value and a snapshot omits parts, unlike the one applied last.
        new, old, last = (root[path].value for root in (self.new, self.old, self._last))
        omitted = () if last else _REDACTED
        if not (is_within(new, old, ignored, omitted) or is_within(new, last, ignored, ())):
            return True
        if not last and self.old['metadata.labels["kueue.x-k8s.io/queue-name"]'].value:
            ignored = ignored | PLACEMENT_FIELDS
        if new and not is_within(last or old, new, ignored, () if last else _DEFAULTED):
            self.doubts.append(Caveat(path, _REMOVES))
        return False

    def roles_of(self, key: WorkloadKey) -> tuple[WorkloadRole, ...]:
        if not self.pods or (stored := self._stored.get(key)) is None:
            return ()
        # A service that is ready counts as idle, and then has no roles.
        before = replace(stored, workload=replace(stored.workload, status=schema.ABSENT))
        return desired_state(before, self._runtimes).roles

    def _changed_roles(self, state: DesiredState) -> list[Caveat]:
        old = {role.name: decode_untyped(role.raw) for role in self.roles_of(self.key)}
        # A webhook restores the defaults that are lost when a list is replaced.
        return [
            Caveat(as_written(f"{role.path}.spec", role.origins), NOT_PLANNED)
            for role in state.roles
            if (template := old.get(role.name))
            and differs(three_way_merge(template, None, decode_untyped(role.raw)), template)
        ]


def _refusal(row: WorkloadKind, name: str, root: Field, roles: Sequence[WorkloadRole]) -> str:
    """Return why an operator would create no pods for a stored object, with the remedy, or ''."""
    if reason := row.refusal(name, root):
        return reason
    for role in roles:
        # Without an image, it is a sketch for sizing, which is not meant to be applied.
        if not role.count or not any(item.image for item in role.template.spec.containers):
            continue
        pod = Field(decode_untyped(role.raw), role.path)["spec"]
        try:
            child = row.child_spec(name, root, role, pod)
            error = _child_error(row.child_kind, child) if child else ""
        except MalformedObjectError as malformed:
            error = str(malformed).removesuffix(".")
        if error:
            return f"its {row.child_kind} is invalid: {error}"
    return ""


def _child_error(kind: str, child: ChildSpec) -> str:
    if child.error:
        return child.error
    if child.spec.value:
        check_spec(kind, child.spec)
    has_policy = bool(child.spec["podFailurePolicy"].value)
    errors = pod_errors(kind, child.pod, has_failure_policy=has_policy)
    return next(map(": ".join, errors), "")


def _template_errors(state: DesiredState) -> str:
    for role in state.roles:
        template = decode_untyped(role.raw)
        if errors := api_fields.field_errors(template, api_fields.POD_TEMPLATE, role.path):
            return as_written(errors, role.origins)
    return ""


def _root(entry: WorkloadEntry | None) -> Field:
    if entry and isinstance(entry.workload, schema.CustomResource):
        return to_field(entry.workload)
    return Field(None)
