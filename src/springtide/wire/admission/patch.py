"""Builds a minimal JSON Patch (RFC 6902) for a pod, which preserves unknown fields."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import reduce
from operator import getitem
from typing import Any, TypeAlias

import msgspec

from springtide.model.pod import Container, PodSpec
from springtide.model.resources import Resources
from springtide.wire.k8s.decode_cache import decode_untyped

Operation: TypeAlias = Mapping[str, Any]
Step: TypeAlias = str | int


class JsonPatch:
    """Collects patch operations while applying them to a copy of the object."""

    def __init__(self, raw: bytes | msgspec.Raw) -> None:
        self._object: Any = decode_untyped(raw)
        self.operations: list[Operation] = []

    def set(self, path: Sequence[Step], value: object) -> None:
        """Add or replace a member, creating missing parent objects."""
        node = self._object
        for depth, step in enumerate(path[:-1]):
            if not isinstance(step, int) and not isinstance(node.get(step), dict | list):
                node[step] = {}
                self._add(path[: depth + 1], {})
            node = node[step]
        node[path[-1]] = value
        self._add(path, value)

    def append(self, path: Sequence[Step], value: object) -> None:
        """Append to a list, creating it if needed."""
        *parents, last = path
        node = self._object
        for step in parents:
            node = node[step]
        if not isinstance(node.get(last), list):
            node[last] = []
            self._add(path, [])
        node[last].append(value)
        self._add((*path, "-"), value)

    def names(self, path: Sequence[Step], field: str) -> list[object]:
        """Return the names of the entries in a list field of an existing object."""
        entries = reduce(getitem, path, self._object).get(field)
        items = entries if isinstance(entries, list) else []
        return [item.get("name") for item in items if isinstance(item, dict)]

    def remove(self, path: Sequence[Step]) -> None:
        """Remove a member if it exists."""
        node = self._object
        for step in path[:-1]:
            node = node.get(step) if isinstance(node, dict) else None
        if isinstance(node, dict) and path[-1] in node:
            del node[path[-1]]
            self.operations.append({"op": "remove", "path": _pointer(path)})

    def _add(self, path: Sequence[Step], value: object) -> None:
        self.operations.append({"op": "add", "path": _pointer(path), "value": value})


def patch_resources(patch: JsonPatch, *, before: PodSpec, after: PodSpec) -> None:
    """Patch the container requests and limits that differ in `after`."""
    for kind, old, new in (
        ("initContainers", before.init_containers, after.init_containers),
        ("containers", before.containers, after.containers),
    ):
        for index, (old_container, new_container) in enumerate(zip(old, new, strict=True)):
            for part, name, amount in _amounts(old_container, new_container):
                patch.set(("spec", kind, index, "resources", part, name), amount)


def add_environment(
    patch: JsonPatch,
    spec: PodSpec,
    environment: Iterable[tuple[str, str, str]],
    *,
    overrides: bool = True,
) -> None:
    """Append environment variables, given as (container, name, value)."""
    paths = {
        entry.name: ("spec", kind, index)
        for kind, containers in (
            ("containers", spec.containers),
            ("initContainers", spec.init_containers),
        )
        for index, entry in enumerate(containers)
    }
    for container, name, text in environment:
        if overrides or name not in patch.names(paths[container], "env"):
            patch.append((*paths[container], "env"), {"name": name, "value": text})


def _amounts(old: Container, new: Container) -> Iterator[tuple[str, str, str]]:
    yield from (("limits", *pair) for pair in _differing(old.limits, new.limits))
    yield from (("requests", *pair) for pair in _differing(old.requests, new.requests))


def _differing(old: Resources, new: Resources) -> Iterator[tuple[str, str]]:
    previous = dict(old)
    return ((name, str(amount)) for name, amount in new if previous.get(name) != amount)


def _pointer(path: Sequence[Step]) -> str:
    return "".join(f"/{str(step).replace('~', '~0').replace('/', '~1')}" for step in path)
