"""Finds a scheduler's settings among the ConfigMaps of an input."""

from collections.abc import Iterable

import msgspec

from springtide.model.config_map import ConfigMap
from springtide.model.gang_job import EvictionReason, GangConfig
from springtide.model.problem import InputProblem
from springtide.wire.ascend.init_params import near_misses, read_volcano_config
from springtide.wire.ascend.keys import RUN_FLAGS, VOLCANO_CONFIG_KEY, configures_gang_run
from springtide.wire.ascend.values import parse_choice
from springtide.wire.errors import MalformedObjectError


class SchedulerSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The `config`, if the input has one, and the `flags` of `gang run` that it states."""

    config: GangConfig | None = None
    flags: dict[str, bool] = {}
    problems: tuple[InputProblem, ...] = ()

    def allows(self, reason: EvictionReason) -> bool:
        return self.flags.get(reason.lower(), True)

    @property
    def assumption(self) -> str:
        """Return a sentence on what the input does not say of `gang run`, or ''."""
        if self.config is None:
            return "The gang scheduler's ConfigMap was not read, so its defaults are assumed."
        if not self.flags:
            return "The gang scheduler's flags were not read, so preempt and reclaim are assumed."
        return ""


def read_settings(config_maps: Iterable[ConfigMap], *, is_volcano: bool) -> SchedulerSettings:
    """Return the settings of Volcano or of `gang run`. A lone configuration applies to both."""
    found = [item for item in config_maps if VOLCANO_CONFIG_KEY in item.data]
    own = [item for item in found if configures_gang_run(item) != is_volcano]
    config, flags, problems = None, dict[str, bool](), []
    for config_map in own or found:
        text = config_map.data[VOLCANO_CONFIG_KEY]
        parsed, errors = read_volcano_config(text)
        errors += near_misses(text)
        config = config or parsed
        if parsed != config:
            errors = [MalformedObjectError("", "an earlier Volcano configuration differs.")]
        elif not is_volcano:
            flags = _read_flags(config_map, errors) | flags
        name = f"ConfigMap/{config_map.namespace}/{config_map.name}"
        for error in errors:
            message = f"{error.reason} It is ignored."
            problems.append(
                InputProblem(source="", object=name, field=error.field, message=message)
            )
    return SchedulerSettings(config=config, flags=flags, problems=tuple(problems))


def _read_flags(config_map: ConfigMap, errors: list[MalformedObjectError]) -> dict[str, bool]:
    flags = {}
    for key in RUN_FLAGS:
        if (text := config_map.data.get(key)) is None:
            continue
        try:
            flags[key] = parse_choice(text, f"data.{key}", ("true", "false")) == "true"
        except MalformedObjectError as error:
            errors.append(error)
    return flags
