"""What applying a workload's manifest does to the stored workload and its pods."""

from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import api_fields, schema
from springtide.wire.k8s.admission_input import JOB_HAS_ENDED
from springtide.wire.k8s.controllers import rollouts
from springtide.wire.k8s.controllers.desired import Caveat, DesiredState
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.missing import NOT_PLANNED, desired_state, has_ended
from springtide.wire.k8s.controllers.rollouts import Rollout
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.controllers.template_changes import differs, needs_other_room
from springtide.wire.k8s.controllers.validation import check_spec, check_update_strategy
from springtide.wire.k8s.decode_cache import DecodeCache, decode_untyped
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_IMMUTABLE: Final = {
    "Deployment": ("selector",),
    "ReplicaSet": ("selector",),
    "StatefulSet": ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"),
    "Job": ("template", "completionMode"),
}
_MUTABLE_IF_SUSPENDED: Final = frozenset(
    {"metadata", "nodeSelector", "nodeAffinity", "tolerations", "schedulingGates", "resources"}
)
_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"


class Updates:
    """Compares manifests with the `stored` workloads, and adds to the `rejections` by label.

    `json` has the JSON of built-in workloads, by label and whether it is that of the manifest.
    """

    def __init__(
        self,
        stored: Mapping[WorkloadKey, WorkloadEntry],
        json: Mapping[tuple[str, bool], Callable[[], msgspec.Raw]],
        rejections: dict[str, str],
    ) -> None:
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
            self._check_templates(entry, state)
            caveats += self._changed_roles(entry, state, pods, runtimes)
            return state, None
        spec = self._spec(entry)
        try:
            check_spec(entry.key.kind, spec)
            self._check_update(entry, spec, pods)
            return self._roll_out(entry, spec, state, pods, caveats)
        except MalformedObjectError as error:
            self._rejections[entry.key.label] = str(error).removesuffix(".")
            return state, None

    def _spec(self, entry: WorkloadEntry) -> Field:
        return Field(decode_untyped(self._json[entry.key.label, entry.is_manifest]()))["spec"]

    def _check_update(self, entry: WorkloadEntry, spec: Field, pods: Sequence[Pod]) -> None:
        """Raise MalformedObjectError if the stored object cannot become the manifest."""
        # In a live cluster, a ReplicaSet shows the selector of its Deployment.
        owners = (self._by_uid.get(pod.owner.uid) for pod in pods if pod.owner)
        if (stored := self._stored.get(entry.key) or next(filter(None, owners), None)) is None:
            return
        kind, workload = entry.key.kind, stored.workload
        fields, mutable = _IMMUTABLE.get(kind, ()), frozenset[str]()
        if isinstance(workload, schema.Job):
            if has_ended(workload):
                raise MalformedObjectError("", JOB_HAS_ENDED)
            fields += () if workload.spec.completion_mode == "Indexed" else ("completions",)
            mutable = _MUTABLE_IF_SUSPENDED if workload.spec.suspend else mutable
        specs = spec, self._spec(stored), _last_applied(workload.metadata)
        for field in fields:
            new, old, applied = (_without(item[field].value, mutable) for item in specs)
            # `kubectl apply` leaves what others have added, such as a queue.
            removes = field == "selector" or bool(
                applied and differs(applied, new, with_removals=False)
            )
            if old and new and differs(new, old, with_removals=removes):
                reason = (
                    f"the stored {kind} has another value, which cannot change; delete it first."
                )
                raise MalformedObjectError(spec[field].path, reason)
        # It also leaves the settings that the API server has filled in.
        strategy, stored_strategy, last_strategy = (item["updateStrategy"] for item in specs)
        if "rollingUpdate" not in strategy.mapping() | last_strategy.mapping():
            check_update_strategy(strategy, stored_strategy["rollingUpdate"])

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
        if spec["replicas"].value is None and pods:
            # `kubectl apply` then leaves the number to whatever has set it, such as an HPA.
            stored = self._stored.get(entry.key)
            count = self._spec(stored)["replicas"].count(1) if stored else len(pods)
            role = replace(role, count=count)
        state = replace(state, roles=(role,))
        old = self._outdated(entry, spec["template"], pods)
        if isinstance(workload, schema.Deployment):
            rollout = rollouts.deployment_rollout(
                label, spec, role.count, old, len(pods) - len(old)
            )
            is_paused = spec["paused"].typed(bool, default=False)
            return replace(state, is_suspended=is_paused), rollout if old else None
        if not old:
            return state, None
        ordered = rollouts.stateful_set_rollout(label, spec, role.count, pods)
        unready = next((pod for pod in pods if not rollouts.is_ready(pod)), None)
        if ordered and unready:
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
                is_old = differs(template.value, self._spec(stored)["template"].value)
            else:
                assert not isinstance(entry.workload, schema.CustomResource)
                spec = to_spec(entry.workload.spec.template.spec, DecodeCache(), is_manifest=True)
                is_old = needs_other_room(spec, pod.spec)
            by_owner[pod.owner.uid] = is_old
        return [pod for pod in pods if pod.owner and by_owner[pod.owner.uid]]

    @cached_property
    def _by_uid(self) -> dict[str, WorkloadEntry]:
        entries = self._stored.values()
        return {item.uid: item for item in entries if (item.key.label, False) in self._json}

    def _check_templates(self, entry: WorkloadEntry, state: DesiredState) -> None:
        """Check the pod templates of a custom kind, unless a runtime has a part in them."""
        if (row := WORKLOAD_KINDS.get(entry.key[:2])) is None or row.runtimes:
            return
        for role in state.roles:
            template = decode_untyped(role.raw)
            if errors := api_fields.field_errors(template, api_fields.POD_TEMPLATE, role.path):
                self._rejections.setdefault(entry.key.label, errors)

    def _changed_roles(
        self,
        entry: WorkloadEntry,
        state: DesiredState,
        pods: Sequence[Pod],
        runtimes: Sequence[schema.CustomResource],
    ) -> list[Caveat]:
        if not pods or (stored := self._stored.get(entry.key)) is None:
            return []
        # A service that is ready counts as idle, and then has no roles.
        before = replace(stored, workload=replace(stored.workload, status=schema.ABSENT))
        old = {
            role.name: decode_untyped(role.raw) for role in desired_state(before, runtimes).roles
        }
        return [
            Caveat(f"{role.path}.spec", NOT_PLANNED)
            for role in state.roles
            if role.name in old
            and differs(decode_untyped(role.raw), old[role.name], with_removals=False)
        ]


def _last_applied(metadata: schema.Metadata) -> Field:
    """Return the spec of the manifest that kubectl applied last, if it is known."""
    try:
        spec = Field(decode_untyped(metadata.annotations.get(_LAST_APPLIED, "{}").encode()))["spec"]
        return Field(spec.mapping())
    except (msgspec.DecodeError, MalformedObjectError, RecursionError):
        return Field(None)


def _without(value: Any, keys: frozenset[str]) -> Any:
    if keys and isinstance(value, list):
        return [_without(item, keys) for item in value]
    if keys and isinstance(value, dict):
        return {key: _without(item, keys) for key, item in value.items() if key not in keys}
    return value
