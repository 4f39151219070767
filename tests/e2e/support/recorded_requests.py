"""Compares requests from real components with recorded bodies.

Fields and types must match; values may differ. SPRINGTIDE_REGENERATE=1 records them again.
"""

import json
import os
from pathlib import Path
from typing import Any, Final

RECORDED: Final = Path(__file__).parents[2] / "recorded" / "kube-extender-calls"
FREE: Final = frozenset({"annotations", "labels", "managedFields"})


def assert_matches_recording(body: bytes, name: str) -> None:
    path = RECORDED / f"{name}.json"
    if os.environ.get("SPRINGTIDE_REGENERATE"):
        path.write_bytes(body)
    assert form(json.loads(body)) == form(json.loads(path.read_bytes()))


def form(value: Any) -> Any:
    """Replace values with type names and deduplicate list items.

    Free-form maps are not inspected, because their keys depend on controller timing.
    """
    match value:
        case dict():
            return {
                key: type(each).__name__ if key in FREE else form(each)
                for key, each in sorted(value.items())
            }
        case list():
            forms = [form(each) for each in value]
            return [each for at, each in enumerate(forms) if each not in forms[:at]]
        case _:
            return type(value).__name__
