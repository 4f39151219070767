"""Keeps a scale-down from making the cloud rebalance a group's zones.

AWS evens out the zones of a group by launching an instance in one and terminating an instance, busy
or not, in another. An instance may therefore leave only a zone that has no fewer than any other.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator

from springtide.model.provider import ProviderGroup


class ZoneBalance:
    """Counts the instances in each zone as they leave. Instances are named by their provider IDs."""

    def __init__(self, groups: Iterable[ProviderGroup]) -> None:
        self._places: dict[str, tuple[str, str]] = {}
        self._counts: dict[str, Counter[str]] = {}
        self._uncertain = Counter[tuple[str, str]]()
        for group in groups:
            if not group.balanced_zones or group.group.is_zero_or_max:
                continue
            counts = self._counts[group.name] = Counter(dict.fromkeys(group.balanced_zones, 0))
            alive = group.alive
            for instance in group.instances:
                if instance.id in alive and instance.zone in counts:
                    self._places[instance.id] = group.name, instance.zone
                    counts[instance.zone] += 1

    def allows(self, instance: str) -> bool:
        """Return whether an instance may leave, whichever of the uncertain removals succeed."""
        if instance not in self._places:
            return True
        group, zone = self._places[instance]
        counts = self._counts[group]
        least = counts[zone] - self._uncertain[group, zone]
        return all(least >= count for other, count in counts.items() if other != zone)

    def remove(self, instance: str, *, is_certain: bool = True) -> None:
        """Count an instance as gone. A drain is not certain, because an eviction may be refused."""
        if instance not in self._places:
            return
        group, zone = self._places.pop(instance)
        if is_certain:
            self._counts[group][zone] -= 1
        else:
            self._uncertain[group, zone] += 1

    def in_turn[T](self, items: Iterable[T], instance_of: Callable[[T], str]) -> Iterator[T]:
        """Yield each item once its instance may leave, and last those whose instances may not.

        The caller asks `allows`, and calls `remove` before it takes the next item.
        """
        waiting = list(items)
        while self._places:
            deferred = []
            for item in waiting:
                if self.allows(instance_of(item)):
                    yield item
                else:
                    deferred.append(item)
            if len(deferred) == len(waiting):
                break
            waiting = deferred
        yield from waiting

    def take(self, instances: Iterable[str]) -> Iterator[str]:
        """Remove and yield as many of these instances as can leave together."""
        for instance in self.in_turn(instances, str):
            if self.allows(instance):
                self.remove(instance)
                yield instance
