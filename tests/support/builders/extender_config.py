"""Configuration files of the extender."""

from pathlib import Path
from typing import Any

import msgspec


def document(**fields: Any) -> str:
    """Return a configuration."""
    header = {"apiVersion": "springtide.io/v1alpha1", "kind": "ExtenderConfiguration"}
    return msgspec.json.encode({**header, **fields}).decode()


def write_file(folder: Path, text: str, *, name: str = "extender.yaml") -> str:
    """Write a file and return its path."""
    path = folder / name
    path.write_text(text)
    return str(path)
