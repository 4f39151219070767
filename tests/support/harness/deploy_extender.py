"""Loads the manifests in deploy/extender."""

from collections.abc import Iterator
from typing import Any

from springtide.wire import yaml
from tests.support.harness.deploy_folder import DeployFolder

_FOLDER = DeployFolder("extender")
DEPLOY, documents = _FOLDER.path, _FOLDER.documents


def embedded_files() -> Iterator[tuple[str, Any]]:
    """Yield the files of the ConfigMap with their content."""
    (config_map,) = documents("configuration.yaml")
    for name, text in config_map["data"].items():
        (document,) = yaml.load_documents(text.encode(), name)
        yield name, document
