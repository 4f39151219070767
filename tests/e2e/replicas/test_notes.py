"""`examples/notes` as its README runs it: a cold start, scaling, kills and a host restart."""

import json
import os
import shutil
import signal
import socket
import sqlite3
import sys
import urllib.request
from contextlib import closing, suppress
from pathlib import Path

import pytest

from springtide.replicas.executors import pid_files
from tests.support.harness.etcd import MISSING, program
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tests.support.harness.processes import Processes

EXAMPLE = Path(__file__).parents[3] / "examples" / "notes"
KEYS = [f"key{number}" for number in range(25)]

pytestmark = [
    pytest.mark.linux,
    pytest.mark.soak,
    pytest.mark.skipif(not program(), reason=MISSING),
    pytest.mark.skipif(not shutil.which("prometheus"), reason="there is no prometheus on the path"),
    pytest.mark.timeout(400),
]


def free_block():
    """Return the digits of a port but the last, for a block of free ports."""
    while free_port() % 10:
        pass
    return max(free_port() for _ in range(9)) // 10


class Host:
    """The example's files, with free ports, and its processes."""

    def __init__(self, folder, processes):
        self.folder, self.processes = folder, processes
        self.ports, metrics = free_block(), free_block()
        self.etcd, self.peer, self.prometheus, self.status = (free_port() for _ in range(4))
        edits = {
            ":2379": f":{self.etcd}",
            ":9090": f":{self.prometheus}",
            '"700{': f'"{self.ports}{{',
            '"940{': f'"{metrics}{{',
            ":940": f":{metrics}",
            "[python,": f"[{sys.executable},",
            "stateDirectory:": f'bindAddress: "127.0.0.1:{self.status}"\nstateDirectory:',
        }
        for source in (*EXAMPLE.glob("*.yaml"), EXAMPLE / "service.py"):
            text = source.read_text()
            for old, new in edits.items():
                text = text.replace(old, new)
            (folder / source.name).write_text(text)

    def boot(self):
        client, peer = (f"http://127.0.0.1:{port}" for port in (self.etcd, self.peer))
        urls = [f"--{kind}-client-urls={client}" for kind in ("listen", "advertise")]
        self.processes.start("etcd", [program(), *urls, f"--listen-peer-urls={peer}"])
        listen = f"--web.listen-address=127.0.0.1:{self.prometheus}"
        self.processes.start("prometheus", ["prometheus", "--config.file=prometheus.yaml", listen])
        execute = ["-m", "springtide", "replicas", "execute", "--config=executor.yaml"]
        self.processes.start("executor", [sys.executable, *execute])

    def crash(self):
        for name in ("executor", "prometheus", "etcd"):
            self.processes.stop(name, sig=signal.SIGKILL)
        for index in range(1, 5):
            self.kill(index)

    def kill(self, index):
        identity = pid_files.read_identity(self.folder / f"state/members/{index}.born")
        if identity is not None and pid_files.is_running(identity):
            os.kill(identity.pid, signal.SIGKILL)

    def holders(self):
        """Return the indexes that have notes on their disks."""
        indexes = set()
        for path in self.folder.glob("notes-*.db"):
            with suppress(sqlite3.OperationalError), closing(sqlite3.connect(path)) as db:
                if db.execute("SELECT * FROM notes").fetchall():
                    indexes.add(int(path.stem[-1]))
        return indexes

    def request(self, line, index=1):
        with (
            suppress(OSError),
            socket.create_connection(("127.0.0.1", self.ports * 10 + index), 5) as peer,
        ):
            peer.sendall(f"{line}\n".encode())
            return peer.recv(4096).decode().strip()
        return ""

    def write_all(self, version):
        for key in KEYS:
            eventually(lambda key=key: self.request(f"PUT {key} {version} hello"), "OK".__eq__)

    def wait_for(self, members, version):
        """Wait until the executor is steady with this many members, and all notes are current."""

        def status():
            with (
                suppress(OSError),
                urllib.request.urlopen(
                    f"http://127.0.0.1:{self.status}/v1/status", timeout=5
                ) as page,
            ):
                return json.load(page)
            return {}

        eventually(
            status,
            lambda page: page.get("desired") == page.get("observed") == members,
            timeout_s=150,
        )
        for key in KEYS:
            eventually(lambda key=key: self.request(f"GET {key}"), f"NOTE {version} hello".__eq__)


def test_no_note_is_lost_through_scaling_kills_and_a_host_restart(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with Processes(tmp_path / "logs") as processes:
        host = Host(tmp_path, processes)
        host.boot()
        try:
            host.write_all(1)
            assert host.request("PUT key0 one hello").startswith("ERROR")
            host.wait_for(3, version=1)
            eventually(host.holders, {1, 2, 3}.__eq__)
            host.kill(2)
            host.write_all(2)
            host.wait_for(3, version=2)

            # Member 3 is down while the count falls to 1, so it restarts above it, with state.
            os.kill(processes.process_id("executor"), signal.SIGSTOP)
            host.kill(3)
            config = tmp_path / "replicas.yaml"
            config.write_text(config.read_text().replace("up: 10, down: 8", "up: 100, down: 100"))
            eventually(host.holders, {1, 3}.__eq__)
            host.crash()
            host.boot()

            host.wait_for(1, version=2)
        finally:
            host.crash()
