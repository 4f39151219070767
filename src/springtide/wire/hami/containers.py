"""The pod allocation annotation, such as `GPU-a,NVIDIA,3000,30:;`.

Each container has a segment terminated by `;`, with one `id,type,memory,cores:` per device.
Segments are positional: init containers come first, and a container without devices has an empty
one. The final `;` yields an extra empty segment.
"""

import re
from collections.abc import Sequence

from springtide.model.device import DeviceGrant
from springtide.wire.hami.errors import MalformedAnnotationError
from springtide.wire.hami.numbers import read_int32

_FIELDS = 4
_ONE_DEVICE = re.compile(r"([^,:;]+),([^,:;]*),([0-9]{1,9}),([0-9]{1,9}):;")
"""The usual value. Nine digits always fit an int32."""


def encode(containers: Sequence[Sequence[DeviceGrant]]) -> str:
    """Return the annotation value for these containers' grants."""
    return "".join("".join(map(_encode_grant, grants)) + ";" for grants in containers)


def decode(text: str) -> tuple[tuple[DeviceGrant, ...], ...]:
    """Decode all segments, including the trailing one, or raise MalformedAnnotationError."""
    return tuple([_segment(segment) if segment else () for segment in text.split(";")])


def entries(text: str) -> tuple[tuple[DeviceGrant, ...], ...]:
    """Like `decode`, but drop the last segment if it is empty."""
    if match := _ONE_DEVICE.fullmatch(text):
        name, kind, memory, cores = match.groups()
        return (
            (DeviceGrant(device_id=name, type=kind, memory_mib=int(memory), cores=int(cores)),),
        )
    decoded = decode(text)
    return decoded if decoded[-1] else decoded[:-1]


def _encode_grant(grant: DeviceGrant) -> str:
    return f"{grant.device_id},{grant.type},{grant.memory_mib},{grant.cores}:"


def _segment(text: str) -> tuple[DeviceGrant, ...]:
    grants = [_grant(part.split(",")) for part in text.split(":") if "," in part]
    # Older schedulers wrote a device without an ID for containers that request none.
    return tuple([grant for grant in grants if grant.device_id])


def _grant(fields: list[str]) -> DeviceGrant:
    if len(fields) < _FIELDS:
        raise MalformedAnnotationError(
            "pod annotation format error, missing fields, do not use nodeName in task spec"
        )
    return DeviceGrant(
        device_id=fields[0],
        type=fields[1],
        memory_mib=read_int32(fields[2], "memory"),
        cores=read_int32(fields[3], "core"),
    )
