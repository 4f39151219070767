"""Pod events are aggregated and sent at most once a minute."""

from msgspec.structs import replace

from springtide.model.event import RecordEvent
from springtide.runtime.events import CACHE_SIZE, EventAggregator

EVENT = RecordEvent(
    uid="u", namespace="team", name="train", reason="FilteringFailed", message="why"
)
NOW_S = 1_767_225_600.0


def test_first_occurrence_creates_an_event() -> None:
    write = EventAggregator("hami-scheduler").observe(replace(EVENT, is_warning=True), now_s=NOW_S)

    assert write is not None
    assert write.is_new
    assert write.kube_event.name.startswith("train.")
    assert (
        write.kube_event.first_timestamp
        == write.kube_event.last_timestamp
        == "2026-01-01T00:00:00Z"
    )
    assert (write.kube_event.count, write.kube_event.is_warning) == (1, True)
    assert write.kube_event.component == "hami-scheduler"


def test_repeats_within_a_minute_are_counted_and_sent_later() -> None:
    aggregator = EventAggregator("x")
    first = aggregator.observe(EVENT, now_s=NOW_S)
    repeats = [aggregator.observe(EVENT, now_s=NOW_S + delay_s) for delay_s in (1, 30, 59)]

    later = aggregator.observe(EVENT, now_s=NOW_S + 60)

    assert first is not None
    assert repeats == [None, None, None]
    assert later is not None
    assert not later.is_new
    assert later.kube_event.name == first.kube_event.name
    assert (later.kube_event.count, later.kube_event.last_timestamp) == (5, "2026-01-01T00:01:00Z")


def test_another_pod_reason_or_message_is_another_event() -> None:
    aggregator = EventAggregator("x")
    others = [replace(EVENT, uid="v"), replace(EVENT, reason="r"), replace(EVENT, message="m")]

    writes = [aggregator.observe(event, now_s=NOW_S) for event in (EVENT, *others)]

    assert all(write is not None and write.is_new for write in writes)
    assert len({write.kube_event.name for write in writes if write is not None}) == 4


def test_event_cache_is_bounded() -> None:
    aggregator = EventAggregator("x")
    aggregator.observe(EVENT, now_s=NOW_S)
    for index in range(CACHE_SIZE):
        aggregator.observe(replace(EVENT, uid=str(index)), now_s=NOW_S)

    again = aggregator.observe(EVENT, now_s=NOW_S)

    assert again is not None
    assert again.is_new
