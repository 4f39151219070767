"""The charts and the clients of the servers in `bare_server`."""

import sys
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any, Final

import aiohttp
import grpc
import msgspec

from tests.e2e.support.commands import Object
from tests.e2e.support.serving import bare_server, manifests
from tests.e2e.support.serving.bare_server import FIXED_PORT, LAST
from tests.e2e.support.serving.injected import plain
from tests.e2e.support.serving.pooled import Client, Pool, grpc_channel, http_pool
from tests.e2e.support.serving.workload import ServingWorkload


class BareServer(msgspec.Struct, frozen=True, kw_only=True):
    arguments: tuple[str, ...]
    port_name: str
    target_port: int | str
    probe: Object
    pool: Pool
    request: Callable[[float, Any], AsyncIterator[None]]

    def client(self, length_s: float, *, pause_s: float = 0) -> Client:
        return Client(partial(self.request, length_s), pause_s)

    def chart(self, workload: ServingWorkload, replicas: int) -> list[Object]:
        """Return the Service and the Deployment."""
        service, body = manifests.service(workload.name), plain(workload, replicas)
        service["spec"]["ports"][0]["targetPort"] = self.target_port
        body["spec"]["template"]["spec"]["containers"][0] |= {
            "command": [sys.executable, "-P", bare_server.__file__],
            "args": self.arguments,
            "ports": [{"name": self.port_name, "containerPort": FIXED_PORT}],
            "readinessProbe": {**self.probe, "periodSeconds": 1, "timeoutSeconds": 10},
        }
        return [service, body]


async def _post(length_s: float, session: aiohttp.ClientSession) -> AsyncIterator[None]:
    last = b""
    async with session.post("/stream", data=str(length_s)) as response:
        async for line in response.content:
            last = line
            yield
    if last != LAST:
        raise EOFError("the stream ended before its last line")


async def _call(length_s: float, channel: grpc.aio.Channel) -> AsyncIterator[None]:
    # A stream that ends early has no OK status, and so raises.
    async for _ in channel.unary_stream("/Bare/Stream")(str(length_s).encode()):
        yield


HTTP: Final = BareServer(
    arguments=("http", f"--port={FIXED_PORT}"),
    port_name="http",
    target_port=FIXED_PORT,
    probe={"httpGet": {"path": "/health", "port": "http"}},
    pool=http_pool,
    request=_post,
)
"""`inject` can move its port, so the proxy takes that number."""
GRPC: Final = BareServer(
    arguments=("grpc",),
    port_name="grpc",
    target_port="grpc",
    probe={"grpc": {"port": FIXED_PORT}},
    pool=grpc_channel,
    request=_call,
)
"""Its template does not say how to move its port, so the proxy takes the port's name."""
