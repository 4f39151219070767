"""Removes fields that may be sensitive and do not affect scheduling.

These are environment variable values, commands and arguments (unless requested), probes, lifecycle
hooks, managed fields, the last applied configuration and driver parameters. Everything else is
unchanged, even in malformed objects, but the kinds that only the reports read keep no field that is
not read. Of NVIDIA_VISIBLE_DEVICES, it stays known whether it names GPUs,
and of user data, whether it divides them.
"""

from typing import Any, Final

from springtide.wire.bottlerocket import sharing_setting
from springtide.wire.k8s.controllers.operators.kserve import CLAIM_SCHEME
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.visible_devices import REDACTED_ENTRY, exposes_devices
from springtide.wire.snapshot import fields
from springtide.wire.snapshot.objects import Object

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_ANYWHERE: Final = frozenset(
    {"managedFields", "selfLink", "preBootstrapCommands", "overrideBootstrapCommand", "userData"}
    # Settings of Ray and KServe that often hold credentials.
    | {"runtimeEnvYAML", "runtimeEnv", "serveConfigV2", "serveConfig", "rayStartParams"}
    | {"gcsFaultToleranceOptions", "entrypoint", "storageUri", "storageUris", "uri"}
)
_CONTAINERS: Final = frozenset({"containers", "initContainers", "ephemeralContainers"})
_CONTAINER_FIELDS: Final = frozenset(
    {"livenessProbe", "readinessProbe", "startupProbe", "lifecycle"}
)
_ARGUMENTS: Final = frozenset({"command", "args"})
_CONTAINER_LISTS: Final = _ARGUMENTS | {"env"}
_CONTAINER_PROBES: Final = frozenset({"livenessProbe", "readinessProbe"})
_CONTAINER_SIGNS: Final = _CONTAINER_LISTS | _CONTAINER_PROBES
# Parameters that classes and volumes pass to drivers.
_DRIVER_FIELDS: Final = frozenset({"parameters", "volumeAttributes"})
_REMOVED: Final = _ANYWHERE | _DRIVER_FIELDS
_COLLECTIONS: Final = (dict, list)
# Their specs have settings of every sort, in which no list could name all secrets.
_OPEN_KINDS: Final = {
    kind for row in TABLE if row.listing != "queued" for kind in (row.kind, *row.runtimes)
}
_REDACTED_LATER: Final = _ARGUMENTS | {"env", "message"}


def redact_object(value: Object, *, keeps_arguments: bool = False) -> Object:
    if isinstance(kind := value.get("kind"), str) and kind in _OPEN_KINDS:
        value = _read_fields(value, "")
    return _redact_fields(value, keeps_arguments)


def _read_fields(value: Any, field: str) -> Any:
    if isinstance(value, list):
        return [_read_fields(item, "") for item in value]
    if not isinstance(value, dict):
        return value
    if field == "annotations":
        # A conversion webhook keeps parts of the spec there.
        return {key: item for key, item in value.items() if not str(item).startswith(("{", "["))}
    has_own_keys = field in fields.LABELS or field in fields.QUANTITIES or field in fields.NAMED
    return {
        key: _read_fields(item, key)
        for key, item in value.items()
        if has_own_keys or key in fields.ALLOWED or key in _REDACTED_LATER
    }


def _redact_fields(value: Object, keeps_arguments: bool) -> Object:  # noqa: FBT001  handed down
    kept = {}
    for key, item in value.items():
        if key in _REMOVED and not _is_on_claim(key, item):
            continue
        # Most values are scalars, for which a call would cost more than all else.
        is_nested = isinstance(item, _COLLECTIONS)
        kept[key] = _redact_value(item, key, keeps_arguments) if is_nested else item
    if "userData" in value and (setting := sharing_setting(value["userData"])):
        kept["userData"] = setting
    return kept


def _is_on_claim(key: str, value: object) -> bool:
    return (
        key in {"storageUri", "uri"} and isinstance(value, str) and value.startswith(CLAIM_SCHEME)
    )


def _redact_value(value: Any, field: str, keeps_arguments: bool) -> Any:  # noqa: FBT001  handed down
    if isinstance(value, list):
        if field in _CONTAINERS:
            return [_container(item, keeps_arguments) for item in value]
        return [_redact_value(item, "", keeps_arguments) for item in value]
    if not isinstance(value, dict):
        return value
    if field == "annotations":
        return {key: item for key, item in value.items() if key != LAST_APPLIED}
    # Keys of labels and ConfigMap data are user text, not field names.
    if field in {"labels", "matchLabels", "data"}:
        return value
    if not _CONTAINER_SIGNS.isdisjoint(value) and _is_container(value):
        return _container(value, keeps_arguments)
    return _redact_fields(value, keeps_arguments)


def _is_container(value: Object) -> bool:
    """Custom workloads embed containers under field names of their own."""
    has_lists = any(isinstance(value.get(key), list) for key in _CONTAINER_LISTS)
    return has_lists or not _CONTAINER_PROBES.isdisjoint(value)


def _container(value: Any, keeps_arguments: bool) -> Any:  # noqa: FBT001  handed down
    if not isinstance(value, dict):
        return value
    omitted = _CONTAINER_FIELDS if keeps_arguments else _CONTAINER_FIELDS | _ARGUMENTS
    container = {key: item for key, item in value.items() if key not in omitted}
    if isinstance(container.get("env"), list):
        container["env"] = [_variable(variable) for variable in container["env"]]
    return _redact_fields(container, keeps_arguments)


def _variable(value: Any) -> Any:
    if not isinstance(value, dict):
        return {}
    if "valueFrom" not in value and exposes_devices([value]):
        return dict(REDACTED_ENTRY)
    return {key: item for key, item in value.items() if key in {"name", "valueFrom"}}
