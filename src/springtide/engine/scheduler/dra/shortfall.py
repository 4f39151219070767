"""Finds which condition of a pod's claims too few of a node's devices meet, and words it.

kube-scheduler reports only that the allocation failed.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import IntEnum, auto
from textwrap import shorten
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.base.formatting import join_truncated, pluralize
from springtide.base.taints import first_untolerated, format_taint
from springtide.engine.scheduler.dra.errors import ClaimAllocationError
from springtide.engine.scheduler.dra.pools import SKIP_FEATURE, PoolDevice, PoolView
from springtide.engine.scheduler.dra.requests import PreparedClaim, RequestAlternative
from springtide.engine.scheduler.dra.search_state import SearchState
from springtide.engine.scheduler.dra.selector_analysis import read_properties
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.accelerators import is_device_count
from springtide.model.claim_usage import DevicePoolUsage
from springtide.model.device_requests import class_resource
from springtide.model.resource_claims import ALL, ClaimDeviceRequest
from springtide.model.resource_slices import AttributeValue, PoolName, VersionAttribute

SELECTOR_LENGTH_MAX: Final = 160


class Condition(IntEnum):
    """What the devices for a request must meet, in the order in which that is checked."""

    CLASS = auto()
    SELECTORS = auto()
    SUPPORT = auto()
    TAINTS = auto()
    CAPACITY = auto()
    FREE = auto()
    ROOM = auto()


_ADJECTIVES: Final = {
    Condition.SELECTORS: "matching its selectors",
    Condition.SUPPORT: "that the node supports",
    Condition.TAINTS: "without taints",
    Condition.CAPACITY: "with enough capacity",
    Condition.FREE: "free",
    Condition.ROOM: "with enough left of the card",
}


class DeviceCount(NamedTuple):
    """The cards that a node has for a pod, as a device plugin would count them."""

    allocatable: int
    free: int


class UnmetRequest(msgspec.Struct, frozen=True, kw_only=True):
    """`requested` devices, of which the `passing` ones meet a `condition` and the `failing` do not.

    Both have met the earlier conditions. `name` is the request as its author knows it.
    """

    name: str
    alternative: RequestAlternative
    requested: int
    condition: Condition
    passing: Sequence[PoolDevice]
    failing: Sequence[PoolDevice]


class _Need(NamedTuple):
    """One request, or the sum of several that differ only in their names and counts."""

    name: str
    claim: int
    alternative: RequestAlternative
    requested: int


class NodeDevices:
    """The devices that one node can access, with their use, as a pod's claims see them."""

    def __init__(
        self,
        claims: Sequence[PreparedClaim],
        views: Sequence[PoolView],
        usage: Callable[[PoolName], DevicePoolUsage],
        selector_cache: SelectorCache,
    ) -> None:
        complete = [view for view in views if not view.pool.is_incomplete and not view.pool.error]
        self.is_complete = len(complete) == len(views)
        self._devices = [
            device
            for view in complete
            for device, is_reachable in view.devices
            if is_reachable and not device.unknown
        ]
        self._claims = claims
        self._state = SearchState(claims, views, usage)
        self._selector_cache = selector_cache

    def unmet_request(self) -> UnmetRequest | None:
        """Return the first request that cannot be satisfied, whatever the different ones get."""
        for alternatives in self._requests():
            unmet = list(map(self._unmet, alternatives))
            if all(unmet):
                return unmet[0]
        return next(filter(None, map(self._unmet, self._sums())), None)

    def counts(self) -> Mapping[str, DeviceCount]:
        """Count the cards of each resource of which the claims simply ask for a number."""
        if not self.is_complete:
            return {}
        requests_by_resource = Counter[str]()
        for alternatives in self._requests():
            for need in alternatives:
                requests_by_resource[class_resource(need.alternative.device_class)] += 1
        counts = {}
        for needs in self._alike():
            need, resource = _sum(needs), class_resource(needs[0].alternative.device_class)
            if is_device_count(resource) and len(needs) == requests_by_resource[resource]:
                sizes = {condition: len(passing) for condition, passing, _ in self._sift(need)}
                is_small = sizes[Condition.CLASS] < need.requested
                size = sizes[Condition.CLASS if is_small else Condition.CAPACITY]
                counts[resource] = DeviceCount(allocatable=size, free=sizes[Condition.ROOM])
        return counts

    def first_count(self) -> DeviceCount:
        """Count the devices for the first request, of whatever kind they are."""
        need = next(self._requests())[0]
        sizes = {condition: len(passing) for condition, passing, _ in self._sift(need)}
        return DeviceCount(allocatable=sizes[Condition.CAPACITY], free=sizes[Condition.ROOM])

    def overlap(self) -> bool:
        return any(item.device.consumes for item in self._devices)

    def selected(self, resource: str = "") -> Iterator[PoolDevice]:
        """Yield the devices that the claims select, free or not; with `resource`, only for that."""
        for alternatives in self._requests():
            for need in alternatives:
                if resource in {"", class_resource(need.alternative.device_class)}:
                    yield from filter(self._selects(need.alternative.selectors), self._devices)

    def describe(self, unmet: UnmetRequest) -> str:
        passing, before = len(unmet.passing), len(unmet.passing) + len(unmet.failing)
        if unmet.condition is Condition.CLASS:
            found = f"{passing or 'none'} of class {unmet.alternative.device_class.name}"
        else:
            found = f"{passing} of {before} {_ADJECTIVES[unmet.condition]}"
        text = f"{unmet.name}: {pluralize(unmet.requested, 'device')} requested, {found}"
        match unmet.condition:
            case Condition.SELECTORS:
                return f"{text}: {self._describe_selector(unmet)}"
            case Condition.SUPPORT:
                return f"{text}: skipNodeOperations needs a kubelet with the feature {SKIP_FEATURE}"
            case Condition.TAINTS:
                return f"{text}: {_describe_taint(unmet)}"
            case Condition.CAPACITY:
                return f"{text}: {_describe_capacity(unmet)}"
            case _:
                return text

    def _requests(self) -> Iterator[list[_Need]]:
        """Yield the alternatives of each request."""
        for index, claim in enumerate(self._claims):
            for alternatives in claim.requests:
                name = claim.name_request(alternatives[0])
                yield [_Need(name, index, item, _count(item.request)) for item in alternatives]

    def _alike(self) -> list[list[_Need]]:
        """Group the requests for a number of devices that cannot be shared."""
        groups = defaultdict(list)
        for need, *others in self._requests():
            request = need.alternative.request
            if not (others or request.mode == ALL or request.admin_access):
                groups[replace(request, name="", count=0)].append(need)
        return [needs for needs in groups.values() if not self._may_share(needs[0].alternative)]

    def _may_share(self, alternative: RequestAlternative) -> bool:
        shared = (item for item in self._devices if item.device.allows_multiple)
        return any(map(self._selects(alternative.device_class.selectors), shared))

    def _sums(self) -> Iterator[_Need]:
        return (_sum(needs) for needs in self._alike() if len(needs) > 1)

    def _unmet(self, need: _Need) -> UnmetRequest | None:
        for condition, passing, failing in self._sift(need):
            if len(passing) < need.requested:
                return UnmetRequest(
                    name=need.name,
                    alternative=need.alternative,
                    requested=need.requested,
                    condition=condition,
                    passing=passing,
                    failing=failing,
                )
        return None

    def _sift(self, need: _Need) -> Iterator[tuple[Condition, list[PoolDevice], list[PoolDevice]]]:
        """Yield each condition with those of the remaining devices that meet it, and the others."""
        alternative, request = need.alternative, need.alternative.request
        tests: dict[Condition, Callable[[PoolDevice], bool]] = {
            Condition.CLASS: self._selects(alternative.device_class.selectors),
            Condition.SELECTORS: self._selects(request.selectors),
            Condition.SUPPORT: self._state.is_supported,
            Condition.TAINTS: lambda item: (
                first_untolerated(item.device.taints, request.tolerations) is None
            ),
            Condition.CAPACITY: lambda item: self._state.consumption(alternative, item) is not None,
            Condition.FREE: lambda item: self._state.is_free(need.claim, alternative, item),
            Condition.ROOM: lambda item: self._state.has_room(alternative, item),
        }
        remaining = self._devices
        for condition, passes in tests.items():
            passing: list[PoolDevice] = []
            failing: list[PoolDevice] = []
            for device in remaining:
                (passing if passes(device) else failing).append(device)
            yield condition, passing, failing
            remaining = passing

    def _selects(self, expressions: tuple[str, ...]) -> Callable[[PoolDevice], bool]:
        def is_selected(candidate: PoolDevice) -> bool:
            try:
                return self._selector_cache.selects(expressions, candidate, owner="")
            except ClaimAllocationError:
                return False

        return is_selected

    def _describe_selector(self, unmet: UnmetRequest) -> str:
        """Name a selector that rejects a device, and what the device publishes instead."""
        device, selectors = unmet.failing[0], unmet.alternative.request.selectors
        selector = next(text for text in selectors if not self._selects((text,))(device))
        text = f"it selects `{shorten(selector, SELECTOR_LENGTH_MAX, placeholder=' ...')}`"
        values = []
        for domain, name in dict.fromkeys(read_properties(selector) or ()):
            key, published = f"{domain}/{name}", device.properties
            if key in published.attributes:
                values.append(f"{name} {_format_attribute(published.attributes[key])}")
            elif key in published.capacity:
                values.append(f"{name} {published.capacity[key]}")
            else:
                values.append(f"no {name}")
        return f"{text}, and {device.device.name} has {join_truncated(values)}" if values else text


def _count(request: ClaimDeviceRequest) -> int:
    return 1 if request.mode == ALL else request.count


def _sum(needs: Sequence[_Need]) -> _Need:
    names = join_truncated(list(dict.fromkeys(need.name for need in needs)))
    return needs[0]._replace(name=names, requested=sum(need.requested for need in needs))


def _format_attribute(value: AttributeValue) -> str:
    if isinstance(value, tuple):
        return f"[{', '.join(map(_format_attribute, value))}]"
    if isinstance(value, VersionAttribute):
        return value.text
    return f'"{value}"' if isinstance(value, str) else str(value).lower()


def _describe_taint(unmet: UnmetRequest) -> str:
    first, tolerations = unmet.failing[0], unmet.alternative.request.tolerations
    taint = first.device.taints[first_untolerated(first.device.taints, tolerations) or 0]
    names = [item.device.name for item in unmet.failing if taint in item.device.taints]
    text = (
        f"{join_truncated(names)} {'have' if names[1:] else 'has'} the taint {format_taint(taint)}"
    )
    rule = next((rule.name for rule in first.rules if rule.taint == taint), "")
    return f"{text} from DeviceTaintRule {rule}" if rule else text


def _describe_capacity(unmet: UnmetRequest) -> str:
    device = unmet.failing[0].device
    published = {item.name: item.value for item in device.capacity}
    for name, amount in unmet.alternative.request.capacity:
        if name not in published:
            return f"it requests {name} {amount}, and {device.name} has no such capacity"
        if amount.nano > published[name].nano:
            return f"it requests {name} {amount}, and {device.name} has {published[name]}"
    return f"the requestPolicy of {device.name} does not allow the amounts that it requests"
