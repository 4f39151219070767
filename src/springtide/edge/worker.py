"""Runs a module in a one-shot subprocess, for work that would block the event loop.

The subprocess shares our standard error and is killed on timeout.
"""

import asyncio
import os
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from springtide.base.errors import SpringtideError

OUTPUT_BYTES_MAX: Final = 64 << 20
_READ_BYTES: Final = 1 << 20
_ENVIRONMENT: Final = {"OPENBLAS_NUM_THREADS": "1"}


class WorkerError(SpringtideError):
    """The worker timed out, failed or wrote too much output."""


async def run_worker(module: str, chunks: Iterable[bytes], *, time_s_max: float) -> bytes:
    """Stream `chunks` to a module and return its output. Raises `WorkerError`.

    The chunks are produced lazily, yielding to the event loop after each.
    """
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-P", "-m", module),
        stdin=PIPE,
        stdout=PIPE,
        env={**os.environ, **_ENVIRONMENT},
    )
    try:
        async with asyncio.timeout(time_s_max):
            with suppress(BrokenPipeError, ConnectionResetError):
                await _feed(process, chunks)
            output = await _read(process)
            code = await process.wait()
    except TimeoutError as error:
        raise WorkerError(f"The worker process timed out after {time_s_max:g} s.") from error
    finally:
        if process.returncode is None:
            process.kill()
            # Only reading to the end closes the pipe.
            await process.communicate()
    if code:
        raise WorkerError(f"The worker process exited with code {code}.")
    return output


async def _feed(process: Process, chunks: Iterable[bytes]) -> None:
    assert process.stdin is not None
    for chunk in chunks:
        if process.stdin.is_closing():
            # The worker has exited. uvloop would raise RuntimeError.
            return
        process.stdin.write(chunk)
        await process.stdin.drain()
        # drain() does not yield while the buffer has space.
        await asyncio.sleep(0)
    process.stdin.close()


async def _read(process: Process) -> bytes:
    assert process.stdout is not None
    output = bytearray()
    while chunk := await process.stdout.read(_READ_BYTES):
        output += chunk
        if len(output) > OUTPUT_BYTES_MAX:
            raise WorkerError(f"The result is larger than {OUTPUT_BYTES_MAX >> 20} MiB.")
    return bytes(output)
