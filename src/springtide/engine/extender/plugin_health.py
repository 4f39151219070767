"""Device plugin health, from the handshake annotation and the kubelet's device count.

The count decides, because NVIDIA's plugin never answers a handshake, and HAMi 2.11 requires it of
none. Devices that vanish from the count stay unavailable until they are counted again or the
registration changes. For devices that the kubelet has never counted, the scheduler writes a handshake
request, and a live plugin overwrites it before it expires.

An expired request is left in place. A restarted scheduler then reaches the same conclusion, and
devices do not reappear with each new request.
"""

from datetime import UTC, datetime

import msgspec

from springtide.engine.devices.family import DeviceRegistration
from springtide.engine.devices.handshake import (
    REQUESTING,
    TIME_FORMAT,
    down_since,
    kubelet_count,
    lists_zero,
)
from springtide.model.node import Node
from springtide.model.resources import lookup


class PluginHealth(msgspec.Struct, frozen=True, kw_only=True):
    """The health of one device kind on one node.

    `is_available` means that the devices are schedulable, and `has_vanished` that the kubelet's
    count dropped to zero.
    """

    count: int = 0
    registered: str | None = None
    is_available: bool = False
    has_vanished: bool = False


class PluginHealthResult(msgspec.Struct, frozen=True, kw_only=True):
    """The new health, whether to request a handshake, and when to check again."""

    health: PluginHealth
    needs_handshake: bool = False
    until_s: float | None = None


class _HandshakeStatus(msgspec.Struct, frozen=True, kw_only=True):
    """Whether the plugin is alive, and whether it overwrote the last request (`is_new`)."""

    is_alive: bool
    is_new: bool = False
    until_s: float | None = None


def check_health(
    kind: DeviceRegistration,
    node: Node,
    previous: PluginHealth,
    *,
    now_s: float,
    timeout_s: float,
    offset_s: int = 0,
) -> PluginHealthResult:
    """Determine whether a node's devices of one kind are schedulable.

    `offset_s` is the UTC offset of the time zone in which handshakes are written.
    """
    if lists_zero(kind, node):
        registered = node.annotations.get(kind.source)
        return PluginHealthResult(health=PluginHealth(registered=registered, has_vanished=True))
    if not kind.handshake:
        capacity = lookup(node.capacity, kind.count)
        is_available = not kind.is_counted or (capacity is not None and capacity.nano > 0)
        return PluginHealthResult(health=PluginHealth(is_available=is_available))
    handshake = _handshake_status(kind, node, now_s=now_s, timeout_s=timeout_s, offset_s=offset_s)
    registered = node.annotations.get(kind.annotations[0])
    after = _health_from_count(
        previous, handshake, count=kubelet_count(kind, node), registered=registered
    )
    # kube-scheduler may have seen the devices return first and retried its pods too early. A
    # handshake request updates the node, which triggers another retry.
    is_back = after.is_available and not previous.is_available and previous.registered is not None
    needs_handshake = (
        (handshake.is_new or is_back) and registered is not None and not after.has_vanished
    )
    return PluginHealthResult(
        health=after,
        needs_handshake=needs_handshake,
        until_s=handshake.until_s if after.is_available else None,
    )


def handshake_request(now_s: float, *, offset_s: int) -> str:
    """Return the annotation value that requests a handshake."""
    return (
        f"{REQUESTING}_{datetime.fromtimestamp(int(now_s) + offset_s, UTC).strftime(TIME_FORMAT)}"
    )


def _handshake_status(
    kind: DeviceRegistration, node: Node, *, now_s: float, timeout_s: float, offset_s: int
) -> _HandshakeStatus:
    if REQUESTING not in node.annotations.get(kind.handshake, ""):
        return _HandshakeStatus(is_alive=True, is_new=True)
    requested_s = down_since(kind, node, offset_s=offset_s)
    if requested_s is None:
        return _HandshakeStatus(is_alive=True)
    is_waiting = now_s < requested_s + timeout_s
    return _HandshakeStatus(
        is_alive=is_waiting, until_s=requested_s + timeout_s if is_waiting else None
    )


def _is_available(previous: PluginHealth, handshake: _HandshakeStatus) -> bool:
    is_new = handshake.is_new or previous.has_vanished
    return handshake.is_alive and (previous.is_available or is_new)


def _health_from_count(
    previous: PluginHealth, handshake: _HandshakeStatus, *, count: int, registered: str | None
) -> PluginHealth:
    if count:
        return PluginHealth(count=count, registered=registered, is_available=True)
    is_same = previous.registered == registered
    has_vanished = bool(previous.count) or (previous.has_vanished and is_same)
    if has_vanished:
        return PluginHealth(registered=registered, has_vanished=True)
    return PluginHealth(registered=registered, is_available=_is_available(previous, handshake))
