"""The groups that a running autoscaler publishes, under the key `groups` of its status ConfigMap.

The value is JSON with a `version`. Its `objects` are a `NodeGroups` document and the DeviceProfiles
of its templates. A large value has them in `gzip`, compressed and in base64, instead.
"""

import base64
import gzip
import zlib
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.errors import SpringtideError
from springtide.model.disruption import ScaleDownSettings

KEY: Final = "groups"
VERSION: Final = 1
DRA_VERSION: Final = 2
"""Used only if a template has `resourceSlices`, which a reader of version 1 rejects."""
PLAIN_BYTES_MAX: Final = 32 << 10
STORED_BYTES_MAX: Final = 384 << 10
"""A ConfigMap holds 1 MiB, and the status of several hundred groups needs half of that."""
DECODED_BYTES_MAX: Final = 32 << 20


class PublishedGroupsError(SpringtideError):
    """The published groups cannot be used. The message completes a sentence about them."""


class PublishedGroups(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True
):
    """With `is_companion`, other groups may exist. `error` says why there are no `objects`."""

    version: int
    is_companion: bool = False
    follows_node_pools: bool = False
    """The companion makes further groups of Karpenter's NodePools when pods need them."""
    estimated: tuple[str, ...] = ()
    """The groups whose plain GPUs are the catalog's, so that a trial node may show others."""
    expanders: tuple[str, ...] = ()
    objects: tuple[dict[str, Any], ...] = ()
    scale_down: dict[str, ScaleDownSettings] = {}
    """By group name. The empty name stands for all others. A companion lists only what it drains."""
    gzip: str = ""
    error: str = ""


class _Version(msgspec.Struct):
    version: int


class _Template(msgspec.Struct, frozen=True):
    labels: dict[str, str] = {}


class GroupOutline(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What identifies a published group."""

    name: str
    node_names: tuple[str, ...] = ()
    template: _Template = _Template()


def group_outlines(published: PublishedGroups) -> list[GroupOutline]:
    """Raises `PublishedGroupsError`."""
    try:
        lists = [document.get("groups", []) for document in published.objects]
        return [item for each in msgspec.convert(lists, list[list[GroupOutline]]) for item in each]
    except msgspec.ValidationError as error:
        raise PublishedGroupsError(f"they are invalid ({error})") from error


def encode_groups(published: PublishedGroups, bytes_max: int = STORED_BYTES_MAX) -> str:
    """Return at most `bytes_max` bytes. Equal groups give equal text."""
    data = msgspec.json.encode(published.objects, order="deterministic")
    if len(data) > PLAIN_BYTES_MAX:
        packed = base64.b64encode(gzip.compress(data, compresslevel=6, mtime=0)).decode()
        if len(packed) < bytes_max and len(data) <= DECODED_BYTES_MAX:
            published = replace(published, objects=(), gzip=packed)
        else:
            published = replace(published, objects=(), error="they are too large for a ConfigMap")
    return msgspec.json.encode(published, order="deterministic").decode()


def decode_groups(text: str, versions: tuple[int, ...] = (VERSION, DRA_VERSION)) -> PublishedGroups:
    """Return the value with its `objects`, or raise `PublishedGroupsError`."""
    try:
        version = msgspec.json.decode(text, type=_Version).version
        if version not in versions:
            raise PublishedGroupsError(
                f"they have version {version}, and this release reads version {' or '.join(map(str, versions))}"
            )
        published = msgspec.json.decode(text, type=PublishedGroups)
        if published.gzip:
            inflater = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16)
            data = inflater.decompress(base64.b64decode(published.gzip), DECODED_BYTES_MAX)
            objects = msgspec.json.decode(data, type=tuple[dict[str, Any], ...])
            published = replace(published, objects=objects, gzip="")
    except (msgspec.DecodeError, ValueError, zlib.error, RecursionError) as error:
        raise PublishedGroupsError(f"they cannot be decoded ({error})") from error
    if published.error:
        raise PublishedGroupsError(published.error)
    return published
