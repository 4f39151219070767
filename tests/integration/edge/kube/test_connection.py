"""Streams and credentials over real connections."""

import asyncio
import json
import socket
import struct
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import uvloop

from springtide.edge.cluster import (
    PODS,
    ClusterTimeoutError,
    ConnectionLostError,
    InformerEvent,
    Interrupted,
    Resumed,
    Synced,
    TypedResource,
    pod_ref,
    raw,
)
from springtide.edge.kube import (
    ConnectionOptions,
    InformerTiming,
    KubeCluster,
    KubeConnection,
    connect,
)
from springtide.edge.kube.transport import MERGE_PATCH, ApiRequest
from springtide.edge.machine import MachineClock
from tests.support.fakes.clock import FirstRng
from tests.support.fakes.kube_api import ApiReply, KubeApi, serve_api
from tests.support.fakes.list_server import api_server, kubeconfig, status
from tests.support.fakes.object_store import ObjectStore

PATH = "/api/v1/pods"
WATCH = (("watch", "1"), ("resourceVersion", "100"), ("timeoutSeconds", "300"))
DEAD_S = 0.05


@asynccontextmanager
async def connected(
    api: KubeApi, tmp_path: Path, *, timeout_s: float = 10.0, watch_pause_s: float = 0.0
) -> AsyncIterator[KubeConnection]:
    async with serve_api(api) as url:
        options = ConnectionOptions(
            kubeconfig=kubeconfig(tmp_path / "config", url),
            timeout_s=timeout_s,
            watch_pause_s=watch_pause_s,
        )
        async with await connect(options) as connection:
            yield connection


def test_stream_delivers_chunks_as_they_are_sent(tmp_path: Path) -> None:
    async def scenario() -> bytes:
        store = ObjectStore()
        api = KubeApi(store)
        async with connected(api, tmp_path) as connection, connection.stream(PATH, WATCH) as stream:
            assert stream.status == 200
            await api.wait_for_watch()
            store.create(("", "pods"), "t", {"metadata": {"name": "a"}})
            text = b""
            while not text.strip():
                text = await stream.chunk()
            api.fail_watches("end")
            assert await stream.chunk() == b""
            return text

    assert json.loads(asyncio.run(scenario()))["object"]["metadata"]["name"] == "a"


@pytest.mark.real_time
async def test_paused_stream_loses_no_event_and_notices_a_cut(tmp_path: Path) -> None:
    store, text = ObjectStore(), b""
    api, names = KubeApi(store), [f"pod-{index}" for index in range(20)]

    async def create_pods() -> None:
        await api.wait_for_watch()
        for name in names:
            store.create(("", "pods"), "t", {"metadata": {"name": name}})
            await asyncio.sleep(0)

    async with (
        connected(api, tmp_path, watch_pause_s=0.01) as connection,
        connection.stream(PATH, WATCH) as stream,
        asyncio.TaskGroup() as group,
    ):
        group.create_task(create_pods())
        while len(text.split(b"\n")[:-1]) < len(names):
            text = (text + await stream.chunk()).lstrip()
        api.fail_watches("cut")
        with pytest.raises(ConnectionLostError):
            await stream.chunk()

    assert [json.loads(line)["object"]["metadata"]["name"] for line in text.splitlines()] == names


def test_cut_stream_raises_connection_lost(tmp_path: Path) -> None:
    async def scenario() -> None:
        api = KubeApi(ObjectStore())
        async with connected(api, tmp_path) as connection, connection.stream(PATH, WATCH) as stream:
            await api.wait_for_watch()
            api.fail_watches("cut")
            while True:
                await stream.chunk()

    with pytest.raises(ConnectionLostError, match="the connection was lost"):
        asyncio.run(scenario())


@pytest.mark.parametrize("loop_factory", [asyncio.new_event_loop, uvloop.new_event_loop])
@pytest.mark.parametrize("is_reset", [False, True])
def test_read_whose_handshake_is_cut_can_be_retried(
    tmp_path: Path, loop_factory: Any, *, is_reset: bool
) -> None:
    async def cut(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1 << 16)
        linger = struct.pack("ii", is_reset, 0)
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
        writer.close()

    async def scenario() -> None:
        async with await asyncio.start_server(cut, "127.0.0.1", 0) as server:
            url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            options = ConnectionOptions(kubeconfig=kubeconfig(tmp_path / "config", url))
            async with await connect(options, environ={}) as connection:
                await connection.get(PATH, ())

    with asyncio.Runner(loop_factory=loop_factory) as runner, pytest.raises(ConnectionLostError):
        runner.run(scenario())


def test_stream_that_never_starts_times_out(tmp_path: Path) -> None:
    async def scenario() -> None:
        api = KubeApi(ObjectStore())
        api.scripted.append((PATH, ApiReply(hangs=True)))
        async with (
            connected(api, tmp_path, timeout_s=DEAD_S) as connection,
            connection.stream(PATH, WATCH),
        ):
            pass

    with pytest.raises(ClusterTimeoutError, match=r"within 0\.05 s"):
        asyncio.run(scenario())


def test_throttled_stream_exposes_status_retry_after_and_body(tmp_path: Path) -> None:
    async def scenario() -> tuple[int, str, bytes]:
        api = KubeApi(ObjectStore())
        api.scripted.append((PATH, ApiReply(status=429, body=b"busy", retry_after="7")))
        async with connected(api, tmp_path) as connection, connection.stream(PATH, WATCH) as stream:
            return stream.status, stream.retry_after, await stream.chunk()

    assert asyncio.run(scenario()) == (429, "7", b"busy")


def test_watch_reconnects_after_a_silent_connection(tmp_path: Path) -> None:
    async def scenario() -> list[type[Any]]:
        api = KubeApi(ObjectStore())
        inbox: asyncio.Queue[InformerEvent[bytes]] = asyncio.Queue(1)
        timing = InformerTiming(
            clock=MachineClock(),
            rng=FirstRng(),
            pause=lambda _: asyncio.sleep(0),
            silence_s_max=DEAD_S,
        )
        async with connected(api, tmp_path) as connection:
            cluster = KubeCluster(connection, timing=timing)
            task = asyncio.create_task(cluster.follow(TypedResource(PODS, raw), inbox.put))
            event_types = [type(await inbox.get()) for _ in range(3)]
            task.cancel()
            await asyncio.wait([task])
            assert task.cancelled()
        return event_types

    assert asyncio.run(scenario()) == [Synced, Interrupted, Resumed]


def test_body_is_sent_with_its_content_type(tmp_path: Path) -> None:
    with api_server() as server:

        async def scenario() -> int:
            options = ConnectionOptions(kubeconfig=kubeconfig(tmp_path / "config", server.url))
            request = ApiRequest(
                method="PATCH", path=PATH, body={"a": None, "b": "ü"}, content_type=MERGE_PATCH
            )
            async with await connect(options) as connection:
                return (await connection.send(request)).status

        code = asyncio.run(scenario())

    (received,) = server.requests
    assert code == 200
    assert received.headers["Content-Type"] == "application/merge-patch+json"
    assert json.loads(received.body) == {"a": None, "b": "ü"}


def plugin(tmp_path: Path) -> dict[str, Any]:
    """Return a user whose plugin gives another token each time."""
    counter = tmp_path / "count"
    counter.write_text("0", encoding="utf-8")
    credential = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "kind": "ExecCredential",
        "status": {"token": "token-%d"},
    }
    code = (
        f"import pathlib; path = pathlib.Path({str(counter)!r}); count = int(path.read_text()) + 1; "
        f"path.write_text(str(count)); print({json.dumps(credential)!r} % count)"
    )
    return {
        "exec": {
            "apiVersion": "client.authentication.k8s.io/v1",
            "command": sys.executable,
            "args": ["-c", code],
        }
    }


@pytest.mark.exhaustive
def test_expired_credentials_are_refreshed(tmp_path: Path) -> None:
    path = tmp_path / "config"
    with api_server() as server:
        options = ConnectionOptions(kubeconfig=kubeconfig(path, server.url, user=plugin(tmp_path)))

        async def scenario() -> list[int]:
            async with await connect(options) as connection:
                server.scripted[PATH] = [status(401, "expired"), status(401, "expired")]
                both = await asyncio.gather(connection.get(PATH, ()), connection.get(PATH, ()))
                server.scripted[PATH] = [status(401, "expired")]
                again = await connection.get(PATH, ())
                return [response.status for response in (*both, again)]

        codes = asyncio.run(scenario())

    assert codes == [200, 200, 401]
    tokens = [request.headers["authorization"] for request in server.requests]
    assert tokens == ["Bearer token-1"] * 2 + ["Bearer token-2"] * 3


def test_unchanged_token_is_not_retried(tmp_path: Path) -> None:
    with api_server() as server:
        server.scripted[PATH] = [status(401, "expired")]

        async def scenario() -> int:
            options = ConnectionOptions(kubeconfig=kubeconfig(tmp_path / "config", server.url))
            async with await connect(options) as connection:
                return (await connection.get(PATH, ())).status

        code = asyncio.run(scenario())

    assert code == 401
    assert server.count(PATH) == 1


def test_a_throttled_write_is_repeated(tmp_path: Path) -> None:
    async def scenario() -> list[str]:
        api = KubeApi(ObjectStore())
        api.store.create(("", "pods"), "t", {"metadata": {"name": "a"}})
        api.scripted = [("/", ApiReply(status=429, retry_after="0"))] * 2
        async with connected(api, tmp_path) as connection:
            timing = InformerTiming(clock=MachineClock(), rng=FirstRng())
            await KubeCluster(connection, timing=timing).bind(pod_ref("t", "a"), "n1")
        return [request.method for request in api.requests]

    assert asyncio.run(scenario()) == ["POST"] * 3
