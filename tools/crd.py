"""Print the DeviceProfile CRD, generated from the structs that decode it.

`make crds` writes it to deploy/crds, and tools/tidy.py checks that it is current. References,
titles and nullable unions are removed, because the API server requires a structural schema.
"""

import sys
from collections.abc import Mapping
from typing import Any, Final

import msgspec
import yaml

from springtide.state.registry import FAMILIES
from springtide.wire.config.profile_schema import KIND, ProfileSpec, ProfileStatusEntry
from springtide.wire.k8s.api_resources import RESOURCES, SPRINGTIDE_GROUP

Schema = dict[str, Any]

VERSION: Final = "v1alpha1"
SHORT: Final = "dprof"
HEADER: Final = (
    "# Made by tools/crd.py from the records that read these documents: run `make crds`.\n"
)
_KEPT: Final = frozenset(
    {
        "type", "description", "enum", "items", "properties", "required", "additionalProperties",
        "default", "minimum", "maximum", "minLength", "maxLength", "minItems", "maxItems",
        "maxProperties", "pattern", "format", "x-kubernetes-validations", "x-kubernetes-list-type",
        "x-kubernetes-list-map-keys",
    }
)  # fmt: skip
COLUMNS: Final = (
    ("Valid", "string", ".status.conditions[?(@.type=='Valid')].status", 0),
    ("Verified", "string", ".status.conditions[?(@.type=='Verified')].status", 0),
    ("Degraded", "string", ".status.conditions[?(@.type=='Degraded')].status", 0),
    ("Nodes", "integer", ".status.observedNodes", 0),
    ("Differ", "integer", ".status.mismatchedNodes", 0),
    ("On mismatch", "string", ".spec.onMismatch", 1),
    ("Why", "string", ".status.conditions[?(@.type=='Verified')].message", 1),
    ("Age", "date", ".metadata.creationTimestamp", 0),
)


def definition() -> Schema:
    resource = next(
        each for each in RESOURCES if (each.kind, each.group) == (KIND, SPRINGTIDE_GROUP)
    )
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": resource.name},
        "spec": {
            "group": SPRINGTIDE_GROUP,
            "scope": "Cluster",
            "names": {
                "kind": KIND,
                "listKind": f"{KIND}List",
                "plural": resource.plural,
                "singular": KIND.lower(),
                "shortNames": [SHORT],
            },
            "versions": [
                {
                    "name": VERSION,
                    "served": True,
                    "storage": True,
                    "subresources": {"status": {}},
                    "additionalPrinterColumns": [
                        {"name": name, "type": kind, "jsonPath": path, "priority": priority}
                        for name, kind, path, priority in COLUMNS
                    ],
                    "schema": {"openAPIV3Schema": _document()},
                }
            ],
        },
    }


def _document() -> Schema:
    spec, status = _of(ProfileSpec), _of(ProfileStatusEntry)
    for part in (spec, status["properties"]["lastVerified"]):
        vendor = part["properties"]["devices"]["items"]["properties"]["vendor"]
        vendor["enum"] = sorted(FAMILIES)
    return {
        "type": "object",
        "description": "What the nodes of a group carry before any of them exists.",
        "required": ["spec"],
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {"type": "object"},
            "spec": spec,
            "status": status,
        },
    }


def _of(record: type[msgspec.Struct]) -> Schema:
    (made,), parts = msgspec.json.schema_components([record], ref_template="{name}")
    return _structural(made, parts)


def _structural(given: Schema, parts: Mapping[str, Schema]) -> Schema:
    """Return a structural schema: fully inlined, with a type at every level."""
    schema = _inline(given, parts)
    found: Schema = {key: schema[key] for key in schema if key in _KEPT}
    if "enum" in found:
        found["type"] = "string"
        found["enum"] = [each for each in found["enum"] if each is not None]
    if isinstance(schema.get("items"), dict):
        found["items"] = _structural(schema["items"], parts)
    if "properties" in schema:
        found["properties"] = {
            name: _structural(each, parts) for name, each in schema["properties"].items()
        }
        found.pop("additionalProperties", None)
    elif isinstance(schema.get("additionalProperties"), dict):
        found["additionalProperties"] = _structural(schema["additionalProperties"], parts)
    # Omit empty and object defaults, so that the API server does not store them.
    if not found.get("default") or isinstance(found["default"], dict):
        found.pop("default", None)
    if not found.get("required"):
        found.pop("required", None)
    return found


def _inline(given: Schema, parts: Mapping[str, Schema]) -> Schema:
    """Resolve references and remove null alternatives."""
    schema = dict(given)
    choices = schema.pop("anyOf", None)
    if choices is not None:
        (only,) = [each for each in choices if each.get("type") != "null"]
        schema = {**only, **schema}
    if "$ref" in schema:
        part = parts[schema.pop("$ref")]
        schema = {**_inline(part, parts), **schema}
    return schema


def text() -> str:
    """Return the CRD as YAML."""
    return HEADER + yaml.safe_dump(
        definition(), sort_keys=False, allow_unicode=True, width=100, default_flow_style=False
    )


if __name__ == "__main__":
    sys.stdout.write(text())
