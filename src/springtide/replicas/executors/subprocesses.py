"""Runs a command with a timeout and bounded output."""

import asyncio
import os
import signal
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from springtide.replicas.executors.errors import ActionFailedError, OutcomeUnknownError

OUTPUT_BYTES_MAX: Final = 1 << 20
EXCERPT_CHARS_MAX: Final = 300


class CompletedCommand(msgspec.Struct, frozen=True, kw_only=True):
    code: int
    stdout: bytes = b""
    stderr: bytes = b""

    @property
    def excerpt(self) -> str:
        """The end of the output, as a suffix for error messages."""
        text = (self.stderr or self.stdout).decode(errors="replace").strip()
        return f": {text[-EXCERPT_CHARS_MAX:]}" if text else ""


async def run(
    command: Sequence[str],
    *,
    timeout_s: float,
    environ: Mapping[str, str] | None = None,
    pass_fds: Sequence[int] = (),
) -> CompletedCommand:
    """Run a command, or raise ActionFailedError if it cannot start.

    On timeout, kills its process group and raises OutcomeUnknownError.
    """
    try:
        process, output = await asyncio.get_running_loop().subprocess_exec(
            _Output,
            *command,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env={**os.environ, **(environ or {})},
            pass_fds=tuple(pass_fds),
            start_new_session=True,
        )
    except (OSError, ValueError) as error:
        why = getattr(error, "strerror", None) or error
        raise ActionFailedError(f"{command[0]} cannot be run: {why}. Correct its path.") from error
    try:
        async with asyncio.timeout(timeout_s):
            await output.ended.wait()
    except TimeoutError as error:
        raise OutcomeUnknownError(
            f"{command[0]} timed out after {timeout_s:g} s and was killed."
        ) from error
    finally:
        if process.get_returncode() is None:
            with suppress(ProcessLookupError):
                os.killpg(process.get_pid(), signal.SIGKILL)
            # A child that has left the group would keep the pipes open.
            process.close()
            await output.ended.wait()
    code = process.get_returncode()
    assert code is not None
    return CompletedCommand(code=code, stdout=output.data[1], stderr=output.data[2])


class _Output(asyncio.SubprocessProtocol):
    """Keeps the start of each stream, until the command has exited and both streams have ended."""

    def __init__(self) -> None:
        self.data = {1: b"", 2: b""}
        self.ended = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def pipe_data_received(self, fd: int, data: bytes) -> None:
        self.data[fd] += data[: OUTPUT_BYTES_MAX - len(self.data[fd])]

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport.close()
        self.ended.set()
