"""Follows the EndpointSlices of a Service, in place of the kube-proxy that the node lacks."""

import json
import time
from typing import Final

import aiohttp
import msgspec

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane

SLICES: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
WATCH_S: Final = 3600
"""Longer than any test."""


class Endpoints(msgspec.Struct, frozen=True, kw_only=True):
    """The IP addresses by pod at one moment. `serving` includes terminating pods."""

    at_s: float
    ready: dict[str, str]
    serving: dict[str, str]


class EndpointWatch:
    """Keeps every state, because polling would miss a short gap."""

    def __init__(self, plane: ControlPlane, service: str) -> None:
        self.history = [Endpoints(at_s=time.monotonic(), ready={}, serving={})]
        self.ports: dict[str, int] = {}
        """By pod, because a named target port can have another number in each."""
        self._plane = plane
        self._service = service
        self._slices: dict[str, list[Object]] = {}

    def ready(self) -> set[str]:
        return set(self.history[-1].ready)

    def routes(self) -> dict[str, str]:
        """Like kube-proxy, fall back to terminating pods if none is ready."""
        current = self.history[-1]
        return current.ready or current.serving

    def fewest_ready(self, *, since_s: float) -> int:
        first = max(index for index, state in enumerate(self.history) if state.at_s <= since_s)
        return min(len(state.ready) for state in self.history[first:])

    def left_s(self, pod: str) -> float:
        """Return when a pod that is no ready endpoint now stopped being one."""
        last = max(index for index, state in enumerate(self.history) if pod in state.ready)
        return self.history[last + 1].at_s

    async def run(self) -> None:
        query = {
            "watch": "1",
            "resourceVersion": "0",
            "timeoutSeconds": str(WATCH_S),
            "labelSelector": f"kubernetes.io/service-name={self._service}",
        }
        url, headers = self._plane.url + SLICES, {"Authorization": "Bearer admin-token"}
        async with (
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(WATCH_S)) as session,
            session.get(url, params=query, headers=headers, ssl=self._plane.trust) as response,
        ):
            async for line in response.content:
                self._on_event(json.loads(line))

    def _on_event(self, event: Object) -> None:
        assert event["type"] != "ERROR", event
        name = event["object"]["metadata"]["name"]
        if event["type"] == "DELETED":
            del self._slices[name]
        else:
            self._slices[name] = event["object"].get("endpoints") or []
            for endpoint in self._slices[name]:
                for port in event["object"].get("ports") or ():
                    self.ports[endpoint["targetRef"]["name"]] = port["port"]
        ready, serving = self._addresses("ready"), self._addresses("serving")
        self.history.append(Endpoints(at_s=time.monotonic(), ready=ready, serving=serving))

    def _addresses(self, condition: str) -> dict[str, str]:
        addresses = {}
        for endpoints in self._slices.values():
            for endpoint in endpoints:
                if endpoint["conditions"][condition]:
                    addresses[endpoint["targetRef"]["name"]] = endpoint["addresses"][0]
        return addresses
