"""Loads the RBAC permissions in deploy/replicas."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from springtide.wire import yaml

MANIFEST: Final = Path(__file__).parents[3] / "deploy" / "replicas" / "rbac.yaml"
Right = tuple[str, str, str, str]
"""The group, the resource, the name, empty for all, and the verb."""


def rules() -> list[dict[str, Any]]:
    """Return the rules of the role."""
    documents: list[Any] = [
        each.value for each in yaml.load_documents(MANIFEST.read_bytes(), str(MANIFEST))
    ]
    (role,) = (each for each in documents if each["kind"] == "Role")
    found: list[dict[str, Any]] = role["rules"]
    return found


def granted(listed: Sequence[Mapping[str, Any]] | None = None) -> Iterator[Right]:
    """Yield the permissions of RBAC rules, by default those of the manifest."""
    for rule in rules() if listed is None else listed:
        for group in rule["apiGroups"]:
            for resource in rule["resources"]:
                for name in rule.get("resourceNames", [""]):
                    yield from ((group, resource, name, verb) for verb in rule["verbs"])
