"""Decodes a configuration like kube-scheduler; failures raise SchedulerConfigError."""

import json
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.model.scheduler_config import PluginConfig, SchedulerConfiguration, SchedulerProfile
from springtide.wire import yaml
from springtide.wire.configurations import SCHEDULER_GROUP, SCHEDULER_KIND
from springtide.wire.errors import MalformedDocumentError
from springtide.wire.kubescheduler.defaults import apply_defaults
from springtide.wire.kubescheduler.go_types import ARGUMENTS
from springtide.wire.kubescheduler.json_tree import (
    JsonMembers,
    SchedulerConfigError,
    StrictErrors,
    kind_of,
    parse,
    to_plain,
)
from springtide.wire.kubescheduler.unmarshal import read
from springtide.wire.validation import FieldPath

GROUP: Final = SCHEDULER_GROUP
VERSION: Final = "v1"
KIND: Final = SCHEDULER_KIND

_META: Final = "couldn't get version/kind; json parse error: "
_NO_OBJECT: Final = (
    'json: cannot unmarshal {} into Go value of type struct {{ APIVersion string "json:'
    '\\"apiVersion,omitempty\\""; Kind string "json:\\"kind,omitempty\\"" }}'
)
_KINDS: Final = frozenset({KIND, *(f"{name}Args" for name in ARGUMENTS)})


def from_text(text: str) -> SchedulerConfiguration:
    """Decode a file and apply defaults; only the first YAML document is used."""
    if text.lstrip().startswith("{"):
        return apply_defaults(
            _decode(_json(text), source_text=text, strict_errors=StrictErrors([]))
        )
    value, repeated = _yaml(text)
    node = parse(msgspec.json.encode(value, order="sorted").decode())
    return apply_defaults(_decode(node, source_text=text, strict_errors=StrictErrors(repeated)))


def from_json(data: bytes, *, is_yaml: bool = False) -> SchedulerConfiguration:
    """Decode one JSON document and apply defaults.

    With `is_yaml`, errors are reported in sorted key order, as kube-scheduler does.
    """
    value = msgspec.json.decode(data)
    if is_yaml:
        data = msgspec.json.encode(value, order="sorted")
    return apply_defaults(decode_without_defaults(data))


def decode_without_defaults(data: bytes) -> SchedulerConfiguration:
    text = data.decode()
    return _decode(_json(text), source_text=text, strict_errors=StrictErrors([]))


def _decode(node: Any, *, source_text: str, strict_errors: StrictErrors) -> SchedulerConfiguration:
    group, version, kind = _version_and_kind(node, source_text=source_text)
    if (group, version) != (GROUP, VERSION) or kind not in _KINDS:
        raise _unregistered(group, version, kind)
    if kind != KIND:
        got = f"{GROUP}/{VERSION}, Kind={kind}"
        raise SchedulerConfigError(f"couldn't decode as {KIND}, got {got}: ", ("kind",))
    configuration = _with_arguments(
        read(node, SchedulerConfiguration, strict_errors), strict_errors
    )
    if strict_errors.errors:
        raise _strict(strict_errors.errors)
    return configuration


def _strict(errors: list[SchedulerConfigError]) -> SchedulerConfigError:
    texts = ", ".join(error.text for error in errors)
    return SchedulerConfigError(f"strict decoding error: {texts}", errors[0].path)


# Parsing


def _json(text: str) -> Any:
    try:
        return parse(text)
    except json.JSONDecodeError as error:
        raise SchedulerConfigError(f"{_META}{_go_syntax(error, text)}") from error


def _go_syntax(error: json.JSONDecodeError, text: str) -> str:
    rest = text[error.pos :].lstrip()
    if not rest:
        return "unexpected end of JSON input"
    prefix = f"invalid character '{rest[0]}'"
    if error.msg == "Extra data":
        return f"{prefix} after top-level value"
    if error.msg == "Expecting ',' delimiter":
        is_object = text[: error.pos].count("{") > text[: error.pos].count("}")
        after = "object key:value pair" if is_object else "array element"
        return f"{prefix} after {after}"
    if error.msg == "Expecting ':' delimiter":
        return f"{prefix} after object key"
    if error.msg.startswith("Expecting property name"):
        return f"{prefix} looking for beginning of object key string"
    return f"{prefix} looking for beginning of value"


def _yaml(text: str) -> tuple[Any, list[SchedulerConfigError]]:
    """Return the first document and the errors for duplicate keys."""
    repeated: list[tuple[str, int]] = []
    try:
        documents = yaml.load_documents(text.encode(), "", repeated=repeated)
    except MalformedDocumentError as error:
        raise SchedulerConfigError(_yaml_text(error)) from error
    if not repeated:
        return (documents[0].value if documents else None), []
    lines = "".join(f'\n  line {line}: key "{key}" already set in map' for key, line in repeated)
    return documents[0].value, [SchedulerConfigError(f"yaml: unmarshal errors:{lines}")]


def _yaml_text(error: MalformedDocumentError) -> str:
    """Format a YAML error as Go does, which omits the position for line 1."""
    reason = error.reason.removeprefix("invalid YAML: ").removesuffix(".")
    return f"yaml: {reason}" if error.line == 1 else f"yaml: line {error.line}: {reason}"


# Versions and kinds


def _version_and_kind(
    node: Any, *, source_text: str, defaults: tuple[str, str, str] = ("", "", "")
) -> tuple[str, str, str]:
    if node is not None and not isinstance(node, JsonMembers):
        raise SchedulerConfigError(_META + _NO_OBJECT.format(kind_of(node)))
    api_version, kind = _text(node, "apiVersion"), _text(node, "kind")
    group, slash, version = api_version.rpartition("/")
    if "/" in group:
        raise SchedulerConfigError(
            f"{_META}unexpected GroupVersion string: {api_version}", ("apiVersion",)
        )
    if not kind and not defaults[2]:
        raise SchedulerConfigError(f"Object 'Kind' is missing in '{source_text}'")
    if not version and not defaults[1]:
        raise SchedulerConfigError(f"Object 'apiVersion' is missing in '{source_text}'")
    if not slash and not version:
        group, version = defaults[0], defaults[1]
    return group, version, kind or defaults[2]


def _text(node: JsonMembers | None, name: str) -> str:
    value = node.get(name) if node is not None else None
    if value is None:
        return ""
    if kind_of(value) != "string":
        reason = f"cannot unmarshal {kind_of(value)} into Go struct field .{name} of type string"
        raise SchedulerConfigError(f"{_META}json: {reason}", (name,))
    return str(value)


def _unregistered(group: str, version: str, kind: str) -> SchedulerConfigError:
    api_version = f"{group}/{version}" if group else version
    text = f'no kind "{kind}" is registered for version "{api_version}"'
    return SchedulerConfigError(text, ("apiVersion" if kind in _KINDS else "kind",))


# Plugin arguments


def _with_arguments(
    configuration: SchedulerConfiguration, strict_errors: StrictErrors
) -> SchedulerConfiguration:
    profiles = tuple(
        _profile(profile, index, strict_errors)
        for index, profile in enumerate(configuration.profiles)
    )
    return replace(configuration, profiles=profiles)


def _profile(
    profile: SchedulerProfile, index: int, strict_errors: StrictErrors
) -> SchedulerProfile:
    configs = tuple(
        _plugin_config(config, ("profiles", index, "pluginConfig", position), strict_errors)
        for position, config in enumerate(profile.plugin_config)
    )
    return replace(profile, plugin_config=configs)


def _plugin_config(
    config: PluginConfig, path: FieldPath, strict_errors: StrictErrors
) -> PluginConfig:
    args_type = ARGUMENTS.get(config.name)
    if args_type is None:
        return replace(config, args=to_plain(config.args))
    if config.args is None:
        return replace(config, args=args_type())
    prefix = f"decoding .profiles[{path[1]}].pluginConfig[{path[3]}]: "
    inner = StrictErrors([])
    try:
        args = _arguments(config, args_type, inner)
    except SchedulerConfigError as error:
        raise SchedulerConfigError(prefix + error.text, (*path, "args", *error.path)) from error
    if inner.errors:
        nested = _strict([_for_plugin(config.name, _strict(inner.errors))])
        first = (*path, "args", *inner.errors[0].path)
        strict_errors.errors.append(SchedulerConfigError(prefix + nested.text, first))
    return replace(config, args=args)


def _arguments(config: PluginConfig, args_type: type, strict_errors: StrictErrors) -> Any:
    args_kind = f"{config.name}Args"
    try:
        gvk = _version_and_kind(config.args, source_text="", defaults=(GROUP, VERSION, args_kind))
        group, version, kind = gvk
        if (group, version) != (GROUP, VERSION) or kind not in _KINDS:
            raise _unregistered(*gvk)
        args = read(config.args, args_type, strict_errors) if kind == args_kind else None
    except SchedulerConfigError as error:
        raise _for_plugin(config.name, error) from error
    if args is None:
        got = f"were not of type {args_kind}.{GROUP}, got {kind}.{GROUP}"
        raise SchedulerConfigError(f"args for plugin {config.name} {got}", ("kind",))
    return args


def _for_plugin(name: str, error: SchedulerConfigError) -> SchedulerConfigError:
    return SchedulerConfigError(f"decoding args for plugin {name}: {error.text}", error.path)
