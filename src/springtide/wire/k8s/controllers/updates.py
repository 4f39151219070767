"""What applying a workload's manifest does to the stored workload and its pods."""

from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.model.workload import HASH_LABEL
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.admission_input import JOB_HAS_ENDED
from springtide.wire.k8s.controllers import rollouts
from springtide.wire.k8s.controllers.apply import three_way_merge
from springtide.wire.k8s.controllers.custom_updates import CustomUpdate
from springtide.wire.k8s.controllers.desired import Caveat, DesiredState
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.missing import has_ended
from springtide.wire.k8s.controllers.rollouts import Rollout
from springtide.wire.k8s.controllers.template_changes import differs, needs_other_room
from springtide.wire.k8s.controllers.validation import check_spec, check_update
from springtide.wire.k8s.decode_cache import DecodeCache, decode_untyped
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_WITHOUT_HASH: Final = {HASH_LABEL: None}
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
    ) -> None:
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
