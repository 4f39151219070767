"""Replays kube-scheduler's recorded handling of configuration files.

Strict decoding, defaulting, validation and profile set-up are each compared. Messages must match
except for Go source locations.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from springtide.engine.scheduler.profiles import (
    ConfiguredScheduler,
    EffectiveProfile,
    SchedulerSetupError,
    build_scheduler,
)
from springtide.model.scheduler_config import SchedulerConfiguration
from springtide.wire.kubescheduler import (
    CONSTRUCTION_VALIDATORS,
    SchedulerConfigError,
    decode_without_defaults,
    from_text,
    validate_configuration,
)

Case = Mapping[str, Any]

_SOURCE: Final = re.compile(r' in scheme ".*?"')


def replay_configuration(case: Case) -> list[str]:
    """Return where our reading of the document differs from the recorded one."""
    actual, expected = _load(case["document"]), case["expect"]
    return [
        f"{name}: recorded {recorded!r}, ours {actual.get(name)!r}"
        for name in sorted(expected.keys() | actual.keys())
        if (recorded := _recorded(name, expected.get(name))) != actual.get(name)
    ]


def _recorded(name: str, value: Any) -> Any:
    match name:
        case "decode_error" if value is not None:
            return _SOURCE.sub("", value)
        case "defaulted" if value is not None:
            # Omitted and empty fields are equivalent.
            return decode_without_defaults(msgspec.json.encode(value))
        case "effective" if value is not None:
            return {profile: dict(points) for profile, points in value.items()}
        case _:
            return value


def _load(document: str) -> dict[str, Any]:
    try:
        configuration = from_text(document)
    except SchedulerConfigError as error:
        return {"decode_error": error.text}
    result: dict[str, Any] = {"defaulted": configuration}
    errors = [error.text for error in validate_configuration(configuration)]
    if errors:
        joined = errors[0] if len(errors) == 1 else f"[{', '.join(errors)}]"
        return result | {"validation_error": joined, "validation_errors": errors}
    try:
        files = [file for file in _files(configuration) if not Path(file).exists()]
        scheduler = build_scheduler(configuration, CONSTRUCTION_VALIDATORS, missing_files=files)
    except SchedulerSetupError as error:
        return result | {"build_error": error.text}
    return result | _effective(scheduler)


def _files(configuration: SchedulerConfiguration) -> Iterator[str]:
    for extender in configuration.extenders:
        tls = extender.tls_config
        if tls is not None:
            yield from filter(None, (tls.ca_file, tls.cert_file, tls.key_file))


def _effective(scheduler: ConfiguredScheduler) -> dict[str, Any]:
    result: dict[str, Any] = {
        "effective": {profile.name: _points(profile) for profile in scheduler.profiles}
    }
    if scheduler.extenders:
        order = [extender.url_prefix for extender in scheduler.extenders]
        result["extender_order"] = order
    return result


def _points(profile: EffectiveProfile) -> dict[str, Any]:
    points: dict[str, Any] = {
        name: list(plugins) for name, plugins in profile.plugins.points.items()
    }
    weights = [{"name": name, "weight": weight} for name, weight in profile.plugins.weights]
    return points | {"score": weights}
