"""Executor that runs members as local processes, which outlive it.

Member state is read from lock and PID files each time, so an executor that is killed at any point
never starts a member twice.
"""

import asyncio
import os
import re
import signal
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec

from springtide.replicas.executors import pid_files
from springtide.replicas.executors.errors import (
    ActionFailedError,
    ObservationError,
    OutcomeUnknownError,
)
from springtide.replicas.executors.pid_files import ProcessIdentity
from springtide.replicas.model.execution import InstanceState, MemberInstance, MemberObservation

LAUNCHER: Final = Path(__file__).with_name("launcher.py")
INDEX: Final = "{index}"
_LOCK: Final = re.compile(r"(\d{1,9})\.lock")


class ProcessExecutorConfig(msgspec.Struct, frozen=True, kw_only=True):
    """How to run members; `{index}` is replaced by the member index.

    Their output is appended to `log`, or goes to the executor's output by default.
    """

    command: tuple[str, ...]
    folder: Path
    environ: Mapping[str, str] = {}
    directory: str = ""
    log: str = ""
    stop_signal: signal.Signals = signal.SIGTERM
    timeout_s: float = 10.0


class ProcessExecutor:
    def __init__(self, config: ProcessExecutorConfig) -> None:
        self._config = config

    async def observe(self) -> MemberObservation:
        try:
            self._config.folder.mkdir(parents=True, exist_ok=True)
            matches = [_LOCK.fullmatch(path.name) for path in self._config.folder.iterdir()]
            indexes = sorted(int(match[1]) for match in matches if match is not None)
            members = [self._node(index) for index in indexes]
        except OSError as error:
            why = f"{self._config.folder} cannot be read: {error.strerror or error}."
            raise ObservationError(f"{why} Check the directory's permissions.") from error
        nodes = tuple(member for member in members if member is not None)
        return MemberObservation(replicas=len(nodes), nodes=nodes)

    async def start(self, index: int) -> None:
        if self._node(index) is not None:
            return
        try:
            self._config.folder.mkdir(parents=True, exist_ok=True)
            with pid_files.try_lock(self._lock_file(index)) as lock:
                if lock is not None:
                    await self._launch(index, lock)
        except OSError as error:
            why = f"{error.filename or self._config.folder}: {error.strerror or error}"
            raise ActionFailedError(
                f"Member {index} cannot be started: {why}. Correct the path."
            ) from error

    async def stop(self, index: int) -> None:
        with suppress(ProcessLookupError):
            self._signal(index, self._config.stop_signal)
            # Created after the signal, so that the marker proves it was sent.
            self._stop_marker(index).touch()

    async def kill(self, index: int) -> None:
        """Kill the member's process group."""
        with suppress(ProcessLookupError):
            self._signal(index, signal.SIGKILL)

    async def _launch(self, index: int, lock: int) -> None:
        config = self._config
        pid_files.remove(self._pid_file(index), self._stop_marker(index))
        command = [_substitute_index(argument, index) for argument in config.command]
        launcher = [sys.executable, "-I", "-S", str(LAUNCHER), str(self._pid_file(index))]
        with _open_log(_substitute_index(config.log, index)) as log:
            process = await asyncio.create_subprocess_exec(
                *launcher,
                pid_files.boot_id(),
                _substitute_index(config.directory, index),
                *command,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=self._environ(index),
                pass_fds=(lock,),
            )
        code = await self._wait_for_launcher(process, index)
        if code:
            why = os.strerror(code)
            raise ActionFailedError(
                f"{command[0]} cannot be run for member {index}: {why}. Correct "
                "executor.process.command."
            )

    async def _wait_for_launcher(self, process: asyncio.subprocess.Process, index: int) -> int:
        """Wait for the launcher, which exits once the member is running."""
        try:
            async with asyncio.timeout(self._config.timeout_s):
                return await process.wait()
        except TimeoutError as error:
            timeout = f"{self._config.timeout_s:g} s"
            raise OutcomeUnknownError(f"Member {index} did not start within {timeout}.") from error
        finally:
            if process.returncode is None:
                process.kill()
                await process.wait()

    def _environ(self, index: int) -> Mapping[str, str]:
        configured = {
            name: _substitute_index(value, index) for name, value in self._config.environ.items()
        }
        return {**os.environ, **configured, "HPA_INDEX": str(index)}

    def _node(self, index: int) -> MemberInstance | None:
        """Return the member if it is running; otherwise remove its stale files."""
        pid_file, stop_marker = self._pid_file(index), self._stop_marker(index)
        is_locked, identity = (
            pid_files.is_locked(self._lock_file(index)),
            pid_files.read_identity(pid_file),
        )
        if not is_locked and (identity is None or not pid_files.is_running(identity)):
            pid_files.remove(pid_file, stop_marker)
            return None
        state = InstanceState.RUNNING if identity is not None else InstanceState.STARTING
        if stop_marker.exists():
            state = InstanceState.STOPPING
        return MemberInstance(id=f"pid-{identity.pid if identity else 0}", index=index, state=state)

    def _signal(self, index: int, number: signal.Signals) -> None:
        """Signal the member, or its process group for SIGKILL or if only children remain."""
        identity = pid_files.read_identity(self._pid_file(index))
        if identity is None:
            if pid_files.is_locked(self._lock_file(index)):
                raise ActionFailedError(
                    f"Member {index} is still starting; it will be stopped once it runs."
                )
            return
        if pid_files.is_running(identity) and number is not signal.SIGKILL:
            _send(identity, number)
        elif pid_files.is_running(identity) or pid_files.is_locked(self._lock_file(index)):
            os.killpg(identity.pid, number)

    def _lock_file(self, index: int) -> Path:
        return self._config.folder / f"{index}.lock"

    def _pid_file(self, index: int) -> Path:
        return self._config.folder / f"{index}.born"

    def _stop_marker(self, index: int) -> Path:
        return self._config.folder / f"{index}.stopping"


def _send(identity: ProcessIdentity, number: signal.Signals) -> None:
    """Send a signal, guarding against PID reuse."""
    if not hasattr(os, "pidfd_open"):
        # Some Python builds, such as conda-forge's, lack pidfds.
        if pid_files.is_running(identity):
            os.kill(identity.pid, number)
        return
    handle = os.pidfd_open(identity.pid)
    try:
        if pid_files.is_running(identity):
            signal.pidfd_send_signal(handle, number)
    finally:
        os.close(handle)


@contextmanager
def _open_log(path: str) -> Iterator[int | None]:
    """Open the log for appending, or yield None to inherit the executor's output."""
    if not path:
        yield None
        return
    log = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o644)
    try:
        yield log
    finally:
        os.close(log)


def _substitute_index(text: str, index: int) -> str:
    return text.replace(INDEX, str(index))
