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
        return apply_defaults(_decode(_json(text), shown=text, strictness=StrictErrors([])))
    value, repeated = _yaml(text)
    node = parse(msgspec.json.encode(value, order="sorted").decode())
    return apply_defaults(_decode(node, shown=text, strictness=StrictErrors(repeated)))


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
    return _decode(_json(text), shown=text, strictness=StrictErrors([]))


def _decode(node: Any, *, shown: str, strictness: StrictErrors) -> SchedulerConfiguration:
    group, version, kind = _version_and_kind(node, shown=shown)
    if (group, version) != (GROUP, VERSION) or kind not in _KINDS:
        raise _unregistered(group, version, kind)
    if kind != KIND:
        got = f"{GROUP}/{VERSION}, Kind={kind}"
        raise SchedulerConfigError(f"couldn't decode as {KIND}, got {got}: ", ("kind",))
    configuration = _with_arguments(read(node, SchedulerConfiguration, strictness), strictness)
    if strictness.complaints:
        raise _strict(strictness.complaints)
    return configuration


def _strict(errors: list[SchedulerConfigError]) -> SchedulerConfigError:
    texts = ", ".join(each.text for each in errors)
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
    found = f"invalid character '{rest[0]}'"
    if error.msg == "Extra data":
        return f"{found} after top-level value"
    if error.msg == "Expecting ',' delimiter":
        is_object = text[: error.pos].count("{") > text[: error.pos].count("}")
        after = "object key:value pair" if is_object else "array element"
        return f"{found} after {after}"
    if error.msg == "Expecting ':' delimiter":
        return f"{found} after object key"
    if error.msg.startswith("Expecting property name"):
        return f"{found} looking for beginning of object key string"
    return f"{found} looking for beginning of value"


def _yaml(text: str) -> tuple[Any, list[SchedulerConfigError]]:
    """Return the first document and the errors for duplicate keys."""
    repeated: list[tuple[str, int]] = []
    try:
        found = yaml.load_documents(text.encode(), "", repeated=repeated)
    except MalformedDocumentError as error:
        raise SchedulerConfigError(_yaml_text(error)) from error
    if not repeated:
        return (found[0].value if found else None), []
    lines = "".join(f'\n  line {line}: key "{key}" already set in map' for key, line in repeated)
    return found[0].value, [SchedulerConfigError(f"yaml: unmarshal errors:{lines}")]


def _yaml_text(error: MalformedDocumentError) -> str:
    """Format a YAML error as Go does, which omits the position for line 1."""
    what = error.reason.removeprefix("invalid YAML: ").removesuffix(".")
    return f"yaml: {what}" if error.line == 1 else f"yaml: line {error.line}: {what}"


# Versions and kinds


def _version_and_kind(
    node: Any, *, shown: str, assumed: tuple[str, str, str] = ("", "", "")
) -> tuple[str, str, str]:
    if node is not None and not isinstance(node, JsonMembers):
        raise SchedulerConfigError(_META + _NO_OBJECT.format(kind_of(node)))
    api_version, kind = _text(node, "apiVersion"), _text(node, "kind")
    group, slash, version = api_version.rpartition("/")
    if "/" in group:
        raise SchedulerConfigError(
            f"{_META}unexpected GroupVersion string: {api_version}", ("apiVersion",)
        )
    if not kind and not assumed[2]:
        raise SchedulerConfigError(f"Object 'Kind' is missing in '{shown}'")
    if not version and not assumed[1]:
        raise SchedulerConfigError(f"Object 'apiVersion' is missing in '{shown}'")
    if not slash and not version:
        group, version = assumed[0], assumed[1]
    return group, version, kind or assumed[2]


def _text(node: JsonMembers | None, name: str) -> str:
    value = node.get(name) if node is not None else None
    if value is None:
        return ""
    if kind_of(value) != "string":
        what = f"cannot unmarshal {kind_of(value)} into Go struct field .{name} of type string"
        raise SchedulerConfigError(f"{_META}json: {what}", (name,))
    return str(value)


def _unregistered(group: str, version: str, kind: str) -> SchedulerConfigError:
    shown = f"{group}/{version}" if group else version
    text = f'no kind "{kind}" is registered for version "{shown}"'
    return SchedulerConfigError(text, ("apiVersion" if kind in _KINDS else "kind",))


# Plugin arguments


def _with_arguments(
    configuration: SchedulerConfiguration, strictness: StrictErrors
) -> SchedulerConfiguration:
    profiles = tuple(
        _profile(profile, index, strictness) for index, profile in enumerate(configuration.profiles)
    )
    return replace(configuration, profiles=profiles)


def _profile(profile: SchedulerProfile, index: int, strictness: StrictErrors) -> SchedulerProfile:
    configs = tuple(
        _plugin_config(config, ("profiles", index, "pluginConfig", place), strictness)
        for place, config in enumerate(profile.plugin_config)
    )
    return replace(profile, plugin_config=configs)


def _plugin_config(config: PluginConfig, path: FieldPath, strictness: StrictErrors) -> PluginConfig:
    of = ARGUMENTS.get(config.name)
    if of is None:
        return replace(config, args=to_plain(config.args))
    if config.args is None:
        return replace(config, args=of())
    where = f"decoding .profiles[{path[1]}].pluginConfig[{path[3]}]: "
    inner = StrictErrors([])
    try:
        args = _arguments(config, of, inner)
    except SchedulerConfigError as error:
        raise SchedulerConfigError(where + error.text, (*path, "args", *error.path)) from error
    if inner.complaints:
        nested = _strict([_for_plugin(config.name, _strict(inner.complaints))])
        first = (*path, "args", *inner.complaints[0].path)
        strictness.complaints.append(SchedulerConfigError(where + nested.text, first))
    return replace(config, args=args)


def _arguments(config: PluginConfig, of: type, strictness: StrictErrors) -> Any:
    wanted = f"{config.name}Args"
    try:
        found = _version_and_kind(config.args, shown="", assumed=(GROUP, VERSION, wanted))
        group, version, kind = found
        if (group, version) != (GROUP, VERSION) or kind not in _KINDS:
            raise _unregistered(*found)
        args = read(config.args, of, strictness) if kind == wanted else None
    except SchedulerConfigError as error:
        raise _for_plugin(config.name, error) from error
    if args is None:
        got = f"were not of type {wanted}.{GROUP}, got {kind}.{GROUP}"
        raise SchedulerConfigError(f"args for plugin {config.name} {got}", ("kind",))
    return args


def _for_plugin(name: str, error: SchedulerConfigError) -> SchedulerConfigError:
    return SchedulerConfigError(f"decoding args for plugin {name}: {error.text}", error.path)
