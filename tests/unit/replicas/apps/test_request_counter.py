"""When a server counts as idle."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from springtide.edge.http import HttpError
from springtide.replicas.apps.sidecar.requests import RequestCounter
from springtide.replicas.wire.config.member import RequestsEntry

pytestmark = pytest.mark.virtual_time


def counter(page_at, gauge="running", quiet_time="0s"):
    """Return a counter for a server whose page depends on the seconds from now."""
    loop = asyncio.get_running_loop()
    start_s = loop.time()

    async def get(_url, **_):
        return page_at(loop.time() - start_s).encode()

    entry = RequestsEntry(url="http://server/metrics", gauges=(gauge,), quiet_time=quiet_time)
    return RequestCounter(entry, Mock(get=get, timeout_s=5))


@pytest.mark.parametrize(
    ("quiet_time", "at_second_20", "idle_s"),
    [("0s", "running 0", 10), ("35s", "running 0", 45), ("35s", "running 1", 56), ("35s", "", 56)],
    ids=["no quiet time", "quiet", "late request", "unreadable page"],
)
async def test_quiet_time_starts_after_the_last_reading_that_was_not_zero(
    quiet_time, at_second_20, idle_s
):
    def page_at(seconds):
        return at_second_20 if round(seconds) == 20 else f"running {int(seconds < 9.5)}"

    start_s = asyncio.get_running_loop().time()

    await counter(page_at, quiet_time=quiet_time).wait_until_idle()

    assert asyncio.get_running_loop().time() - start_s == pytest.approx(idle_s, abs=0.5)


async def test_restarted_sidecar_keeps_its_record_for_the_quiet_time_but_reports_no_load():
    requests = counter(lambda _: "running 0", quiet_time="35s")
    controller = Mock(declare_recovered=AsyncMock())
    controller.is_target.return_value = controller.is_ready.return_value = False
    polling = asyncio.create_task(requests.run(controller))

    await asyncio.sleep(34)
    before = requests.load, await requests.has_requests(), controller.declare_recovered.called
    await asyncio.sleep(3)
    polling.cancel()

    assert before == (0, True, False)
    assert controller.declare_recovered.called
    assert not await requests.has_requests()


@pytest.mark.parametrize(
    "sample", ["running\t2", "  running 2", 'running {a="b"} 2', '{"running",a="b"} 2']
)
async def test_declared_gauge_is_not_zero_if_it_has_a_sample_in_any_spelling(sample):
    assert await counter(lambda _: f"# TYPE running gauge\n{sample}\n").has_requests()


async def test_selector_that_matches_none_of_the_samples_is_unknown():
    declared = "# TYPE running gauge\n"
    gauge = 'running{engine="0"}'

    assert not await counter(lambda _: declared, gauge).has_requests()
    with pytest.raises(HttpError, match="has no running"):
        await counter(lambda _: f'{declared}running{{engine="1"}} 1', gauge).has_requests()


async def test_refusal_that_is_taken_as_zero_is_not_a_count():
    def page_at(seconds):
        if round(seconds) != 1:
            raise HttpError("refused") from ConnectionRefusedError()
        return "running 0"

    requests, seen = counter(page_at), []
    for _ in range(3):
        assert not await requests.has_requests()
        seen.append(requests.has_counted)
        await asyncio.sleep(1)

    assert seen == [False, True, True]


def gauge_page(**series):
    lines = []
    for name, by_labels in series.items():
        lines.append(f"# TYPE sglang:{name} gauge")
        lines += [f"sglang:{name}{{{labels}}} {value}" for labels, value in by_labels.items()]
    return "\n".join(lines)


RANK = 'tp_rank="0"'
BY_PRIORITY = {f'{RANK},priority=""': 10, f'{RANK},priority="1"': 7, f'{RANK},priority="5"': 3}
DECODER = gauge_page(
    num_queue_reqs={RANK: 1},
    num_decode_prealloc_queue_reqs={RANK: 4},
    num_decode_transfer_queue_reqs={RANK: 2},
    num_prefill_bootstrap_queue_reqs={},
)


@pytest.mark.parametrize(
    ("page", "gauges", "load"),
    [
        (gauge_page(num_queue_reqs={RANK: 6, 'tp_rank="1"': 4}), ["num_queue_reqs"], 10),
        (gauge_page(num_queue_reqs=BY_PRIORITY), ["num_queue_reqs"], 10),
        (gauge_page(num_queue_reqs=BY_PRIORITY), ['num_queue_reqs{priority="5"}'], 3),
        (DECODER, ["num_queue_reqs"], 7),
        (DECODER, ["num_queue_reqs", "num_decode_transfer_queue_reqs"], 7),
        (
            gauge_page(num_queue_reqs=BY_PRIORITY, num_prefill_inflight_queue_reqs=BY_PRIORITY),
            ["num_queue_reqs"],
            20,
        ),
    ],
    ids=["plain", "priorities", "one priority", "decoder", "queue named too", "prefill"],
)
async def test_each_request_of_sglang_counts_once(page, gauges, load):
    entry = RequestsEntry(url="http://server/metrics", gauges=tuple(f"sglang:{g}" for g in gauges))
    requests = RequestCounter(entry, Mock(get=AsyncMock(return_value=page.encode()), timeout_s=5))

    assert await requests.count() == (load, "")
