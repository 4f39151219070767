"""Importable job functions and a Dask cluster for sweep tests."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Final

import msgspec

from tests.support.harness.ports import free_port

STARTUP_TIMEOUT_S: Final = 30
ROOT: Final = Path(__file__).resolve().parents[3]
PATH: Final = os.pathsep.join([str(ROOT), str(ROOT / "src"), os.environ.get("PYTHONPATH", "")])
"""PYTHONPATH for worker processes."""


class Sum(msgspec.Struct, frozen=True, kw_only=True):
    left: int = 0
    right: int = 0
    fifo: str = ""

    @property
    def name(self) -> str:
        """The job's name in error messages."""
        return f"{self.left} + {self.right}"


def add(job: Sum) -> int:
    return job.left + job.right


def worker_pid(job: Sum) -> int:
    """Return the worker's PID."""
    return os.getpid()


def add_or_exit(job: Sum) -> int:
    """Kill the worker if the first operand is zero."""
    if not job.left:
        os._exit(9)
    return add(job)


def exit_while_answering(job: Sum) -> int:
    """Kill the worker after the first bytes of a result."""

    def send_part(connection: Connection, data: bytes) -> None:
        os.write(connection.fileno(), data[:5])
        os._exit(9)

    Connection._send = send_part  # noqa: SLF001
    return add(job)


def raise_error(job: Sum) -> int:
    raise ValueError(job.name)


def loop_forever(job: Sum) -> int:
    """Loop forever. `fifo` closes when the worker exits."""
    with Path(job.fifo).open("w", encoding="utf-8") as pipe:
        pipe.write("begun\n")
        pipe.flush()
        while True:
            pass


@contextlib.contextmanager
def dask_cluster(folder: Path) -> Iterator[str]:
    """Run a Dask scheduler and one worker in `folder`, and yield the address."""
    # Lazy, because other workers import this module too.
    from distributed import Client  # noqa: PLC0415

    port = free_port()
    address = f"tcp://127.0.0.1:{port}"
    scheduler = [
        "distributed.cli.dask_scheduler",
        "--host",
        "127.0.0.1",
        "--port",
        str(port),
        "--no-show",
    ]
    worker = ["distributed.cli.dask_worker", address, "--nworkers", "1", "--nthreads", "1"]
    env = {**os.environ, "PYTHONPATH": PATH}
    with (folder / "log").open("w") as log, contextlib.ExitStack() as stack:
        for command in (scheduler, [*worker, "--no-nanny"]):
            process = subprocess.Popen(
                [sys.executable, "-m", *command, "--no-dashboard"],
                cwd=folder,
                env=env,
                stdout=log,
                stderr=log,
            )
            stack.callback(process.wait)
            stack.callback(process.terminate)
        with Client(address, timeout=STARTUP_TIMEOUT_S, set_as_default=False) as client:
            client.wait_for_workers(1, timeout=STARTUP_TIMEOUT_S)
        yield address
