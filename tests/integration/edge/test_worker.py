"""Results and failures of a one-shot worker process."""

import asyncio
from collections.abc import Iterator

import pytest
import uvloop

from springtide.edge.worker import WorkerError, run_worker

ECHO = "json.tool"


def test_chunked_input_gives_one_output() -> None:
    output = asyncio.run(run_worker(ECHO, (b'{"a"', b": 1}"), time_s_max=20))

    assert output.split() == [b"{", b'"a":', b"1", b"}"]


@pytest.mark.exhaustive
def test_other_tasks_run_between_input_chunks() -> None:
    observed = []

    async def poll() -> None:
        while True:
            observed.append(len(produced))
            await asyncio.sleep(0)

    produced: list[int] = []

    def chunks() -> Iterator[bytes]:
        yield b"["
        for index in range(100):
            produced.append(index)
            yield b"0,"
        yield b"0]"

    async def work() -> None:
        poller = asyncio.create_task(poll())
        await run_worker(ECHO, chunks(), time_s_max=20)
        poller.cancel()

    asyncio.run(work())

    assert len({count for count in observed if 0 < count < 100}) > 90


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("module", "message"), [("no.such.module", "exited with code 1"), (ECHO, "exited with code 1")]
)
def test_failed_worker_reports_its_exit_code(module: str, message: str) -> None:
    with pytest.raises(WorkerError, match=message):
        asyncio.run(run_worker(module, (b"{",), time_s_max=20))


@pytest.mark.exhaustive
def test_slow_worker_times_out() -> None:
    def endless() -> Iterator[bytes]:
        while True:
            yield b" "

    with pytest.raises(WorkerError, match=r"timed out after 0\.3 s"):
        asyncio.run(run_worker(ECHO, endless(), time_s_max=0.3))


def test_an_exit_during_input_is_reported_on_uvloop():
    endless = iter(lambda: b" " * 4096, None)

    with pytest.raises(WorkerError, match="exited with code 1"):
        uvloop.run(run_worker("no_such_module", endless, time_s_max=60))
