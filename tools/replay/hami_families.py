"""Per-family replay settings: configuration and registration."""

import json
from collections.abc import Mapping
from functools import cache
from typing import Any

import msgspec
import yaml

from springtide.engine.devices.family import DeviceFamily
from springtide.state.registry import PlacementPolicies, build_families
from springtide.vendors.ascend.family import SOFT_SPLIT
from springtide.wire.hami import keys

Json = Mapping[str, Any]


class RecordedFamily(msgspec.Struct, frozen=True, kw_only=True):
    """A device family, configured for one scenario.

    - `registers`: registration annotation and count resource by HAMi device type, in HAMi's order.
    - `handshakes`: the plugin's handshake annotations.
    - `is_reread_on_report`: whether a handshake makes HAMi read the node again.
    - `immediate_annotation`: the node annotation that takes effect immediately.
    """

    family: DeviceFamily
    registers: Mapping[str, tuple[str, str]]
    handshakes: tuple[str, ...]
    is_reread_on_report: bool
    immediate_annotation: str


def recorded_families(
    config: str, flags: Json, *, is_strict: bool = False
) -> tuple[RecordedFamily, ...]:
    """Return all families of the registry, with a scenario's configuration and flags."""
    switches = {"vnpus": "enableAscend", "iluvatars": "enableIluvatar"}
    disabled = tuple(key for key, flag in switches.items() if not flags.get(flag, True))
    policies = PlacementPolicies(
        node=flags.get("nodeSchedulerPolicy", "binpack"),
        device=flags.get("gpuSchedulerPolicy", "spread"),
        is_strict=is_strict,
    )
    return _families(config, disabled, policies)


def has_random_groups(scenario: Json) -> bool:
    """Return whether HAMi breaks ties between groups of devices randomly in this scenario."""
    return str(scenario["id"]).startswith(("ascend", "metax-sgpu", "vastai", "mixed"))


@cache
def _families(
    config: str, disabled: tuple[str, ...], policies: PlacementPolicies
) -> tuple[RecordedFamily, ...]:
    document = _document(config) | dict.fromkeys(disabled)
    return tuple(map(_describe, build_families(document, policies).values()))


def _describe(family: DeviceFamily) -> RecordedFamily:
    registrations = family.registrations()
    return RecordedFamily(
        family=family,
        registers={entry.common_word: (entry.source, entry.count) for entry in registrations},
        handshakes=tuple(entry.handshake for entry in registrations),
        is_reread_on_report=family.name != "NVIDIA",
        immediate_annotation={"NVIDIA": keys.DEVICE_CORDON, "Ascend": SOFT_SPLIT}.get(
            family.name, ""
        ),
    )


@cache
def _document(text: str) -> dict[str, object]:
    document: dict[str, object] = json.loads(json.dumps(yaml.safe_load(text)))
    return document
