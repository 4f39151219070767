"""Finds a scheduler's settings among the ConfigMaps of an input."""

from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.model.gang_config import (
    SETTING_KEYS,
    VOLCANO_CONFIG_KEY,
    GangConfig,
    configures_gang_run,
)
from springtide.model.problem import InputProblem
from springtide.state.inputs import InvalidInputError
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.gang_config import parse_config

_NO_FLAGS: Final = "The gang scheduler's flags were not read, so preempt and reclaim are assumed."


class SchedulerSettings(msgspec.Struct, frozen=True, kw_only=True):
    """A scheduler's settings. `config` has the defaults unless its ConfigMap `was_read`.

    `assumption` is a sentence on what the input does not say of `gang run`, or ''.
    """

    config: GangConfig = GangConfig()
    was_read: bool = False
    assumption: str = "The gang scheduler's ConfigMap was not read, so its defaults are assumed."
    problems: tuple[InputProblem, ...] = ()


def read_settings(decoded: DecodedInput, *, is_volcano: bool) -> SchedulerSettings:
    """Return the settings of Volcano or of `gang run`. A lone configuration applies to both."""
    found = [item for item in decoded.config_maps if VOLCANO_CONFIG_KEY in item.data]
    own = [item for item in found if configures_gang_run(item) != is_volcano]
    config, assumption, problems = None, _NO_FLAGS, []
    for config_map in own or found:
        data = config_map.data
        if not configures_gang_run(config_map):
            data = {VOLCANO_CONFIG_KEY: data[VOLCANO_CONFIG_KEY]}
        parsed, errors, ignored = parse_config(data)
        config = config or parsed
        if parsed != config:
            ignored = [MalformedObjectError("", "an earlier ConfigMap has other settings.")]
        elif not data.keys().isdisjoint(SETTING_KEYS):
            assumption = ""
        name = f"ConfigMap/{config_map.namespace}/{config_map.name}"
        for error in (*errors, *ignored):
            problem = InputProblem(
                source=decoded.sources.get(name, ""),
                object=name,
                field=error.field,
                message=error.reason if error in errors else f"{error.reason} It is ignored.",
                is_blocking=error in errors,
            )
            problems.append(problem)
    if config is None:
        return SchedulerSettings()
    return SchedulerSettings(
        config=config, was_read=True, assumption=assumption, problems=tuple(problems)
    )


def reject_invalid_settings(problems: Iterable[InputProblem]) -> None:
    """Raise `InvalidInputError` for a setting with which the scheduler would not start."""
    for problem in problems:
        if problem.is_blocking:
            raise InvalidInputError(problem.text)
