"""The `init-params` section of a Volcano scheduler configuration."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Annotated, Any, Final

import msgspec

from springtide.base.suggestions import closest_match
from springtide.model.gang_job import GangConfig, ResourceLevel
from springtide.wire import yaml
from springtide.wire.ascend.keys import VOLCANO_CONFIG_KEY
from springtide.wire.ascend.values import (
    invalid_value,
    parse_bandwidth,
    parse_choice,
    parse_disk_size,
    parse_integer,
    parse_json,
    parse_seconds,
)
from springtide.wire.errors import DocumentError, MalformedObjectError

LEVELS_MAX: Final = 10
_UNUSED: Final = ("nslb-version", "shared-tor-num", "forceEnqueue")
_SECTION: Final = "init-params"
_MISSPELT_SIMILARITY: Final = 0.75


class _Section(msgspec.Struct):
    name: str = ""
    arguments: dict[str, Any] | None = None


class _VolcanoConfig(msgspec.Struct):
    configurations: list[_Section] | None = None


class _Level(msgspec.Struct, rename="camel"):
    label: Annotated[str, msgspec.Meta(min_length=1)]
    reserved_node: Annotated[int, msgspec.Meta(ge=0, le=1_000_000)] = 0


def read_volcano_config(text: str) -> tuple[GangConfig, list[MalformedObjectError]]:
    """Return the settings in the text of `volcano-scheduler.conf`, and the errors in it."""
    arguments: dict[str, Any] = {}
    try:
        for document in yaml.load_documents(text.encode(), VOLCANO_CONFIG_KEY):
            for section in msgspec.convert(document.value, _VolcanoConfig).configurations or ():
                if section.name == _SECTION:
                    arguments |= section.arguments or {}
    except (DocumentError, msgspec.ValidationError) as error:
        return GangConfig(), [MalformedObjectError(f'data["{VOLCANO_CONFIG_KEY}"]', f"{error}.")]
    return read_init_params(arguments)


def near_misses(text: str) -> list[MalformedObjectError]:
    """Return what seems meant as settings in `volcano-scheduler.conf`, but is not read as such."""
    misses: list[MalformedObjectError] = []
    try:
        for document in yaml.load_documents(text.encode(), VOLCANO_CONFIG_KEY):
            content = msgspec.convert(document.value, dict[str, Any])
            misses += _misspelt(content, "configurations")
            sections = msgspec.convert(content.get("configurations") or [], list[dict[str, Any]])
            for section in sections:
                misses += _section_misses(section)
    except DocumentError, msgspec.ValidationError:
        return []  # `read_volcano_config` reports it.
    return misses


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


def read_init_params(
    arguments: Mapping[str, object],
) -> tuple[GangConfig, list[MalformedObjectError]]:
    """Return the settings and their errors. An invalid setting keeps its default."""
    values: dict[str, Any] = {}
    errors = []
    for key, value in arguments.items():
        field = f"init-params.{key}"
        if key in _PARAMETERS:
            name, parse = _PARAMETERS[key]
            text = value if isinstance(value, str) else msgspec.json.encode(value).decode()
            try:
                values[name] = parse(text, field)
            except MalformedObjectError as error:
                errors.append(error)
        elif key not in _UNUSED:
            match = closest_match(key, list(_PARAMETERS))
            remedy = f"did you mean {match}?" if match else "remove it."
            errors.append(MalformedObjectError(field, f"the parameter is unknown; {remedy}"))
    config, default = GangConfig(**values), GangConfig().reserve_nodes
    if config.reserve_nodes >= config.super_pod_size:
        if "reserve_nodes" in values:
            text, field = str(config.reserve_nodes), "init-params.reserve-nodes"
            errors.append(invalid_value(text, field, "less than super-pod-size"))
        reserve = default if config.super_pod_size > default else 0
        config = msgspec.structs.replace(config, reserve_nodes=reserve)
    return config, errors


def _boolean(text: str, field: str) -> bool:
    return parse_choice(text, field, ("true", "false")) == "true"


def _trees(text: str, field: str) -> dict[str, tuple[ResourceLevel, ...]]:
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


_PARAMETERS: Final[Mapping[str, tuple[str, Callable[[str, str], object]]]] = {
    "prefer-previous-node": ("prefer_previous_node", _boolean),
    "previous-node-ttl": ("previous_node_ttl_s", parse_seconds),
    "return-wait": ("return_wait_s", parse_seconds),
    "return-hold": ("return_hold_s", parse_seconds),
    "return-hold-tolerance": ("return_tolerance_percent", partial(parse_integer, high=100)),
    "pull-bandwidth": ("pull_bytes_per_s", parse_bandwidth),
    "image-disk-size": ("image_disk_bytes", parse_disk_size),
    "steer-scale-in": ("steers_scale_in", _boolean),
    "eviction-delay": ("eviction_delay_s", parse_seconds),
    "min-run-time": ("min_run_s", parse_seconds),
    "starvation-timeout": ("starvation_s", parse_seconds),
    "partial-gang-timeout": ("partial_gang_s", parse_seconds),
    "pod-group-timeout": ("pod_group_s", parse_seconds),
    "reservation-timeout": ("reservation_s", parse_seconds),
    "bind-timeout": ("bind_timeout_s", parse_seconds),
    "grace-over-time": ("grace_s", partial(parse_integer, low=2, high=3600)),
    "super-pod-size": ("super_pod_size", partial(parse_integer, low=1)),
    "reserve-nodes": ("reserve_nodes", parse_integer),
    "presetVirtualDevice": ("has_static_vnpus", _boolean),
    "useClusterInfoManager": ("uses_clusterd", _boolean),
    "self-maintain-available-card": ("tracks_free_chips", _boolean),
    "resource-level-config": ("resource_levels", _trees),
}
