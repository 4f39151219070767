"""The unmodified servers: how a pod runs each, and how a client talks to it.

The client decides when a session ends, so its length does not depend on the machine's speed.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import closing, suppress
from typing import Final

import aiohttp
import msgspec

from tests.e2e.support.kubelet.configuration import NODE_IP
from tests.e2e.support.serving.tiny_model import CONTEXT_TOKENS, LETTER_TOKEN, tiny_model

PROGRAM_FOLDER: Final = "/opt/server"
PROXY_FOLDER: Final = "/opt/proxy"
INPUT_FILE: Final = "/var/server-input"
PORT, STATS_PORT, ECHO_PORT = 8000, 8404, 7000
SLOTS: Final = 4
"""How many sessions a pod is meant for. llama-server queues the others."""
ECHO_INTERVAL_S: Final = 0.25
STALL_S: Final = 120.0
"""A session without a reply for this long counts as cut."""

Session = Callable[[str], AsyncGenerator[None]]
"""Connects to a pod's IP address, and yields at each reply. It raises if the server cuts it."""


class Server(msgspec.Struct, frozen=True, kw_only=True):
    """`script` runs the server on `INPUT_FILE`. `stats_port` has `/metrics` and `/health`."""

    name: str
    script: str
    input_file: Callable[[], bytes]
    stats_port: int
    gauges: tuple[str, ...]
    session: Session


async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Serve a connection as HAProxy's backend."""
    # asyncio logs cancelled connection handlers at shutdown.
    with closing(writer), suppress(OSError, asyncio.CancelledError):
        while data := await reader.read(1):
            writer.write(data)


async def echo_session(address: str) -> AsyncGenerator[None]:
    async with asyncio.timeout(STALL_S):
        reader, writer = await asyncio.open_connection(address, PORT)
    with closing(writer):
        while True:
            writer.write(b".")
            async with asyncio.timeout(STALL_S):
                await reader.readexactly(1)
            yield
            await asyncio.sleep(ECHO_INTERVAL_S)


async def completion(address: str, prompt_tokens: int = 1) -> AsyncGenerator[None]:
    body = {
        "prompt": [LETTER_TOKEN] * prompt_tokens,
        "max_tokens": CONTEXT_TOKENS // SLOTS,
        "cache_prompt": False,
        "ignore_eos": True,
        "stream": True,
    }
    url = f"http://{address}:{PORT}/v1/completions"
    timeout = aiohttp.ClientTimeout(connect=STALL_S, sock_read=STALL_S)
    async with aiohttp.request("POST", url, json=body, timeout=timeout) as response:
        response.raise_for_status()
        async for line in response.content:
            if b'"finish_reason":"length"' in line:
                return
            if b'"choices"' in line:
                yield
    raise EOFError("the stream ended before its last token")


_HAPROXY_CONFIGURATION: Final = f"""
global
  maxconn 200
  nbthread 1
defaults
  timeout connect 5s
  timeout client 1h
  timeout server 1h
frontend clients
  mode tcp
  bind :{PORT}
  default_backend echo
backend echo
  mode tcp
  server echo {NODE_IP}:{ECHO_PORT}
frontend stats
  mode http
  bind :{STATS_PORT}
  monitor-uri /health
  http-request use-service prometheus-exporter if {{ path /metrics }}
"""
HAPROXY: Final = Server(
    name="haproxy",
    # Without a master process (-W), it has no handler for SIGTERM, which PID 1 then ignores.
    script=f"export LD_LIBRARY_PATH=$PWD/lib; exec bin/haproxy -W -db -f {INPUT_FILE}",
    input_file=_HAPROXY_CONFIGURATION.encode,
    stats_port=STATS_PORT,
    # The sum over all frontends would count the scrape itself, and never be 0.
    gauges=('haproxy_frontend_current_sessions{proxy="clients"}',),
    session=echo_session,
)

# The node has no cgroups, so signals stand in for a CPU limit of 80 millicores. They start once
# the model is loaded, which would otherwise take twelve times as long.
_LLAMA_SCRIPT: Final = f"""
OMP_NUM_THREADS=1 bin/llama-server --model {INPUT_FILE} --host 0.0.0.0 --port {PORT} --metrics \
    --threads 1 --parallel {SLOTS} --ctx-size {CONTEXT_TOKENS} --threads-http 24 \
    --no-warmup --cache-ram 0 --no-webui &
server=$!
trap 'kill $server' TERM
while kill -0 $server && ! wget -qO- http://127.0.0.1:{PORT}/health; do sleep 0.2; done
while kill -STOP $server; do sleep 0.23; kill -CONT $server; sleep 0.02; done
"""
LLAMA_SERVER: Final = Server(
    name="llama-server",
    script=_LLAMA_SCRIPT,
    input_file=tiny_model,
    stats_port=PORT,
    gauges=("llamacpp:requests_processing", "llamacpp:requests_deferred"),
    session=completion,
)
