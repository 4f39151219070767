"""Print the fields of Kubernetes' built-in kinds, against which manifests are checked.

    python tools/api_fields.py SWAGGER... > src/springtide/wire/k8s/api_fields.json

Each SWAGGER is `api/openapi-spec/swagger.json` of a release, which `go mod download -json
k8s.io/kubernetes@VERSION` fetches. A field of any of them is known. Pass the oldest release first.
"""

import argparse
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

SCALARS = ("string", "integer", "boolean")
# These say nothing about pods.
SKIPPED_GROUPS = ("apiextensions", "flowcontrol", "authentication", "authorization", "events")


def type_name(reference: str) -> str:
    """Return a definition's last three parts, as in `core.v1.Container`."""
    return ".".join(reference.split(".")[-3:])


class Release:
    """Adds the structs of one release to `types`."""

    def __init__(self, path: Path, types: dict[str, dict[str, str]]) -> None:
        self._definitions = json.loads(path.read_text())["definitions"]
        self._types = types
        self._seen: set[str] = set()

    def kinds(self) -> Iterator[tuple[str, str]]:
        """Yield `apiVersion kind` of each object, with its type."""
        for name, definition in self._definitions.items():
            metadata = definition.get("properties", {}).get("metadata", {}).get("$ref", "")
            for kind in definition.get("x-kubernetes-group-version-kind", ()):
                if metadata.endswith("ObjectMeta") and not kind["group"].startswith(SKIPPED_GROUPS):
                    version = f"{kind['group']}/{kind['version']}".lstrip("/")
                    yield f"{version} {kind['kind']}", self._describe({"$ref": name})

    def _describe(self, field: dict[str, Any]) -> str:
        if "items" in field:
            return f"[]{self._describe(field['items'])}"
        if "additionalProperties" in field:
            return f"{{}}{self._describe(field['additionalProperties'])}"
        if "$ref" not in field:
            return field["type"] if field.get("type") in SCALARS else ""
        name = field["$ref"].rpartition("/")[2]
        if "properties" not in self._definitions[name]:
            return ""  # A quantity, a time or free-form JSON.
        if name not in self._seen:
            self._seen.add(name)
            fields = self._types.setdefault(type_name(name), {})
            for key, value in self._definitions[name]["properties"].items():
                is_status = key == "status" and "$ref" in value
                fields[key] = "" if is_status else self._describe(value)
        return type_name(name)


def _lines(entries: dict[str, Any]) -> str:
    return ",\n".join(
        f"{json.dumps(key)}:{json.dumps(value, separators=(',', ':'), sort_keys=True)}"
        for key, value in sorted(entries.items())
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("swagger", nargs="+", type=Path)
    kinds: dict[str, str] = {}
    types: dict[str, dict[str, str]] = {}
    for path in parser.parse_args().swagger:
        kinds.update(Release(path, types).kinds())
    print(f'{{"kinds":{{\n{_lines(kinds)}\n}},"types":{{\n{_lines(types)}\n}}}}')


if __name__ == "__main__":
    main()
