"""Parses the gang scheduler's settings from the data of a ConfigMap, and from flags.

A setting is a key of the ConfigMap, or an `init-param` in its `volcano-scheduler.conf`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Annotated, Any, Final, NamedTuple, get_args

import msgspec
from msgspec.structs import replace

from springtide.base import quantity
from springtide.base.suggestions import closest_match
from springtide.model.gang_config import (
    SETTING_KEYS,
    VOLCANO_CONFIG_KEY,
    Bytes,
    BytesPerSecond,
    GangConfig,
    NetworkTrees,
    ResourceLevel,
    Seconds,
)
from springtide.wire import yaml
from springtide.wire.errors import DocumentError, MalformedObjectError
from springtide.wire.values import (
    invalid_value,
    parse_choice,
    parse_integer,
    parse_json,
    parse_seconds,
)

LEVELS_MAX: Final = 10
_BYTES_MIN: Final = 10**6
"""A smaller quantity surely lacks its unit."""
_UNUSED: Final = ("nslb-version", "shared-tor-num", "forceEnqueue")
_SECTION: Final = "init-params"
_MISSPELT_SIMILARITY: Final = 0.75
_FIELDS: Final = {field.encode_name: field for field in msgspec.structs.fields(GangConfig)}


class _Level(msgspec.Struct, rename="camel"):
    label: Annotated[str, msgspec.Meta(min_length=1)]
    reserved_node: Annotated[int, msgspec.Meta(ge=0, le=1_000_000)] = 0


class ParsedConfig(NamedTuple):
    """A setting with an error has its default in `config`.

    `near_misses` look like misspelt settings, but may be meant for Volcano or a later release.
    """

    config: GangConfig
    errors: list[MalformedObjectError]
    near_misses: list[MalformedObjectError]


def parse_config(data: Mapping[str, str]) -> ParsedConfig:
    """Return the settings in the data of a ConfigMap."""
    errors: list[MalformedObjectError] = []
    misses: list[MalformedObjectError] = []
    try:
        parameters = _init_params(data.get(VOLCANO_CONFIG_KEY, ""), misses)
    except (DocumentError, msgspec.ValidationError) as error:
        parameters = {}
        errors.append(MalformedObjectError(VOLCANO_CONFIG_KEY, f"{error}."))
    stated = [(key, text, f"{_SECTION}.{key}") for key, text in parameters.items()]
    for key, text in data.items():
        if key in SETTING_KEYS:
            stated.append((key, text.strip(), f"data.{key}"))
        elif key != VOLCANO_CONFIG_KEY:
            misses.append(_unknown_key(key, f"data.{key}"))
    values: dict[str, Any] = {}
    for key, text, field in stated:
        try:
            name, value = _parse_setting(key, text, field)
        except MalformedObjectError as error:
            errors.append(error)
            continue
        if values.setdefault(name, value) != value:
            reason = f"the ConfigMap's key {key} differs; set only that key, or its chart value."
            errors.append(MalformedObjectError(f"{_SECTION}.{key}", reason))
    config, default = GangConfig(**values), GangConfig().reserve_nodes
    if config.reserve_nodes >= config.super_pod_size:
        if "reserve_nodes" in values:
            text, field = str(config.reserve_nodes), f"{_SECTION}.reserve-nodes"
            errors.append(invalid_value(text, field, "less than super-pod-size"))
        config = replace(config, reserve_nodes=default if config.super_pod_size > default else 0)
    return ParsedConfig(config, errors, misses)


def with_flags(config: GangConfig, flags: Mapping[str, str]) -> GangConfig:
    """Return the settings with these values, by key, in their place. Raises `MalformedObjectError`."""
    values = dict(_parse_setting(key, text, f"--{key}") for key, text in flags.items())
    return replace(config, **values)


def _init_params(text: str, misses: list[MalformedObjectError]) -> dict[str, str]:
    """Return the values in `volcano-scheduler.conf` by key, and add to the near `misses`."""
    parameters: dict[str, Any] = {}
    for document in yaml.load_documents(text.encode(), VOLCANO_CONFIG_KEY):
        content = msgspec.convert(document.value, dict[str, Any])
        if content.keys().isdisjoint({"actions", "tiers", "configurations"}):
            raise msgspec.ValidationError(f"expected {_SECTION} under `configurations`")
        misses += _misspelt(content, "configurations")
        for section in msgspec.convert(content.get("configurations") or [], list[dict[str, Any]]):
            misses += _section_misses(section)
            if section.get("name") == _SECTION:
                parameters |= msgspec.convert(section.get("arguments") or {}, dict[str, Any])
    return {
        key: value if isinstance(value, str) else msgspec.json.encode(value).decode()
        for key, value in parameters.items()
        if key not in _UNUSED
    }


def _section_misses(section: Mapping[str, object]) -> list[MalformedObjectError]:
    if section.get("name") != _SECTION:
        return [*_misspelt(section, "name"), *_misspelt([str(section.get("name"))], _SECTION)]
    misses = list(_misspelt(section, "arguments"))
    if misses or section.get("arguments") is not None:
        return misses
    return [MalformedObjectError(_SECTION, "it has no arguments; put the settings under that key.")]


def _misspelt(names: Iterable[str], right: str) -> Iterator[MalformedObjectError]:
    for name in names:
        if name != right and closest_match(name, [right], _MISSPELT_SIMILARITY):
            yield MalformedObjectError(name, f"the name is unknown; did you mean {right}?")


def _unknown_key(key: str, field: str) -> MalformedObjectError:
    match = closest_match(key, SETTING_KEYS)
    remedy = f"did you mean {match}?" if match else "remove it."
    return MalformedObjectError(field, f"the setting is unknown; {remedy}")


def _parse_setting(key: str, text: str, field: str) -> tuple[str, Any]:
    """Return the name of a key's field in `GangConfig`, and its value."""
    if key not in _FIELDS:
        raise _unknown_key(key, field)
    name, kind = _FIELDS[key].name, _FIELDS[key].type
    if kind in _PARSERS:
        return name, _PARSERS[kind](text, field)
    _, bounds = get_args(kind)
    return name, parse_integer(text, field, bounds[0], bounds[-1])


def _parse_boolean(text: str, field: str) -> bool:
    return parse_choice(text, field, ("true", "false")) == "true"


def _parse_bytes(high: int, expected: str, text: str, field: str) -> int:
    try:
        count = quantity.parse(text).value()
    except quantity.MalformedQuantityError:
        count = 0
    if not _BYTES_MIN <= count <= high:
        raise invalid_value(text, field, expected)
    return count


def _parse_trees(text: str, field: str) -> NetworkTrees:
    trees = {}
    for tree, levels in parse_json(text or "{}", field, dict[str, dict[str, _Level]]).items():
        names = [f"level{index + 1}" for index in range(min(len(levels), LEVELS_MAX))]
        if levels.keys() != set(names):
            expected = f"level1, level2 and so on without gaps, at most {LEVELS_MAX}"
            raise invalid_value(", ".join(levels), f"{field}.{tree}", expected)
        trees[tree] = tuple(
            ResourceLevel(levels[name].label, levels[name].reserved_node if name == "level1" else 0)
            for name in names
        )
    return trees


_PARSERS: Final[Mapping[object, Callable[[str, str], object]]] = {
    bool: _parse_boolean,
    int: parse_integer,
    Seconds: parse_seconds,
    Seconds | None: parse_seconds,
    Bytes: partial(_parse_bytes, 10**15, "bytes from 1M to 1P, such as 2Ti"),
    BytesPerSecond: partial(_parse_bytes, 10**12, "bytes per second from 1M to 1T, such as 50M"),
    NetworkTrees: _parse_trees,
}
