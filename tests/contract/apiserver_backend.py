"""The store test backend on a real kube-apiserver.

Scenarios share one server, each in its own namespace. Outages really stop the server.
"""

import asyncio
import itertools
import tempfile
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import Final

from springtide.edge.kube import ConnectionOptions, connect
from springtide.edge.kube.transport import ApiTransport
from springtide.edge.machine import MachineClock
from tests.contract.kubernetes_backend import KubernetesBackend
from tests.e2e.support.controlplane import MISSING, ControlPlane, assets, control_plane
from tests.support.harness.stores import BackendFactory, BackendTraits

PROGRAMS: Final = assets()
SERVER: Final = "kube-apiserver"


class SharedApiServer:
    """A lazily started API server."""

    def __init__(self) -> None:
        self._stack = ExitStack()
        self._plane: ControlPlane | None = None
        self._numbers = itertools.count(1)

    def namespace(self) -> tuple[ControlPlane, str]:
        """Return the server and a new namespace."""
        if self._plane is None:
            assert PROGRAMS is not None
            folder = Path(self._stack.enter_context(tempfile.TemporaryDirectory()))
            self._plane = self._stack.enter_context(control_plane(PROGRAMS, folder))
        name = f"scene-{next(self._numbers)}"
        self._plane.create("/api/v1/namespaces", {"metadata": {"name": name}})
        return self._plane, name

    def close(self) -> None:
        self._plane = None
        self._stack.close()


SHARED: Final = SharedApiServer()


class ApiServerBackend(KubernetesBackend):
    def __init__(self, transport: ApiTransport, plane: ControlPlane, namespace: str) -> None:
        self._plane = plane
        super().__init__(
            transport,
            namespace=namespace,
            clock=MachineClock(),
            traits=BackendTraits(
                timeout_s=40.0,
                member_ttl_s=1.0,
                lock_ttl_ms=3_000,
                confirm_s=4.0,
                has_leases=False,
            ),
        )

    async def stop(self) -> None:
        await asyncio.to_thread(self._plane.stop, SERVER)

    async def start(self) -> None:
        await asyncio.to_thread(self._plane.start, SERVER)

    async def compact(self) -> bool:
        """Unsupported: the API server compacts on its own schedule."""
        return False


@asynccontextmanager
async def _open_backend(_: Path) -> AsyncIterator[ApiServerBackend]:
    plane, namespace = await asyncio.to_thread(SHARED.namespace)
    options = ConnectionOptions(kubeconfig=plane.kubeconfig("admin"), timeout_s=10.0)
    async with await connect(options) as connection:
        yield ApiServerBackend(connection, plane, namespace)


REAL_KUBERNETES = BackendFactory(
    name="real kubernetes",
    open_backend=_open_backend,
    run=asyncio.run,
    missing="" if PROGRAMS is not None else MISSING,
)
