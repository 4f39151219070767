"""The store test backend on a real etcd, with one proxy per member."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

from springtide.edge.machine import SeededRng
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store import Store
from springtide.replicas.store.etcd import EtcdConfig, EtcdStore, EtcdTiming
from springtide.replicas.store.etcd.api import delete, put
from springtide.replicas.wire.etcd_keys import KeyScope, workload_keys
from tests.support.fakes.tcp_proxy import ProxyMode, TcpProxy, tcp_proxy
from tests.support.harness.etcd import MISSING, Etcd, program, running_etcd
from tests.support.harness.stores import BackendFactory, BackendTraits, StoreEvents

TIMING = EtcdTiming(member_ttl_s=3.0, confirm_s=1.0, again_s_min=0.1, again_s_max=0.4)
TIMEOUT_S = 20.0
SERVICES = "/atapp/services/"
WORKLOAD = WorkloadIdentity(
    name="chat", kind="StatefulSet", api_version="apps/v1", environment="prod"
)
KEYS = workload_keys(KeyScope(workload=WORKLOAD))


class EtcdBackend:
    def __init__(self, etcd: Etcd, stack: AsyncExitStack) -> None:
        self.etcd = etcd
        self._stack = stack
        self._proxies: dict[str, TcpProxy] = {}
        self.traits = BackendTraits(
            timeout_s=TIMEOUT_S,
            member_ttl_s=TIMING.member_ttl_s,
            lock_ttl_ms=3_000,
            confirm_s=TIMING.confirm_s,
        )

    async def store(self, name: str) -> Store:
        port = (await self._proxy(name)).port
        config = EtcdConfig(endpoints=(f"http://127.0.0.1:{port}",), timeout_s=2.0, pace=TIMING)
        store = EtcdStore(config, WORKLOAD, rng=SeededRng(port))
        return await self._stack.enter_async_context(store)

    async def kill(self, name: str) -> None:
        """Do nothing: the member's lease expires."""

    async def cut(self, name: str) -> None:
        (await self._proxy(name)).set_mode(ProxyMode.REFUSE)

    async def heal(self, name: str) -> None:
        (await self._proxy(name)).set_mode(ProxyMode.PASS)

    async def stop(self) -> None:
        await self.etcd.stop()

    async def start(self) -> None:
        await self.etcd.start()

    async def wipe(self) -> None:
        await self.etcd.wipe()

    async def compact(self) -> bool:
        await self.etcd.compact()
        return True

    async def corrupt_status(self, text: bytes) -> None:
        await self.etcd.transact(put(KEYS.status, text))

    async def delete_status(self) -> None:
        await self.etcd.transact(delete(KEYS.status))

    async def writes(self) -> int:
        return await self.etcd.revision()

    async def _proxy(self, name: str) -> TcpProxy:
        if name not in self._proxies:
            proxy = await self._stack.enter_async_context(tcp_proxy(self.etcd.port))
            self._proxies[name] = proxy
        return self._proxies[name]


@asynccontextmanager
async def _open_backend(folder: Path) -> AsyncIterator[EtcdBackend]:
    async with running_etcd(folder) as etcd, AsyncExitStack() as stack:
        yield EtcdBackend(etcd, stack)


ETCD = BackendFactory(
    name="etcd", open_backend=_open_backend, run=asyncio.run, missing="" if program() else MISSING
)


@asynccontextmanager
async def watching_store(store: EtcdStore) -> AsyncIterator[StoreEvents]:
    """Watch a store, and close it on exit."""
    events = StoreEvents(TIMEOUT_S)
    async with store:
        task = asyncio.create_task(store.follow(events))
        try:
            yield events
        finally:
            task.cancel()
            await asyncio.wait([task])


def store_at(*endpoints: str, is_observing: bool = False, **overrides: Any) -> EtcdStore:
    """Return a store at these endpoints."""
    config = EtcdConfig(endpoints=endpoints, **{"timeout_s": 1.0, "pace": TIMING, **overrides})
    return EtcdStore(config, WORKLOAD, rng=SeededRng(1), is_observing=is_observing)
