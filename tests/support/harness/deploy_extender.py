"""Loads the manifests in deploy/extender."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from springtide.wire import yaml

DEPLOY = Path(__file__).parents[3] / "deploy" / "extender"


def documents(name: str) -> list[Any]:
    """Return the documents of an example."""
    path = DEPLOY / name
    return [document.value for document in yaml.load_documents(path.read_bytes(), str(path))]


def embedded_files() -> Iterator[tuple[str, Any]]:
    """Yield the files of the ConfigMap with their content."""
    (config_map,) = documents("configuration.yaml")
    for name, text in config_map["data"].items():
        (document,) = yaml.load_documents(text.encode(), name)
        yield name, document
