"""Finds out who applies a manifest, from the stored object, and what they make of the two."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import reduce
from typing import Any, Final

import msgspec

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers import apply
from springtide.wire.k8s.controllers.apply import STRATEGIES, Owned
from springtide.wire.k8s.controllers.fields import Field, merge, steps
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.controllers.template_changes import differs
from springtide.wire.validation import without_nulls

_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_HELM_RELEASE: Final = "meta.helm.sh/release-name"
_FLUX_LABEL: Final = "kustomize.toolkit.fluxcd.io/name"
_FORCING: Final = frozenset({"argocd-controller", "helm-controller", "kustomize-controller"})
"""These field managers take over the fields of others. Helm and kubectl need a flag for that."""
_SCALING: Final = frozenset({"replicas", "suspend", "paused"})
_TEMPLATES: Final = frozenset({"template", "jobTemplate", *STRATEGIES})
_DEFAULT_STRATEGIES: Final = (
    {"maxSurge": "25%", "maxUnavailable": "25%"},
    {"maxSurge": 0, "maxUnavailable": 1},
    {"partition": 0},
    {"partition": 0, "maxUnavailable": 1},
)
_JOB_LABELS: Final = ("job-name", "controller-uid", "batch.kubernetes.io/job-name")
_METADATA: Final[Owned] = {
    "f:annotations": {"f:kubectl.kubernetes.io/restartedAt": {}},
    "f:labels": {f"f:{key}": {} for key in (*_JOB_LABELS, "batch.kubernetes.io/controller-uid")},
}
_ADDED: Final = {"f:template": {"f:metadata": _METADATA, "f:spec": {"f:serviceAccount": {}}}}
"""What the API server and `kubectl rollout restart` add to a spec."""


class Applied(msgspec.Struct, frozen=True):
    """A manifest with the spec, labels and annotations that applying it leaves.

    `manager` is the field manager, if it is known to apply on the server. It may be refused for
    taking the field in `conflict` from the manager there, and is for a `rejection`.
    `last` is the previous manifest of client-side kubectl.
    """

    value: dict[str, Any]
    manager: str = ""
    conflict: tuple[str, str] | None = None
    rejection: str = ""
    last: object = None


class _Manager(msgspec.Struct, frozen=True):
    """An entry of `managedFields`."""

    manager: str = ""
    operation: str = ""
    time: str | None = ""
    fields: dict[str, Any] = msgspec.field(default_factory=dict, name="fieldsV1")

    @property
    def spec(self) -> Any:
        return self.fields.get("f:spec", {})

    def owns_annotation(self, key: str) -> bool:
        return f"f:{key}" in Field(self.fields)["f:metadata.f:annotations"].mapping()


def _comparable_spec(stored: dict[str, Any], manifest: dict[str, Any]) -> dict[str, Any]:
    """Return the stored spec, without the roles that the manifest's API version has elsewhere."""
    spec, version = Field(stored)["spec"].mapping(), str(manifest.get("apiVersion"))
    row = WORKLOAD_KINDS.get((version.partition("/")[0], str(manifest.get("kind"))))
    if row is None or stored.get("apiVersion") == version:
        return spec
    moved = {key for rule in row.roles for key in steps(rule.path)[1:2]}
    moved -= Field(manifest)["spec"].mapping().keys()
    return {key: value for key, value in spec.items() if key not in moved}


class Update:
    """A manifest of a stored object. Raises MalformedObjectError."""

    def __init__(self, stored: dict[str, Any], manifest: dict[str, Any]) -> None:
        metadata = Field(stored)["metadata"]
        self._managers = metadata["managedFields"].typed(list[_Manager], [])
        if not all(_is_tree(item.fields) for item in self._managers):
            reason = "no API server has written this; remove it from the stored object."
            raise MalformedObjectError("metadata.managedFields", reason)
        self._labels = metadata["labels"].mapping()
        self._annotations = dict(metadata["annotations"].mapping())
        self._last = self._annotations.pop(_LAST_APPLIED, None)
        self._spec = _comparable_spec(stored, manifest)
        self.stored = {
            "metadata": {"labels": self._labels, "annotations": self._annotations},
            "spec": self._spec,
        }
        self._manifest, self._wanted = manifest, Field(manifest)["spec"].mapping()
        self.is_by_helm = _HELM_RELEASE in self._annotations
        self._is_built_in = "." not in str(manifest.get("apiVersion"))

    def readings(self) -> list[Applied]:
        """Return the likeliest result. Where the applier is unknown, any different ones follow."""
        distinct: list[Applied] = []
        for item in self._all_readings():
            if all(differs(item.value.get("spec"), other.value.get("spec")) for other in distinct):
                distinct.append(item)
        return distinct

    def _all_readings(self) -> Iterator[Applied]:
        appliers = filter(self._is_applier, self._managers)
        last = max(
            appliers, key=lambda item: (item.time or "", item.operation == "Apply"), default=None
        )
        if last and last.operation == "Apply":
            others = [item for item in self._managers if item is not last]
            yield self._on_server(last.fields, others, last.manager)
        elif last and not last.owns_annotation(_LAST_APPLIED):
            yield self._by_helm(self._without_defaults(last.fields))
        elif last or (self._last and not self.is_by_helm):
            yield self._by_kubectl()
        elif self._managers:
            # It was created, and never applied.
            yield from (self._by_kubectl(), self._on_server({}))
        else:
            yield from self._guesses()

    def _guesses(self) -> Iterator[Applied]:
        """Without managed fields, the applier is taken to own the templates and the strategy."""
        keys = _TEMPLATES if self._is_built_in else self._spec.keys() - _SCALING
        own = _all_fields({"spec": {key: v for key, v in self._spec.items() if key in keys}})
        own = self._without_defaults(own)
        is_flux = _FLUX_LABEL in self._labels
        # Queues and webhooks write into the specs of jobs.
        is_job = not self._is_built_in or self._manifest.get("kind") == "Job"
        if is_job or not (self.is_by_helm or is_flux):
            yield self._by_kubectl()
        if not is_flux:
            yield self._by_helm(own)
        yield self._on_server(own, [_Manager(fields={"f:spec": _ADDED})])
        # An admin may have tuned the strategy by hand.
        yield self._by_helm(
            {"f:spec": {k: v for k, v in own["f:spec"].items() if k[2:] not in STRATEGIES}}
        )
        if self._spec.get("replicas") == 0 or self._spec.get("paused"):
            # The last manifest may be what has stopped it.
            yield self._by_helm(merge(own, {"f:spec": {"f:replicas": {}, "f:paused": {}}}))

    def _is_applier(self, entry: _Manager) -> bool:
        if entry.operation != "Apply":
            return entry.owns_annotation(_LAST_APPLIED) or entry.owns_annotation(_HELM_RELEASE)
        # Some controllers apply single fields.
        owned = {key[2:] for key in entry.spec} - _SCALING
        return "selector" in owned if "selector" in self._wanted else bool(owned)

    def _by_kubectl(self) -> Applied:
        last = None
        with suppress(TypeError, msgspec.DecodeError, RecursionError):
            last = msgspec.json.decode(self._last)
        return Applied(self._merged(self.stored, last), last=last)

    def _by_helm(self, own: Owned) -> Applied:
        """Helm's client-side merge. What it owns stands for its last manifest, which is in a Secret."""
        kept = apply.pruned(self.stored, self._manifest, own, {"f:spec": _ADDED})
        return Applied(value=self._merged(kept, None))

    def _on_server(self, own: Owned, others: Sequence[_Manager] = (), manager: str = "") -> Applied:
        theirs: Owned = reduce(merge, (item.fields for item in others), {})
        kept = apply.pruned(self.stored, self._manifest, own, theirs)
        # Here, null removes nothing that the applier does not own.
        mode: apply.Mode = "server" if self._is_built_in else "json"
        value = apply.three_way_merge(kept, None, without_nulls(self._manifest), mode=mode)
        conflicts = (
            (path, item.manager)
            for item in (others if manager and manager not in _FORCING else ())
            if (manager, item.manager) != ("kubectl", "kubectl-client-side-apply")
            for path in apply.changed_fields(self._spec, self._wanted, item.spec, "spec")
        )
        rejection = next(self._strategy_errors(Field(value)["spec"]), "")
        return Applied(value, manager, next(conflicts, None), rejection)

    def _strategy_errors(self, spec: Field) -> Iterator[str]:
        for key in STRATEGIES if self._is_built_in else ():
            kind, rolling = spec[key]["type"].text(), spec[key]["rollingUpdate"]
            is_kept = rolling.value is not None and not Field(self._manifest)[rolling.path].value
            if is_kept and kind in {"Recreate", "OnDelete"}:
                remedy = "keep RollingUpdate with maxUnavailable: 100%, or " * (kind == "Recreate")
                yield (
                    f"{rolling.path}: server-side apply keeps these stored settings, which {kind} "
                    f"forbids; {remedy}change the strategy with `kubectl edit` first"
                )

    def _merged(self, stored: Any, last: Any) -> Any:
        mode: apply.Mode = "strategic" if self._is_built_in else "json"
        return without_nulls(apply.three_way_merge(stored, last, self._manifest, mode=mode))

    def _without_defaults(self, own: Owned) -> Owned:
        """A strategy with the default values is taken to come from the API server."""
        spec = dict(own.get("f:spec", {}))
        for key in STRATEGIES:
            if Field(self._spec)[key]["rollingUpdate"].value in _DEFAULT_STRATEGIES:
                spec.pop(f"f:{key}", None)
        return {**own, "f:spec": spec}


def _is_tree(owned: object) -> bool:
    try:
        for key in owned if isinstance(owned, dict) else ():
            msgspec.json.decode(key[2:] if key.startswith("k:") else "{}", type=dict)
    except msgspec.DecodeError:
        return False
    return isinstance(owned, dict) and all(map(_is_tree, owned.values()))


def _all_fields(value: Any) -> Owned:
    items = value.items() if isinstance(value, dict) else ()
    return {f"f:{key}": _all_fields(item) for key, item in items}
