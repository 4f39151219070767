"""Loads the RBAC permissions in deploy/replicas."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from springtide.wire import yaml

MANIFEST: Final = Path(__file__).parents[3] / "deploy" / "replicas" / "rbac.yaml"
Permission = tuple[str, str, str, str]
"""The group, the resource, the name, empty for all, and the verb."""


def rules() -> list[dict[str, Any]]:
    """Return the rules of the role."""
    documents: list[Any] = [
        document.value for document in yaml.load_documents(MANIFEST.read_bytes(), str(MANIFEST))
    ]
    (role,) = (document for document in documents if document["kind"] == "Role")
    role_rules: list[dict[str, Any]] = role["rules"]
    return role_rules


def granted_permissions(
    role_rules: Sequence[Mapping[str, Any]] | None = None,
) -> Iterator[Permission]:
    """Yield the permissions of RBAC rules, by default those of the manifest."""
    for rule in rules() if role_rules is None else role_rules:
        for group in rule["apiGroups"]:
            for resource in rule["resources"]:
                for name in rule.get("resourceNames", [""]):
                    yield from ((group, resource, name, verb) for verb in rule["verbs"])
