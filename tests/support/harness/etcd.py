"""Runs a private etcd, from `make controlplane` or from PATH."""

import asyncio
import shutil
import urllib.error
import urllib.request
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

import msgspec

from springtide.model.scheduler_config import ExtenderTLSConfig
from springtide.replicas.store.etcd import EtcdConfig
from springtide.replicas.store.etcd.api import Fields, TxnResponse, get, txn
from springtide.replicas.store.etcd.gateway import EtcdGateway
from tests.support.harness.ports import free_port
from tests.support.harness.processes import Processes
from tools.controlplane.build import VARIABLE, find_binaries

NAME: Final = "etcd"
START_S: Final = 30.0
PROBE_TIMEOUT_S: Final = 5.0
MISSING: Final = (
    f"There is no etcd: run `make controlplane`, or name a folder with one in {VARIABLE}"
)


def program() -> str | None:
    """Return the path of an etcd, if there is one."""
    folder = find_binaries((NAME,))
    return str(folder / NAME) if folder else shutil.which(NAME)


class EtcdOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Extra server flags and the admin client's TLS settings."""

    options: tuple[str, ...] = ()
    tls: ExtenderTLSConfig | None = None


class _Any(msgspec.Struct, frozen=True):
    """A response whose content is ignored."""


class Etcd:
    """A running etcd with an admin client."""

    def __init__(self, processes: Processes, folder: Path, options: EtcdOptions) -> None:
        self.data = folder / "etcd"
        self.port, self._peer = free_port(), free_port()
        self.url = f"{'https' if options.tls else 'http'}://127.0.0.1:{self.port}"
        self._processes = processes
        self._extra_flags = options.options
        self._probe = free_port()
        self.admin = EtcdGateway(EtcdConfig(endpoints=(self.url,), tls=options.tls))

    async def start(self) -> None:
        """Start it, and wait until it is ready."""
        if NAME in self._processes.names:
            self._processes.restart(NAME)
        else:
            self._processes.start(NAME, self._command())
        health = f"http://127.0.0.1:{self._probe}/health"
        await asyncio.to_thread(
            self._processes.wait_until,
            lambda: _is_healthy(health),
            "ready",
            name=NAME,
            timeout_s=START_S,
        )

    async def stop(self) -> None:
        await asyncio.to_thread(self._processes.stop, NAME)

    async def wipe(self) -> None:
        """Restart with an empty data directory."""
        await self.stop()
        await asyncio.to_thread(shutil.rmtree, self.data)
        await self.start()

    async def send(self, path: str, fields: Fields) -> None:
        """Send a request and ignore the response."""
        await self.admin.request(path, fields, _Any)

    async def transact(self, *operations: Fields) -> TxnResponse:
        """Run operations in one transaction."""
        return await self.admin.request("/v3/kv/txn", txn(operations), TxnResponse)

    async def revision(self) -> int:
        return (await self.transact(get("/"))).header.revision

    async def compact(self) -> None:
        fields = {"revision": str(await self.revision()), "physical": True}
        await self.send("/v3/kv/compaction", fields)

    def _command(self) -> list[str]:
        path = program()
        assert path is not None
        peers = f"http://127.0.0.1:{self._peer}"
        return [
            path,
            f"--data-dir={self.data}",
            f"--listen-client-urls={self.url}",
            f"--advertise-client-urls={self.url}",
            f"--listen-peer-urls={peers}",
            f"--initial-advertise-peer-urls={peers}",
            f"--initial-cluster=default={peers}",
            f"--listen-metrics-urls=http://127.0.0.1:{self._probe}",
            "--heartbeat-interval=20",
            "--election-timeout=200",
            "--log-level=warn",
            *self._extra_flags,
        ]


@asynccontextmanager
async def running_etcd(folder: Path, options: EtcdOptions = EtcdOptions()) -> AsyncIterator[Etcd]:  # noqa: B008
    with Processes(folder / "logs") as processes:
        etcd = Etcd(processes, folder, options)
        try:
            await etcd.start()
            yield etcd
        finally:
            await etcd.admin.close()


def _is_healthy(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=PROBE_TIMEOUT_S) as response:
            return b"true" in response.read()
    except OSError, urllib.error.URLError:
        return False
