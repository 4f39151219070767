"""Patterns, in which a row says how an operator builds a pod from the fields of its own kind.

A pattern is JSON with these holes. Whatever stays empty is left out.

- `$(PATH)` or `$(PATH|DEFAULT)`, as a value or a key: the value at that path.
- `{$merge: [PATTERN, ...]}`: the patterns, each applied to those before as a strategic merge patch.
- `{$copy: [KEY, ...], from: PATH}`: these keys of a map, by default of the role's entry.
- `{$from: PATH, omit: [KEY, ...]}`: all other keys of a map.
- `{$named: PATH, in: PATH, take: PATH}`: a field of that entry of a list whose name is at the first path.
- `{$if: PATH, in: [VALUE, ...], then: PATTERN}`: the pattern, if that `When` passes.
- `{$each: PATH, unless: PATH, item: PATTERN}`: a list with an item for each field at the path,
  unless the other list has an entry of its name. The paths in the item start at that field.
"""

import re
from functools import reduce
from typing import Any, Final

from springtide.wire.k8s.controllers.fields import Field, When, join, merge

HOLE: Final = re.compile(r"\$\(([^|]+)(?:\|(.+))?\)")


def source_of(pattern: object, entry: Field) -> Field | None:
    """Return the field that a pattern stands for, which may be absent, if it is a single hole."""
    hole = HOLE.fullmatch(pattern) if isinstance(pattern, str) else None
    if hole is None:
        return None
    field = entry[hole[1]]
    if field.value in (None, "") and hole[2]:
        return source_of(hole[2], entry) or Field(hole[2], field.path)
    return field


class Filler:
    """Fills in patterns. `origins` has the path from which each value came, by its new path."""

    def __init__(self) -> None:
        self.origins: dict[str, str] = {}

    def fill(self, pattern: Any, entry: Field, path: str = "") -> Any:
        """Return the value that a pattern has at `path`, or None. Raises MalformedObjectError."""
        items: list[Any]
        match pattern:
            case str() if field := source_of(pattern, entry):
                return self._take(field, path)
            case {"$merge": layers}:
                return reduce(merge, [self.fill(layer, entry, path) for layer in layers])
            case {"$copy": keys}:
                source = entry[pattern["from"]] if "from" in pattern else entry
                return {
                    key: self._take(source[join("", key)], join(path, key))
                    for key in keys
                    if key in source.mapping()
                } or None
            case {"$from": source, "omit": keys}:
                kept = {
                    key: item for key, item in entry[source].mapping().items() if key not in keys
                }
                return self._take(Field(kept or None, entry[source].path), path)
            case {"$named": name, "in": entries, "take": key}:
                found = [
                    e for e in entry[entries].entries() if e["name"].text() == entry[name].text()
                ]
                return self._take(found[0][key], path) if found else None
            case {"$if": test, "then": then}:
                passes = entry.passes(When(test, tuple(pattern.get("in", ()))))
                return self.fill(then, entry, path) if passes else None
            case {"$each": fields, "item": item}:
                taken = [
                    other["name"].text() for other in entry[pattern.get("unless", "")].entries()
                ]
                items = [
                    self.fill(item, f)
                    for f in entry.select(fields)
                    if f["name"].text() not in taken
                ]
                # Merging drops the repeats of a name.
                return merge([], [*filter(None, items)]) or None
            case list():
                items = [self.fill(item, entry, f"{path}[{i}]") for i, item in enumerate(pattern)]
                return [item for item in items if item is not None] or None
            case dict():
                filled = {}
                for key, item in pattern.items():
                    name = Field(self.fill(key, entry), key).text()
                    if name and (value := self.fill(item, entry, join(path, name))) is not None:
                        filled[name] = value
                return filled or None
            case _:
                return pattern

    def _take(self, field: Field, path: str) -> Any:
        if field.value in (None, ""):
            return None
        if path:
            self.origins[path] = field.path
        return field.value
