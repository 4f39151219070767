"""Conversion of v1beta2 and v1beta3 scheduler configurations to v1.

The fields are the same, except for two bind addresses of v1beta2. Plugins that have since been
removed are dropped: they score nodes or count in-tree disks, and no result depends on either.
"""

from typing import Final

import msgspec

from springtide.wire.kubescheduler.decoding import GROUP, VERSION
from springtide.wire.kubescheduler.validation import REMOVED_PLUGINS

_V1BETA2: Final = f"{GROUP}/v1beta2"
_OLDER: Final = (_V1BETA2, f"{GROUP}/v1beta3")
_REMOVED: Final = (*REMOVED_PLUGINS, "SelectorSpread")


def convert_to_v1(data: bytes) -> bytes:
    """Return a JSON configuration as v1; any other version is left to the decoder."""
    document = msgspec.json.decode(data)
    if not isinstance(document, dict) or document.get("apiVersion") not in _OLDER:
        return data
    if document["apiVersion"] == _V1BETA2:
        document.pop("healthzBindAddress", None)
        document.pop("metricsBindAddress", None)
    return msgspec.json.encode(_convert(document, ""))


def _convert(value: object, key: str) -> object:
    if isinstance(value, dict):
        return {name: _convert(each, name) for name, each in value.items()}
    if isinstance(value, list):
        return [_convert(each, "") for each in value if not _is_removed_plugin(each)]
    return f"{GROUP}/{VERSION}" if key == "apiVersion" and value in _OLDER else value


def _is_removed_plugin(value: object) -> bool:
    return isinstance(value, dict) and value.get("name") in _REMOVED
