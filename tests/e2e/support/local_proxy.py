"""The script and the configuration of `replicas inject --proxy`, with the real HAProxy on loopback."""

import os
import signal
import socket
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from springtide.replicas.apps.inject.proxy import (
    CONFIGURATION_FOLDER,
    SCRIPT,
    SOCKET,
    SOCKET_FOLDER,
)
from springtide.replicas.wire.haproxy import proxy_configuration
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tools import servers


class LocalProxy:
    def __init__(self, folder: str) -> None:
        self.port, self.server_port = free_port(), free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.socket = SOCKET.replace(SOCKET_FOLDER, folder)
        self.configuration = Path(folder, "haproxy.cfg")
        self.log = Path(folder, "log")
        text = proxy_configuration({self.port: self.server_port})
        text = text.replace("bind 0.0.0.0:", "bind 127.0.0.1:")
        self.configuration.write_text(text.replace("bind :::", "bind ::1:"))
        self._script = SCRIPT.replace(SOCKET_FOLDER, folder).replace(CONFIGURATION_FOLDER, folder)
        if not has_ipv6_loopback():
            self._script = self._script.replace("export HAS_IPV6=1", ":")

    def start(self) -> None:
        home = servers.find_server("haproxy")
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                ["/bin/sh", "-c", self._script],
                env={"PATH": f"{home}/bin", "LD_LIBRARY_PATH": f"{home}/lib"},
                stderr=log,
                start_new_session=True,
            )
        eventually(self._is_listening, bool)

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def _is_listening(self) -> bool:
        assert self.process.poll() is None, self.log.read_text()
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", self.port)) == 0


def has_ipv6_loopback() -> bool:
    with suppress(OSError), socket.create_server(("::1", 0), family=socket.AF_INET6):
        return True
    return False


@contextmanager
def local_proxy(configure: Callable[..., str] | None = None) -> Iterator[LocalProxy]:
    """`configure` takes the `port`, and returns another configuration than ours."""
    # A test's own folder is too long for the path of a socket.
    with tempfile.TemporaryDirectory() as folder:
        proxy = LocalProxy(folder)
        if configure:
            proxy.configuration.write_text(configure(port=proxy.port))
        try:
            proxy.start()
            yield proxy
        finally:
            proxy.kill()
