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
        process = await asyncio.create_subprocess_exec(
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
            return await _communicate(process)
    except TimeoutError as error:
        raise OutcomeUnknownError(
            f"{command[0]} timed out after {timeout_s:g} s and was killed."
        ) from error
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()


async def _communicate(process: asyncio.subprocess.Process) -> CompletedCommand:
    assert process.stdout is not None
    assert process.stderr is not None
    stdout, stderr = await asyncio.gather(_read(process.stdout), _read(process.stderr))
    return CompletedCommand(code=await process.wait(), stdout=stdout, stderr=stderr)


async def _read(stream: asyncio.StreamReader) -> bytes:
    """Read to the end, discarding output beyond the limit."""
    data = bytearray()
    while chunk := await stream.read(1 << 16):
        data += chunk[: OUTPUT_BYTES_MAX - len(data)]
    return bytes(data)
