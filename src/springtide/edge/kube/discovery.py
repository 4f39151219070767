"""API discovery: the versions in which a server serves each resource.

A server authorizes a request before it routes it, so without discovery a restricted user cannot
distinguish a resource that is forbidden from one that is not installed.
"""

import asyncio
import re
from typing import Final

import msgspec

from springtide.edge.cluster.errors import (
    ApiServerError,
    ForbiddenError,
    NotServedError,
    UnauthorizedError,
)
from springtide.edge.kube.retry import ApiBackoff, get_with_retry
from springtide.edge.kube.transport import ApiGet
from springtide.wire.k8s.api_resources import ApiResource

_VERSION: Final = re.compile(r"v([0-9]{1,4})(?:(alpha|beta)([0-9]{1,4}))?")


class _Version(msgspec.Struct, frozen=True):
    version: str


class _Entry(msgspec.Struct, frozen=True):
    name: str
    versions: tuple[_Version, ...] = ()


class _Listing(msgspec.Struct, frozen=True):
    """An APIGroupList or an APIResourceList; a field is None if the server did not provide it."""

    groups: tuple[_Entry, ...] | None = None
    resources: tuple[_Entry, ...] | None = None


class ApiDiscovery:
    """Fetches each discovery document at most once."""

    def __init__(self, get: ApiGet, backoff: ApiBackoff) -> None:
        self._get = get
        self._backoff = backoff
        self._listings: dict[str, _Listing] = {}
        self._locks: dict[str, asyncio.Lock] = {}

    async def versions(self, resource: ApiResource) -> tuple[str, ...]:
        """Return the versions to try: none if it is not served, the known ones without discovery.

        Known versions are preferred. Versions older than all known ones have other schemas and are
        not read.
        """
        groups = (await self._listing("/apis")).groups if resource.group else None
        if groups is None:
            return resource.versions
        served = [
            v.version for group in groups if group.name == resource.group for v in group.versions
        ]
        oldest = min(map(_rank, resource.versions))
        versions = [v for v in resource.versions if v in served]
        versions += [v for v in served if v not in versions and _rank(v) > oldest]
        while resource.is_optional and versions:
            entries = (await self._listing(f"/apis/{resource.group}/{versions[0]}")).resources
            if entries is None or any(entry.name == resource.plural for entry in entries):
                break
            del versions[0]
        return tuple(versions)

    async def _listing(self, path: str) -> _Listing:
        async with self._locks.setdefault(path, asyncio.Lock()):
            if path not in self._listings:
                try:
                    body = await get_with_retry(self._get, path, (), backoff=self._backoff)
                    self._listings[path] = msgspec.json.decode(body, type=_Listing)
                except UnauthorizedError:
                    raise
                except ForbiddenError, ApiServerError, NotServedError, msgspec.DecodeError:
                    self._listings[path] = _Listing()
            return self._listings[path]


def _rank(version: str) -> tuple[int, str, int]:
    """Order versions from old to new; one that is not well formed sorts first."""
    parts = _VERSION.fullmatch(version)
    return (int(parts[1]), parts[2] or "stable", int(parts[3] or 0)) if parts else (0, "", 0)
