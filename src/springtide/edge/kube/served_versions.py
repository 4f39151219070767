"""Chooses the API version for requests on a resource that Springtide knows in several."""

import asyncio

from springtide.edge.kube.discovery import ApiDiscovery
from springtide.edge.kube.retry import ApiBackoff
from springtide.edge.kube.transport import ApiGet
from springtide.wire.k8s.api_resources import ApiResource


class ServedVersions:
    """Asks the server once for each resource, and again after `forget`."""

    def __init__(self, get: ApiGet, backoff: ApiBackoff) -> None:
        self._get = get
        self._backoff = backoff
        self._chosen: dict[ApiResource, str] = {}
        self._lock = asyncio.Lock()

    async def choose(self, resource: ApiResource) -> str:
        """Return the preferred version among the served ones, or among all if none is served."""
        if len(resource.versions) == 1:
            return resource.versions[0]
        async with self._lock:
            if resource not in self._chosen:
                served = await ApiDiscovery(self._get, self._backoff).versions(resource)
                self._chosen[resource] = (served or resource.versions)[0]
            return self._chosen[resource]

    def forget(self, resource: ApiResource) -> None:
        """Drop the choice, because an upgrade may have removed its version."""
        self._chosen.pop(resource, None)
