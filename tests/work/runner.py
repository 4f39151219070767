"""Measures each case in a fork of a process that has only imported the package.

So every case starts with the same empty caches, and none pays for imports. The process reads one
request on each line of its standard input, and answers each with a line.
"""

import gc
import importlib
import os
import pkgutil
import resource
import signal
import subprocess
import sys
import tempfile
import threading
import traceback
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

import msgspec

import springtide
from springtide.edge.machine import MachineClock, MachineWallClock
from tests.support.harness.autoscaler import EPOCH_S
from tests.work.cases import CASES
from tests.work.counter import CallCounter, Measurement

ROOT = Path(__file__).resolve().parents[2]
CPU_S_MAX = 60
"""Ends a case that has no stored count yet, or that loops without calling anything."""
ENVIRONMENT = {
    # The order of a set decides how soon a search through it ends.
    "PYTHONHASHSEED": "0",
    # Only a process without threads can fork safely.
    "OPENBLAS_NUM_THREADS": "1",
    "KUBECONFIG": os.devnull,
    "TZ": "UTC",
}


class Request(msgspec.Struct, frozen=True, kw_only=True):
    case: str
    size: int
    calls_max: int | None


class Runner:
    """The tests' end of the process, which starts at the first request."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None

    def measure(self, case: str, size: int, calls_max: int | None) -> Measurement:
        if self._process is None:
            self._process = subprocess.Popen(
                [sys.executable, "-m", __name__],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                cwd=ROOT,
                env=os.environ | ENVIRONMENT,
                start_new_session=True,
            )
        request = Request(case=case, size=size, calls_max=calls_max)
        try:
            self._process.stdin.write(msgspec.json.encode(request) + b"\n")
            self._process.stdin.flush()
            return msgspec.json.decode(self._process.stdout.readline(), type=Measurement)
        except BaseException:
            # After a test's timeout, the late answer must not reach the next test.
            os.killpg(self._process.pid, signal.SIGKILL)
            self.close()
            raise

    def close(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            process.communicate()


def main() -> None:
    # The reports run without the collector too, and it would end generators at any moment.
    gc.disable()
    _import_package()
    _remove_chance()
    for line in sys.stdin.buffer:
        request = msgspec.json.decode(line, type=Request)
        with tempfile.TemporaryDirectory() as folder:
            child = os.fork()
            if child == 0:
                os.chdir(folder)
                _measure(request)
            code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        if code != 0:
            error = f"The process ended with code {code}. It may use {CPU_S_MAX} s of CPU time."
            _answer(Measurement(error=error))


def _import_package() -> None:
    for module in pkgutil.walk_packages(springtide.__path__, "springtide."):
        # Some providers need an optional dependency.
        with suppress(ModuleNotFoundError):
            importlib.import_module(module.name)


def _remove_chance() -> None:
    """Stop the clocks, so that no time limit ends a search, and the date is always the same."""
    MachineClock.monotonic_s = MachineClock.processor_s = lambda _self: 0.0
    MachineWallClock.unix_s = lambda _self: float(EPOCH_S)
    threading.Thread.start = _refuse_thread


def _refuse_thread(thread: threading.Thread) -> NoReturn:
    message = f"The calls of the thread {thread.name} cannot be counted. Run its work inline."
    raise AssertionError(message)


def _measure(request: Request) -> NoReturn:
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_S_MAX, CPU_S_MAX))
    counter = CallCounter(request.calls_max, stop=_answer_and_exit)
    try:
        CASES[request.case].run(request.size, counter)
        measurement = counter.measurement()
    except BaseException:  # noqa: BLE001 - the child must never return to the parent's loop
        measurement = Measurement(error=traceback.format_exc())
    _answer_and_exit(measurement)


def _answer(measurement: Measurement) -> None:
    sys.__stdout__.buffer.write(msgspec.json.encode(measurement) + b"\n")
    sys.__stdout__.flush()


def _answer_and_exit(measurement: Measurement) -> NoReturn:
    _answer(measurement)
    os._exit(0)


if __name__ == "__main__":
    main()
