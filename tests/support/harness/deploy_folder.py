"""Loads the manifests in a folder of deploy/."""

from pathlib import Path
from typing import Any

from springtide.wire import yaml

DEPLOY = Path(__file__).parents[3] / "deploy"


class DeployFolder:
    def __init__(self, name: str) -> None:
        self.path = DEPLOY / name

    def documents(self, name: str) -> list[Any]:
        """Return the documents of a file."""
        path = self.path / name
        return [document.value for document in yaml.load_documents(path.read_bytes(), str(path))]

    def of_kind(self, name: str, kind: str) -> Any:
        """Return a file's only document of a kind."""
        (match,) = (document for document in self.documents(name) if document["kind"] == kind)
        return match
