"""Results and failures of a one-shot worker process."""

import asyncio
from collections.abc import Iterator

import pytest
import uvloop

from springtide.edge.worker import WorkerError, run_worker

ECHO = "json.tool"


def test_what_it_is_fed_in_pieces_is_answered_as_a_whole() -> None:
    answer = asyncio.run(run_worker(ECHO, (b'{"a"', b": 1}"), time_s_max=20))

    assert answer.split() == [b"{", b'"a":', b"1", b"}"]


def test_others_have_their_turn_between_the_pieces() -> None:
    turns = []

    async def look() -> None:
        while True:
            turns.append(len(pieces_made))
            await asyncio.sleep(0)

    pieces_made: list[int] = []

    def pieces() -> Iterator[bytes]:
        yield b"["
        for each in range(100):
            pieces_made.append(each)
            yield b"0,"
        yield b"0]"

    async def work() -> None:
        looking = asyncio.create_task(look())
        await run_worker(ECHO, pieces(), time_s_max=20)
        looking.cancel()

    asyncio.run(work())

    assert len({each for each in turns if 0 < each < 100}) > 90


@pytest.mark.parametrize(
    ("module", "sentence"), [("no.such.module", "exited with code 1"), (ECHO, "exited with code 1")]
)
def test_one_that_fails_is_told_by_its_code(module: str, sentence: str) -> None:
    with pytest.raises(WorkerError, match=sentence):
        asyncio.run(run_worker(module, (b"{",), time_s_max=20))


def test_one_that_takes_too_long_is_ended() -> None:
    def for_ever() -> Iterator[bytes]:
        while True:
            yield b" "

    with pytest.raises(WorkerError, match=r"timed out after 0\.3 s"):
        asyncio.run(run_worker(ECHO, for_ever(), time_s_max=0.3))


def test_an_exit_during_input_is_reported_on_uvloop():
    endless = iter(lambda: b" " * 4096, None)

    with pytest.raises(WorkerError, match="exited with code 1"):
        uvloop.run(run_worker("no_such_module", endless, time_s_max=60))
