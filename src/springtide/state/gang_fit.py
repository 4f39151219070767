"""Evaluates each gang in isolation on the existing nodes.

A pod that fits does not start while its gang is below its minimum.
"""

from collections.abc import Iterable, Iterator

from springtide.engine.gang.shortfall import shortfall
from springtide.engine.gang.target import ExistingNodes
from springtide.model.gang import Gang
from springtide.model.pod import Pod
from springtide.state.report import GangPlaces


class GangFitCache:
    """Places each gang at most once and caches the result."""

    def __init__(self, gangs: Iterable[Gang], ground: ExistingNodes) -> None:
        self._gangs = tuple(gangs)
        self._by_uid = {pod.uid: gang for gang in self._gangs for pod in gang.pods}
        self._ground = ground
        self._known: dict[tuple[str, str, str], GangPlaces] = {}

    def of(self, pod: Pod) -> GangPlaces | None:
        """Return the result for the pod's gang, or None if it has no gang."""
        gang = self._by_uid.get(pod.uid)
        return None if gang is None else self._placed(gang)

    def all(self) -> Iterator[GangPlaces]:
        """Yield the result for every gang with pending pods, in input order."""
        return map(self._placed, self._gangs)

    def _placed(self, gang: Gang) -> GangPlaces:
        known = self._known.get(gang.identity)
        if known is None:
            known = self._known[gang.identity] = _place_gang(gang, self._ground)
        return known


def describe_gang(gang: GangPlaces) -> str:
    places = f"{gang.running} of at least {gang.minimum} pods fit the existing nodes"
    if not gang.short_by:
        return f"In its gang {gang.name}, {places}."
    return (
        f"Its gang {gang.name} is short by {gang.short_by}: {places}, and none starts until the "
        "minimum fits."
    )


def _place_gang(gang: Gang, ground: ExistingNodes) -> GangPlaces:
    tally = shortfall(gang, ground).tally
    return GangPlaces(
        name=gang.key, minimum=gang.minimum, running=tally.running, short_by=tally.missing
    )
