"""Caches the conversion of raw JSON fragments.

Replicas repeat their resources, tolerations and affinity byte for byte, as do the nodes of a group.
Each distinct fragment is converted once and interned, so equal specs can be compared by identity. A
cache lives for one input or one watch.
"""

import math
from collections.abc import Callable, Hashable
from typing import Any, Final

import msgspec
from msgspec import Raw

from springtide.base import quantity
from springtide.model.node import NodeImage
from springtide.model.pod import PodResize, PodSpec
from springtide.model.preferences import Preferences
from springtide.model.resources import Resources
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.schema import ContainerImage, Quantities, ResourceRequirements
from springtide.wire.validation import to_object_error, without_nulls

# Enough for a cluster of 150,000 distinct pods.
CACHE_ENTRIES_MAX: Final = 1 << 19

Requirements = tuple[Resources | None, Resources]
"""Requests (None if absent) and limits."""

NULL: Final = b"null"


_QUANTITIES: Final = msgspec.json.Decoder(Quantities)
_REQUIREMENTS: Final = msgspec.json.Decoder(ResourceRequirements)
_IMAGES: Final = msgspec.json.Decoder(tuple[ContainerImage, ...])

fragment_key: Final = msgspec.json.Encoder().encode
"""Joins raw fragments and plain values into a cache key, much faster than copying each fragment."""


class DecodeCache:
    """Converted fragments keyed by their bytes, and interned pod specs.

    Pod preferences and node images affect no filter, and are converted only `with_preferences`.
    """

    __slots__ = (
        "_images",
        "_preferences",
        "_quantities",
        "_requirements",
        "_resizes",
        "_specs",
        "_specs_by_key",
        "with_preferences",
    )

    def __init__(self, *, with_preferences: bool = False) -> None:
        self.with_preferences = with_preferences
        self._images: dict[bytes, tuple[NodeImage, ...]] = {}
        self._preferences: dict[Hashable, Preferences] = {}
        self._quantities: dict[bytes, Resources] = {}
        self._requirements: dict[bytes, Requirements] = {}
        self._resizes: dict[Hashable, PodResize | None] = {}
        self._specs_by_key: dict[Hashable, PodSpec] = {}
        self._specs: dict[PodSpec, PodSpec] = {}

    def quantities(self, raw: Raw, path: str) -> Resources:
        """Return a map of quantities as resources; absent and null are empty."""
        text = bytes(raw)
        cached = self._quantities.get(text)
        if cached is None:
            cached = parse_resources(
                decode_typed(text, _QUANTITIES, path=path) if is_present(text) else {}, path
            )
            _cache_put(self._quantities, text, cached)
        return cached

    def requirements(self, raw: Raw, path: str) -> Requirements:
        """Return (requests, limits) of a `resources` object."""
        text = bytes(raw)
        cached = self._requirements.get(text)
        if cached is None:
            cached = _requirements(text, path) if is_present(text) else (None, ())
            _cache_put(self._requirements, text, cached)
        return cached

    def cached_spec(self, key: Hashable) -> PodSpec | None:
        return self._specs_by_key.get(key)

    def spec(self, key: Hashable, make: Callable[[], PodSpec]) -> PodSpec:
        """Return the interned spec for this key, calling `make` on a miss."""
        cached = self._specs_by_key.get(key)
        if cached is None:
            result = make()
            cached = self._specs.get(result, result)
            _cache_put(self._specs, result, cached)
            _cache_put(self._specs_by_key, key, cached)
        return cached

    def preferences(self, key: Hashable, make: Callable[[], Preferences]) -> Preferences:
        cached = self._preferences.get(key)
        if cached is None:
            cached = make()
            _cache_put(self._preferences, key, cached)
        return cached

    def images(self, raw: Raw, path: str) -> tuple[NodeImage, ...]:
        """Return a node's images; empty unless `with_preferences`."""
        if not self.with_preferences or not is_present(raw):
            return ()
        text = bytes(raw)
        cached = self._images.get(text)
        if cached is None:
            images = decode_typed(text, _IMAGES, path=path)
            cached = tuple(NodeImage(image.names, image.size_bytes) for image in images)
            _cache_put(self._images, text, cached)
        return cached

    def resize(self, key: Hashable, make: Callable[[], PodResize | None]) -> PodResize | None:
        cached = self._resizes.get(key, ...)
        if cached is ...:
            cached = make()
            _cache_put(self._resizes, key, cached)
        return cached


def is_present(raw: Raw | bytes) -> bool:
    """Return whether a raw field is present and not null."""
    return len(raw) > len(NULL) or bytes(raw) not in {b"", NULL}


def decode_typed[T](
    raw: Raw | bytes,
    decoder: msgspec.json.Decoder[T],
    *,
    path: str = "",
    unknown: list[str] | None = None,
) -> T:
    """Decode a value, or raise MalformedObjectError with the full field path.

    The API treats null as absent. For speed, nulls are removed only if the first attempt fails.
    So are unknown fields, whose paths are added to `unknown` unless a struct takes them.
    """
    try:
        return decoder.decode(raw)
    except msgspec.ValidationError:
        return _decode_leniently(raw, decoder, path, unknown)


def _decode_leniently[T](
    raw: Raw | bytes, decoder: msgspec.json.Decoder[T], path: str, unknown: list[str] | None
) -> T:
    # Imported late to keep start-up fast.
    from springtide.wire.k8s.unknown_fields import set_aside  # noqa: PLC0415

    try:
        value = without_nulls(decode_untyped(raw))
    except RecursionError as error:
        raise MalformedObjectError(path, "this is nested too deeply; correct it.") from error
    set_aside(value, decoder.type, unknown)
    try:
        return decoder.decode(msgspec.json.encode(value))
    except msgspec.ValidationError as error:
        converted = to_object_error(error, value)
        raise (converted.within(path) if path else converted) from error


def decode_untyped(raw: Raw | bytes) -> Any:
    """Decode to plain data, leaving numbers that overflow a float as raw JSON."""
    return _PLAIN.decode(raw)


def _bounded(text: str) -> float | Raw:
    number = float(text)
    return number if math.isfinite(number) else Raw(text.encode())


_PLAIN: Final = msgspec.json.Decoder(float_hook=_bounded)


def parse_resources(amounts: Quantities, path: str) -> Resources:
    """Parse quantities and sort them by name, or raise MalformedObjectError."""
    try:
        return tuple(sorted([(name, quantity.from_json(value)) for name, value in amounts.items()]))
    except quantity.MalformedQuantityError:
        raise _malformed_quantity(amounts, path) from None


def _requirements(text: bytes, path: str) -> Requirements:
    spec = decode_typed(text, _REQUIREMENTS, path=path)
    requests = None if spec.requests is None else parse_resources(spec.requests, f"{path}.requests")
    return requests, parse_resources(spec.limits or {}, f"{path}.limits")


def _malformed_quantity(amounts: Quantities, path: str) -> MalformedObjectError:
    for name, value in amounts.items():
        try:
            quantity.from_json(value)
        except quantity.MalformedQuantityError as error:
            return MalformedObjectError(
                f'{path}["{name}"]',
                f'"{error.text}" is not a quantity; use a value such as 500m or 16Gi.',
            )
    raise AssertionError("called for a map without a malformed quantity")


def _cache_put[KeyT: Hashable, T](cache: dict[KeyT, T], key: KeyT, value: T) -> None:
    if len(cache) >= CACHE_ENTRIES_MAX:
        cache.clear()
    cache[key] = value
