"""Decodes the ConfigMap of Cluster Autoscaler's priority expander.

Its `priorities` entry maps priorities to group name patterns. The last duplicate priority wins.
"""

import re
from collections.abc import Mapping
from typing import Final

from springtide.model.node_group import PriorityRules
from springtide.wire import yaml
from springtide.wire.errors import MalformedDocumentError, MalformedObjectError

CONFIG_MAP: Final = "cluster-autoscaler-priority-expander"
KEY: Final = "priorities"
FIELD: Final = f'data["{KEY}"]'
_SHAPE: Final = "use a map of priorities to lists of patterns, as in `10: [spot-.*]`."


def text_of(config_map: Mapping[str, object]) -> str | None:
    """Return the `priorities` entry, or None for any other ConfigMap."""
    metadata, data = config_map.get("metadata"), config_map.get("data")
    if not isinstance(metadata, dict) or metadata.get("name") != CONFIG_MAP:
        return None
    text = data.get(KEY) if isinstance(data, dict) else None
    return text if isinstance(text, str) else None


def read(text: str) -> PriorityRules:
    """Parse the priority rules, or raise MalformedObjectError."""
    try:
        documents = yaml.load_documents(text.encode(), "", repeated=[])
    except MalformedDocumentError as error:
        raise MalformedObjectError(FIELD, f"line {error.line}: {error.reason}") from error
    value = documents[0].value if documents else {}
    if not isinstance(value, dict):
        raise MalformedObjectError(FIELD, f"the value is not a map; {_SHAPE}")
    return PriorityRules(tuple(_rule(key, entry) for key, entry in value.items()))


def _rule(key: str, value: object) -> tuple[int, tuple[str, ...]]:
    try:
        priority = int(key)
    except ValueError:
        reason = f"{key!r} is not an integer priority; {_SHAPE}"
        raise MalformedObjectError(FIELD, reason) from None
    patterns = [] if value is None else value
    if not isinstance(patterns, list) or not all(isinstance(item, str) for item in patterns):
        raise MalformedObjectError(FIELD, f"priority {priority} has no list of patterns; {_SHAPE}")
    for pattern in patterns:
        try:
            re.compile(pattern)
        except re.error as error:
            reason = f"{pattern!r} is not a regular expression: {error}; correct the pattern."
            raise MalformedObjectError(FIELD, reason) from error
    return priority, tuple(patterns)
