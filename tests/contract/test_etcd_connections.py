"""The etcd store with broken and stalled connections, on a real server."""

import asyncio
from pathlib import Path

import msgspec
import pytest

from springtide.replicas.store import (
    ABSENT,
    Confirmed,
    MembersRead,
    RecordsRead,
    StatusRead,
    StatusWrite,
    StoreUnavailable,
)
from springtide.replicas.store.etcd import EtcdConfig
from springtide.replicas.store.etcd.api import delete, put, to_base64
from springtide.replicas.store.etcd.gateway import EtcdGateway
from springtide.replicas.store.etcd.key_ranges import KeyRange
from springtide.replicas.store.etcd.watcher import CompactedError, watch_ranges
from springtide.replicas.wire.members import write_record
from tests.support.fakes.tcp_proxy import ProxyMode, TcpProxy, tcp_proxy
from tests.support.harness.etcd import MISSING, Etcd, program, running_etcd
from tests.support.harness.etcd_backend import (
    KEYS,
    PACE,
    SERVICES,
    TIMEOUT_S,
    store_at,
    watching_store,
)
from tests.support.harness.stores import eventually, member, names, record, repeats, status

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(not program(), reason=MISSING)]

WATCH = b"/v3/watch"
WATCHES = 3


def test_an_endpoint_that_is_dead_is_passed_by(tmp_path: Path) -> None:
    async def scene() -> None:
        async with (
            running_etcd(tmp_path) as etcd,
            tcp_proxy(etcd.port) as first,
            tcp_proxy(etcd.port) as second,
        ):
            dead = "http://127.0.0.1:1"
            lines = [f"http://127.0.0.1:{each.port}" for each in (first, second)]
            store = store_at(dead, *lines)
            async with watching_store(store) as heard:
                await heard.hears(Confirmed)
                assert heard.all(StoreUnavailable) == []
                first.turn(ProxyMode.REFUSE)
                await store_written(etcd, 2)

                await heard.settles(StatusRead, lambda read: read.status == status(2))
                assert second.connected

    asyncio.run(scene())


async def store_written(etcd: Etcd, expect: int) -> None:
    async with store_at(etcd.url) as other:
        await other.put_status(StatusWrite(token=ABSENT, revision=ABSENT, status=status(expect)))


async def watching(
    way: TcpProxy, *, other_than: frozenset[asyncio.StreamWriter] = frozenset()
) -> frozenset[asyncio.StreamWriter]:
    """Return the connections of watches, as soon as all are open."""

    async def is_so() -> bool:
        return len(way.saying(WATCH) - other_than) >= WATCHES

    await eventually(is_so, patience_s=TIMEOUT_S)
    return way.saying(WATCH)


@pytest.mark.parametrize("is_frozen", [True, False])
def test_a_line_that_went_silent_is_found_out_and_given_up(
    tmp_path: Path,
    is_frozen: bool,  # noqa: FBT001
) -> None:
    async def scene() -> None:
        async with (
            running_etcd(tmp_path) as etcd,
            tcp_proxy(etcd.port) as way,
            watching_store(store_at(f"http://127.0.0.1:{way.port}")) as heard,
        ):
            await watching(way)
            if is_frozen:
                way.freeze()
            else:
                way.turn(ProxyMode.SWALLOW)
                await heard.hears(StoreUnavailable)
            await store_written(etcd, 2)
            if not is_frozen:
                way.turn(ProxyMode.PASS)

            await heard.settles(StatusRead, lambda read: read.status == status(2))

    asyncio.run(scene())


def test_a_watch_that_went_silent_alone_is_found_out_by_what_is_read(tmp_path: Path) -> None:
    async def scene() -> None:
        async with (
            running_etcd(tmp_path) as etcd,
            tcp_proxy(etcd.port) as way,
            watching_store(store_at(f"http://127.0.0.1:{way.port}")) as heard,
        ):
            watches = await watching(way)
            way.freeze(WATCH)
            await store_written(etcd, 2)
            await heard.settles(StatusRead, lambda read: read.status == status(2))

            await watching(way, other_than=watches)
            assert heard.all(StoreUnavailable) == []

    asyncio.run(scene())


def test_what_was_forgotten_before_it_was_watched_is_read_anew(tmp_path: Path) -> None:
    """Covers R-52. F-19."""
    pace = msgspec.structs.replace(PACE, confirm_s=60.0)

    async def scene() -> None:
        async with running_etcd(tmp_path) as etcd, tcp_proxy(etcd.port) as way:
            await etcd.do(put(KEYS.record(1), write_record(record("chat-1"))))
            way.hold(WATCH)
            store = store_at(f"http://127.0.0.1:{way.port}", pace=pace, timeout_s=20.0)
            async with watching_store(store) as heard:
                await watching(way)
                await store_written(etcd, 2)
                await etcd.do(delete(KEYS.record(1)))
                await etcd.compact()
                assert heard.all(StatusRead) == [StatusRead(status=None)]
                way.let()
                await heard.settles(StatusRead, lambda read: read.status == status(2))
                await heard.settles(RecordsRead, lambda read: not read.records)

                assert heard.all(StoreUnavailable) == []
                assert repeats(heard) == []

    asyncio.run(scene())


def test_a_watch_of_what_was_forgotten_says_so(tmp_path: Path) -> None:
    async def scene() -> None:
        async with running_etcd(tmp_path) as etcd:
            for each in range(3):
                await etcd.do(put("/a", str(each)))
            await etcd.compact()
            gateway = EtcdGateway(EtcdConfig(endpoints=(etcd.url,)))
            with pytest.raises(CompactedError):
                async for _ in watch_ranges(gateway, (KeyRange("/a"),), (1,)):
                    pass
            await gateway.close()

    asyncio.run(scene())


def test_every_follower_watches_members_without_waiting_for_a_read(tmp_path):
    pace = msgspec.structs.replace(PACE, confirm_s=600.0)

    async def scene():
        async with running_etcd(tmp_path) as etcd:
            for ordinal in range(20):
                store, name = store_at(etcd.url, pace=pace, timeout_s=10), f"chat-{ordinal}"
                async with watching_store(store) as heard:
                    await heard.hears(Confirmed)
                    await store.join(member(name))
                    await heard.hears(MembersRead, lambda read, name=name: name in names(read))

    asyncio.run(scene())


def test_a_record_does_not_overtake_its_member_when_that_watch_lags(tmp_path):
    pace = msgspec.structs.replace(PACE, confirm_s=600.0, member_ttl_s=60)

    async def scene():
        async with (
            running_etcd(tmp_path) as etcd,
            tcp_proxy(etcd.port) as way,
            store_at(etcd.url, pace=pace) as other,
            watching_store(store_at(f"http://127.0.0.1:{way.port}", pace=pace)) as heard,
        ):
            await watching(way)
            way.freeze(b'"create_request":{"key":"' + to_base64(f"{SERVICES}by_name/").encode())
            await other.join(member("chat-1"))
            await other.put_record(2, record("chat-1"))
            await heard.hears(RecordsRead, lambda read: 2 in read.records)

            assert names(heard.all(MembersRead)[-1]) == ["chat-1"]

    asyncio.run(scene())
