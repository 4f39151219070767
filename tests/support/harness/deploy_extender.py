"""Loads the manifests in deploy/extender."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from springtide.wire import yaml

DEPLOY = Path(__file__).parents[3] / "deploy" / "extender"


def documents(name: str) -> list[Any]:
    """Return the documents of an example."""
    path = DEPLOY / name
    return [each.value for each in yaml.load_documents(path.read_bytes(), str(path))]


def embedded() -> Iterator[tuple[str, Any]]:
    """Yield the files of the ConfigMap with their content."""
    (config_map,) = documents("configuration.yaml")
    for name, text in config_map["data"].items():
        (found,) = yaml.load_documents(text.encode(), name)
        yield name, found
