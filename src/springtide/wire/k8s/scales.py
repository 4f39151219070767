"""Decodes the scale subresource, and the start ordinal of a StatefulSet."""

from typing import Final

import msgspec

from springtide.model.scale import WorkloadScale
from springtide.wire.k8s.decode_cache import decode_typed


class _Replicas(msgspec.Struct, frozen=True):
    replicas: int = 0


class _Scale(msgspec.Struct, frozen=True):
    spec: _Replicas = _Replicas()
    status: _Replicas = _Replicas()


class _Ordinals(msgspec.Struct, frozen=True):
    start: int = 0


class _SetSpec(msgspec.Struct, frozen=True):
    ordinals: _Ordinals = _Ordinals()


class _StatefulSet(msgspec.Struct, frozen=True):
    spec: _SetSpec = _SetSpec()


_SCALE: Final = msgspec.json.Decoder(_Scale)
_STATEFUL_SET: Final = msgspec.json.Decoder(_StatefulSet)


def decode_scale(data: bytes | msgspec.Raw) -> WorkloadScale:
    """Read a Scale object, or raise MalformedObjectError."""
    scale = decode_typed(data, _SCALE)
    return WorkloadScale(desired=scale.spec.replicas, current=scale.status.replicas)


def decode_ordinals_start(data: bytes | msgspec.Raw) -> int:
    """Return the first ordinal of a StatefulSet, or raise MalformedObjectError."""
    return decode_typed(data, _STATEFUL_SET).spec.ordinals.start
