"""Decodes the many objects of a watched cluster only when they change: nodes, pods and events."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from springtide.wire.k8s.api_resources import EVENTS, ApiResource
from springtide.wire.k8s.input_events import Events, add_event, read_event
from springtide.wire.k8s.objects import ObjectCollector

KINDS: Final = frozenset({"Node", "Pod", EVENTS.kind})
DECODES_MAX: Final = 200_000
"""A collector caches the parts of objects that are long gone, so it is replaced after this many."""

Objects = Mapping[str, Mapping[str, bytes]]
"""JSON by namespace, which is '' for a kind without one, and then by name."""


class WatchedObjects:
    """`collector` and `events` have what the last `update` was given."""

    def __init__(self, *, with_preferences: bool) -> None:
        self.collector = ObjectCollector(with_preferences=with_preferences)
        self.events: Events = {}
        self._last: dict[ApiResource, Objects] = {}
        self._event_json = defaultdict[str, set[bytes]](set)
        self._dropped = 0

    @property
    def is_worn(self) -> bool:
        return self._dropped > DECODES_MAX

    def update(self, resource: ApiResource, objects: Objects, source: str) -> None:
        """Take all objects of a resource, which the caller must not change afterwards."""
        changes = list(_changes(self._last.get(resource, {}), objects))
        self._last[resource] = objects
        if resource.kind == EVENTS.kind:
            self._update_events(changes)
            return
        for key, before, after in changes:
            if before is not None:
                self._dropped += 1
                self.collector.remove(resource.kind, key)
            if after is not None:
                self.collector.add_raw(after, group="", kind=resource.kind, source=source, at=key)
        if changes:
            self.collector.sort(resource.kind)

    def _update_events(self, changes: Iterable[tuple[str, bytes | None, bytes | None]]) -> None:
        labels = set()
        for _, before, after in changes:
            for data, apply in (before, set.discard), (after, set.add):
                if data and (labelled := read_event(data)):
                    labels.add(labelled[0])
                    apply(self._event_json[labelled[0]], data)
        # Earlier inputs keep their events.
        self.events = dict(self.events) if labels else self.events
        for label in labels:
            self.events.pop(label, None)
            for data in sorted(self._event_json[label]):
                add_event(self.events, data)
            if label not in self.events:
                del self._event_json[label]


def _changes(old: Objects, new: Objects) -> Iterator[tuple[str, bytes | None, bytes | None]]:
    """Yield the key and both versions of each object that differs."""
    for namespace in sorted(old.keys() | new.keys()):
        before, after = old.get(namespace, {}), new.get(namespace, {})
        if before == after:
            continue
        changed = [name for name, data in after.items() if before.get(name) != data]
        for name in sorted((*changed, *before.keys() - after.keys())):
            yield f"{namespace}/{name}".removeprefix("/"), before.get(name), after.get(name)
