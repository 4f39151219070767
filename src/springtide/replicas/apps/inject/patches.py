"""Merges `--patch-file` into the sidecar, its pod and the added objects."""

from collections.abc import Sequence
from typing import Any, Final

from springtide.replicas.apps.manifests.chart import POD
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import PROXY_CONTAINER
from springtide.replicas.wire.workloads import Manifest
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.api_fields import manifest_errors
from springtide.wire.k8s.controllers.fields import Field, merge, steps

_POD: Final = "spec.template.spec"
_IDENTITY: Final = ("apiVersion", "kind", "metadata.name", "metadata.namespace")
_REQUIRED: Final = ("metadata", "spec", "spec.template", _POD, f"{_POD}.volumes")
_DERIVED: Final = {
    "terminationGracePeriodSeconds": "use --drain-timeout",
    "serviceAccountName": "use --service-account",
    "serviceAccount": "use --service-account",
}
_ABSENT: Final = object()


def apply_patches(
    documents: Sequence[Document], patches: Sequence[Manifest], sidecar: str
) -> list[Document]:
    """The first document is the workload, for which a patch needs no `kind`."""
    by_kind = {document["kind"]: document for document in documents}
    for patch in patches:
        kind = str(patch.value.get("kind") or documents[0]["kind"])
        if kind not in by_kind:
            raise patch.origin.error(("kind",), f"no {kind} is added; use {', '.join(by_kind)}.")
        try:
            _check(patch, by_kind[kind], sidecar)
        except MalformedObjectError as error:
            raise patch.origin.error((), str(error)) from error
        by_kind[kind] = _remove_nulls(merge(by_kind[kind], patch.value), patch.value)
    return [*by_kind.values()]


def _check(patch: Manifest, target: Document, sidecar: str) -> None:
    root, origin = Field(patch.value), patch.origin
    if errors := manifest_errors(patch.value, target["apiVersion"], target["kind"]):
        raise origin.error((), f"{errors}.")
    for path in _IDENTITY:
        if _written(root, path) not in (_ABSENT, Field(target)[path].value):
            raise origin.error(steps(path), "a patch cannot change this; remove it.")
    for path in _REQUIRED:
        if _written(root, path) is None:
            raise origin.error(steps(path), "this is empty; indent its content below it.")
    for name in root[_POD].mapping():
        if name in _DERIVED:
            raise origin.error((*POD, name), f"other fields follow from this; {_DERIVED[name]}.")
        if name in {"containers", "initContainers"}:
            _check_containers(patch, name, target, sidecar)


def _check_containers(patch: Manifest, field: str, target: Document, sidecar: str) -> None:
    entries = Field(patch.value)[f"{_POD}.{field}"].entries()
    present = [name.value for name in Field(target).select(f"{_POD}.{field}.*.name")]
    names = [entry["name"].text() for entry in entries]
    allowed = [name for name in (sidecar, PROXY_CONTAINER) if name in present]
    if not names or len({*names} & {*allowed}) < len(names):
        reason = (
            f"only the sidecar can be patched; name it {sidecar}, and edit others in the input. "
            f"With --proxy, so can {PROXY_CONTAINER} in initContainers."
        )
        raise patch.origin.error((*POD, field), reason)
    for index, entry in enumerate(entries):
        entry["resources"].requirements()
        for name, value in entry.mapping().items():
            is_removed = value is None and name in {"image", "env", "volumeMounts"}
            starts_proxy = names[index] == PROXY_CONTAINER and name in {"command", "restartPolicy"}
            if is_removed or starts_proxy or name in {"args", "ports", "lifecycle"}:
                reason = "the sidecar needs this as it is generated; remove it from the patch."
                raise patch.origin.error((*POD, field, index, name), reason)


def _written(root: Field, path: str) -> object:
    """Unlike `Field`, this tells a null from an absent field."""
    parent, _, key = path.rpartition(".")
    return (root[parent] if parent else root).mapping().get(key, _ABSENT)


def _remove_nulls(merged: Any, patch: Any) -> Any:
    """As for kubectl, a null in the patch removes its field."""
    if isinstance(merged, dict) and isinstance(patch, dict):
        kept = (key for key in merged if patch.get(key, key) is not None)
        return {key: _remove_nulls(merged[key], patch.get(key)) for key in kept}
    if isinstance(merged, list) and isinstance(patch, list) and merged is not patch:
        by_name = {entry["name"]: entry for entry in patch}
        return [_remove_nulls(entry, by_name.get(entry["name"])) for entry in merged]
    return merged
