"""Per-family replay settings: configuration, annotations and webhook denials."""

import json
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, Final, Protocol

import msgspec
import yaml

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.standard import StandardFamily
from springtide.vendors import ascend, hygon, nvidia
from springtide.vendors.ascend.family import PARTITIONS, SOFT_SPLIT
from springtide.vendors.nvidia import codec as nvidia_codec
from springtide.wire.hami import keys

Json = Mapping[str, Any]


class RecordedFamily(msgspec.Struct, frozen=True, kw_only=True):
    """A device family, configured for one scenario.

    - `registers`: registration annotation and count resource by HAMi device type, in HAMi's order.
    - `handshakes`: the plugin's handshake annotations.
    - `is_reread_on_report`: whether a handshake makes HAMi read the node again.
    - `texts`, `documents`: per-container and JSON allocation annotations.
    - `at_once`: the node annotation that takes effect immediately.
    - `has_mode`: whether the registered mode is preserved.
    - `groups_by_chance`: whether HAMi breaks ties between device groups randomly.
    """

    family: DeviceFamily
    registers: Mapping[str, tuple[str, str]]
    handshakes: tuple[str, ...]
    is_reread_on_report: bool
    is_own_denial: Callable[[str], bool]
    texts: frozenset[str]
    documents: frozenset[str]
    at_once: str
    has_mode: bool
    groups_by_chance: bool


class FamilyFactory(Protocol):
    """Builds a family from HAMi's configuration and flags."""

    def __call__(self, config: str, flags: Json, /, *, is_strict: bool) -> RecordedFamily: ...


def recorded_families(
    vendor: str, config: str, flags: Json, *, is_strict: bool = False
) -> tuple[RecordedFamily, ...]:
    """Return the families for the vendor prefix of a scenario ID."""
    makers = [_KINDS[vendor]] if vendor in _KINDS else (_nvidia, _ascend)
    return tuple(make(config, flags, is_strict=is_strict) for make in makers)


def _nvidia(config: str, flags: Json, *, is_strict: bool) -> RecordedFamily:
    read = nvidia.config_from(_document(config))
    register = (nvidia_codec.REGISTER, read.count_name)
    return RecordedFamily(
        family=nvidia.Nvidia(read, **_policies(flags), is_strict=is_strict),
        registers={nvidia.FAMILY.name: register},
        handshakes=("hami.io/node-handshake",),
        is_reread_on_report=False,
        is_own_denial=lambda message: message.startswith("invalid"),
        texts=frozenset({nvidia_codec.ALLOCATED, nvidia_codec.TO_ALLOCATE}),
        documents=frozenset({nvidia_codec.MIG_ALLOCATIONS}),
        at_once=keys.DEVICE_CORDON,
        has_mode=True,
        groups_by_chance=False,
    )


_ASCEND_DENIALS: Final = (
    " device request must be 1 or 2*n",
    " is only supported in hami-core",
    "vNPU not supported for multiple devices",
    " is invalid",
)


def _ascend(config: str, flags: Json, *, is_strict: bool) -> RecordedFamily:
    read = ascend.config_from(_document(config))
    if not flags.get("enableAscend", True):
        read = ascend.AscendConfig()
    return msgspec.structs.replace(
        _standard(ascend.Ascend(read, **_policies(flags), is_strict=is_strict)),
        is_own_denial=lambda message: any(part in message for part in _ASCEND_DENIALS),
        documents=frozenset(PARTITIONS.format(word=chip.word) for chip in read.chips),
        at_once=SOFT_SPLIT,
        has_mode=False,
        groups_by_chance=True,
    )


def _dcu(config: str, flags: Json, *, is_strict: bool) -> RecordedFamily:
    document = _document(config)
    return _standard(hygon.HygonDcu.from_config(document, **_policies(flags), is_strict=is_strict))


def _standard(family: StandardFamily) -> RecordedFamily:
    registrations = family.registrations()
    return RecordedFamily(
        family=family,
        registers={each.word: (each.annotations[0], each.count) for each in registrations},
        handshakes=tuple(each.handshake for each in registrations),
        is_reread_on_report=True,
        is_own_denial=lambda _message: False,
        texts=frozenset(key for each in registrations for key in family.codec.keys(each.word)),
        documents=frozenset(),
        at_once="",
        has_mode=True,
        groups_by_chance=False,
    )


def _policies(flags: Json) -> dict[str, str]:
    return {
        "node_policy": flags.get("nodeSchedulerPolicy", "binpack"),
        "device_policy": flags.get("gpuSchedulerPolicy", "spread"),
    }


@cache
def _document(text: str) -> dict[str, object]:
    document: dict[str, object] = json.loads(json.dumps(yaml.safe_load(text)))
    return document


_KINDS: Final[Mapping[str, FamilyFactory]] = {"nvidia": _nvidia, "ascend": _ascend, "dcu": _dcu}
