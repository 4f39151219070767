import asyncio

import pytest

from springtide.edge.timeouts import SharedTimeout
from springtide.runtime import virtual_time


async def expiry(*, after_s, seconds):
    await asyncio.sleep(after_s)
    loop = asyncio.get_running_loop()
    started_s = loop.time()
    with pytest.raises(TimeoutError), SharedTimeout(seconds):
        await asyncio.Event().wait()
    assert not asyncio.current_task().cancelling()
    return loop.time() - started_s


@pytest.mark.parametrize(("seconds", "latest_s"), [(0, 0), (2, 2.1), (150, 151)])
def test_a_timeout_is_never_early_and_only_slightly_late(seconds, latest_s):
    async def scenario():
        return await asyncio.gather(*(expiry(after_s=n * 0.03, seconds=seconds) for n in range(99)))

    # The second loop must not use the timers of the first.
    for _ in range(2):
        assert all(
            seconds - 1e-6 <= time_s <= latest_s + 1e-6 for time_s in virtual_time.run(scenario())
        )


def test_a_finished_block_is_not_cancelled_later():
    async def scenario():
        with SharedTimeout(1):
            await asyncio.sleep(0.5)
        return await asyncio.sleep(5, "done")

    assert virtual_time.run(scenario()) == "done"


@pytest.mark.parametrize("inner_s", [1, 2])
def test_the_outer_timeout_wins_unless_the_inner_expires_first(inner_s):
    async def inner():
        try:
            with SharedTimeout(inner_s):
                await asyncio.Event().wait()
        except TimeoutError:
            return "inner"

    async def scenario():
        with pytest.raises(TimeoutError), SharedTimeout(1):
            await inner()
        with SharedTimeout(inner_s + 1):
            return await inner()

    assert virtual_time.run(scenario()) == "inner"


def test_a_cancellation_is_not_taken_for_a_timeout():
    async def scenario():
        task = asyncio.create_task(expiry(after_s=0, seconds=10))
        await asyncio.sleep(1)
        task.cancel()
        await asyncio.wait([task])
        return task.cancelled()

    assert virtual_time.run(scenario())
