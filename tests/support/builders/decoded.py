"""Decoded input from API objects."""

import json
from typing import Any

from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource


def read(*objects: dict[str, Any]) -> DecodedInput:
    """Decode the objects as one List in `in.json`."""
    object_list = {"apiVersion": "v1", "kind": "List", "items": objects}
    return decode([InputSource("in.json", json.dumps(object_list).encode())])
