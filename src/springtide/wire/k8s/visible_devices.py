"""Reads the one environment variable with which a container can take GPUs without a request."""

import re
from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.wire.k8s import schema

VISIBLE_DEVICES: Final = "NVIDIA_VISIBLE_DEVICES"
REDACTED_ENTRY: Final = {"name": VISIBLE_DEVICES, "value": "redacted"}
"""What a snapshot keeps of an entry that exposes devices."""

_NO_DEVICES: Final = frozenset({"", "void", "none"})
_mentions_variable: Final = re.compile(VISIBLE_DEVICES.encode()).search


def has_visible_devices(containers: Iterable[schema.Container]) -> bool:
    """Return whether the environment of one of the containers exposes devices."""
    for container in containers:
        # Few containers name the variable, so the others' environment is never parsed.
        env = container.env
        if env and _mentions_variable(env) and exposes_devices(msgspec.json.decode(env)):
            return True
    return False


def exposes_devices(env: object) -> bool:
    """Return whether a container's `env`, which may be malformed, makes the runtime add GPUs."""
    if not isinstance(env, list):
        return False
    # Of several entries with one name, the kubelet passes on the last.
    for entry in reversed(env):
        if isinstance(entry, dict) and entry.get("name") == VISIBLE_DEVICES:
            if entry.get("valueFrom"):
                return True  # The value is unknown.
            value = entry.get("value")
            # As `NewVisibleDevices` in the NVIDIA Container Toolkit: one such word hides all devices.
            words = "" if value is None else str(value)
            return _NO_DEVICES.isdisjoint(word.strip() for word in words.split(","))
    return False
