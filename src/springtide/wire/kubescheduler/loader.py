"""Loads a scheduler configuration, keeping its origin for later errors."""

from typing import Final, NoReturn

import msgspec

from springtide.wire.configurations import LoadedSchedulerConfig
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.kubescheduler.decoder import GROUP, VERSION, from_json
from springtide.wire.kubescheduler.json_tree import SchedulerConfigError
from springtide.wire.kubescheduler.validation import REMOVED_PLUGINS, validate_configuration
from springtide.wire.kubescheduler.violations import ConfigViolation
from springtide.wire.origin import Origin

_V1BETA2: Final = f"{GROUP}/v1beta2"
_OLDER_VERSIONS: Final = (_V1BETA2, f"{GROUP}/v1beta3")
_REMOVED: Final = (*REMOVED_PLUGINS, "SelectorSpread")


def read(data: bytes, *, origin: Origin) -> LoadedSchedulerConfig:
    """Decode and validate a configuration, or raise InvalidDocumentError."""
    try:
        configuration = from_json(convert_to_v1(data), is_yaml=origin.document is not None)
    except SchedulerConfigError as error:
        raise origin.error(error.path, f"kube-scheduler would reject this: {error.text}") from error
    violations = validate_configuration(configuration)
    if violations:
        _raise_violations(violations, origin)
    return LoadedSchedulerConfig(configuration=configuration, origin=origin)


def _raise_violations(violations: tuple[ConfigViolation, ...], origin: Origin) -> NoReturn:
    """Raise one error with all violations, located at the first."""
    first, *others = violations
    suffix = "".join(f"; {violation.text}" for violation in others)
    raise origin.error(first.path, f"kube-scheduler would reject this: {first.reason}{suffix}")


def startup_error(
    given: LoadedSchedulerConfig, path: tuple[str | int, ...], text: str
) -> InvalidDocumentError:
    """Return the error for a configuration that kube-scheduler fails to start with."""
    return given.origin.error(path, f"kube-scheduler would fail to start: {text}")


def convert_to_v1(data: bytes) -> bytes:
    """Convert a v1beta2 or v1beta3 configuration to v1; leave others unchanged.

    This drops the two bind addresses of v1beta2 and plugins that have since been removed. Those
    score nodes or count in-tree disks, and no result depends on either.
    """
    document = msgspec.json.decode(data)
    if not isinstance(document, dict) or document.get("apiVersion") not in _OLDER_VERSIONS:
        return data
    if document["apiVersion"] == _V1BETA2:
        document.pop("healthzBindAddress", None)
        document.pop("metricsBindAddress", None)
    return msgspec.json.encode(_convert(document, ""))


def _convert(value: object, key: str) -> object:
    if isinstance(value, dict):
        return {name: _convert(item, name) for name, item in value.items()}
    if isinstance(value, list):
        return [_convert(item, "") for item in value if not _is_removed_plugin(item)]
    return f"{GROUP}/{VERSION}" if key == "apiVersion" and value in _OLDER_VERSIONS else value


def _is_removed_plugin(value: object) -> bool:
    return isinstance(value, dict) and value.get("name") in _REMOVED
