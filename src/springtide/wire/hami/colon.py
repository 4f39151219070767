"""The legacy registration format: `id,count,memory,cores,type,numa,health[,index,mode]:`.

Decoding accepts seven or nine fields; encoding always writes nine.
"""

import re
from collections.abc import Sequence

from springtide.model.device import Device
from springtide.wire.hami.errors import MalformedAnnotationError
from springtide.wire.hami.numbers import INT32_MAX, quoted, read_bool, read_int, read_int32

_SHORT, _LONG = 7, 9
_DEFAULT_MODE = "hami-core"
_START = re.compile(r"[\w.-]+,")


def matches(text: str) -> bool:
    """Return whether a registration starts with a device id and a comma, which JSON never does."""
    return _START.match(text) is not None


def decode(text: str) -> tuple[Device, ...]:
    """Decode the registered devices, or raise MalformedAnnotationError."""
    if ":" not in text:
        raise MalformedAnnotationError("node annotation missing device separator")
    return tuple(_device(piece) for piece in text.split(":") if piece)


def encode(devices: Sequence[Device]) -> str:
    return "".join(_encode_device(device) for device in devices)


def _device(piece: str) -> Device:
    if "," not in piece:
        raise MalformedAnnotationError(f"malformed node annotation segment: {quoted(piece)}")
    fields = piece.split(",")
    if len(fields) not in {_SHORT, _LONG}:
        raise MalformedAnnotationError(f"unexpected field count {len(fields)} in node annotation")
    slots = read_int32(fields[1], "count")
    memory_mib = read_int32(fields[2], "memory")
    cores = read_int32(fields[3], "core")
    is_healthy = read_bool(fields[6], "health")
    numa = read_int(fields[5], "numa")
    if abs(numa) > INT32_MAX:
        raise MalformedAnnotationError(f"numa field is out of range: {numa}")
    index, mode = _position(fields[_SHORT:])
    return Device(
        id=fields[0],
        index=index,
        slots=slots,
        memory_mib=memory_mib,
        cores=cores,
        type=fields[4],
        numa=numa,
        mode=mode,
        is_healthy=is_healthy,
    )


def _position(fields: list[str]) -> tuple[int, str]:
    if not fields:
        return 0, _DEFAULT_MODE
    index = read_int(fields[0], "index")
    if index < 0:
        raise MalformedAnnotationError(f"index field must not be negative: {index}")
    return index, fields[1]


def _encode_device(device: Device) -> str:
    health = "true" if device.is_healthy else "false"
    fields = (
        device.id, device.slots, device.memory_mib, device.cores, device.type, device.numa,
        health, device.index, device.mode,
    )  # fmt: skip
    return ",".join(map(str, fields)) + ":"
