"""Compares requests from real components with recorded bodies.

Fields and types must match; values may differ. SPRINGTIDE_REGENERATE=1 records them again.
"""

import json
import os
from pathlib import Path
from typing import Any, Final

RECORDED: Final = Path(__file__).parents[2] / "recorded" / "kube-extender-calls"
FREE_FORM: Final = frozenset({"annotations", "labels", "managedFields"})


def assert_matches_recording(body: bytes, name: str) -> None:
    path = RECORDED / f"{name}.json"
    if os.environ.get("SPRINGTIDE_REGENERATE"):
        path.write_bytes(body)
    assert shape(json.loads(body)) == shape(json.loads(path.read_bytes()))


def shape(value: Any) -> Any:
    """Replace values with type names and deduplicate list items.

    Free-form maps are not inspected, because their keys depend on controller timing.
    """
    match value:
        case dict():
            return {
                key: type(item).__name__ if key in FREE_FORM else shape(item)
                for key, item in sorted(value.items())
            }
        case list():
            shapes = [shape(item) for item in value]
            return [item for index, item in enumerate(shapes) if item not in shapes[:index]]
        case _:
            return type(value).__name__
