"""List-and-watch loop for a workload's keys, with periodic resync.

A broken watch resumes after the last known revision, so no event is lost or repeated. A read whose
revision has gone backwards shows that etcd lost its data.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator
from contextlib import aclosing
from typing import Final, Never

from springtide.base.backoff import backoff_delay
from springtide.base.clock import Rng
from springtide.replicas.model.values import ValueFolder
from springtide.replicas.store.errors import StoreDataError, StoreFault, StoreUnreachableError
from springtide.replicas.store.etcd import errors
from springtide.replicas.store.etcd.api import (
    ResponseHeader,
    TxnResponse,
    WatchLine,
    WatchResponse,
    decode_response,
)
from springtide.replicas.store.etcd.config import EtcdTiming
from springtide.replicas.store.etcd.gateway import EtcdGateway
from springtide.replicas.store.etcd.key_ranges import KeyRange, read_request, watch_requests
from springtide.replicas.store.etcd.membership import EtcdMembership
from springtide.replicas.store.etcd.notifier import EtcdNotifier
from springtide.replicas.store.etcd.watch_cache import CacheSection, EtcdWatchCache, RangeSnapshot
from springtide.replicas.store.events import ABSENT
from springtide.replicas.store.watched_folders import WatchedFolders

LINE_BYTES_MAX: Final = 64 << 20
WATCH_PATH: Final = "/v3/watch"

TXN: Final = "/v3/kv/txn"
_JITTER_STEPS: Final = 1000


class CompactedError(StoreFault):
    """The start revision was compacted; a full relist is required."""


class WatchClosedError(StoreFault):
    """The watch ended and can be resumed without loss."""


async def watch_ranges(
    gateway: EtcdGateway, looked_at: tuple[KeyRange, ...], seen: tuple[int, ...]
) -> AsyncGenerator[WatchResponse]:
    """Yield watch responses after the revisions `seen`; raise StoreFault when it ends."""
    async with gateway.stream(WATCH_PATH, watch_requests(looked_at, seen)) as parts:
        async for line in split_lines(parts):
            yield parse_watch_line(line, has_user=gateway.has_user)
    raise WatchClosedError("etcd closed the watch.")


async def split_lines(parts: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Yield complete, non-empty lines."""
    kept: list[bytes] = []
    size = 0
    async for part in parts:
        *ended, rest = part.split(b"\n")
        for line in _complete_lines(kept, ended):
            yield line
        if ended:
            kept, size = [], 0
        kept.append(rest)
        size += len(rest)
        if size > LINE_BYTES_MAX:
            raise StoreDataError(
                f"etcd sent a watch message of more than {LINE_BYTES_MAX >> 20} MiB."
            )


def _complete_lines(kept: list[bytes], ended: list[bytes]) -> Iterator[bytes]:
    for number, line in enumerate(ended):
        whole = b"".join((*kept, line)) if number == 0 else line
        if whole.strip():
            yield whole


def parse_watch_line(line: bytes, *, has_user: bool) -> WatchResponse:
    """Decode a line, or raise the error that ended the watch."""
    event = decode_response(line, WatchLine, WATCH_PATH)
    if event.error is not None:
        raise errors.from_stream(event.error.words, has_user=has_user)
    if event.result is None:
        raise StoreDataError("A watch message has no result. Correct the endpoints.")
    if event.result.compact_revision:
        raise CompactedError(
            f"etcd compacted the revisions before {event.result.compact_revision}."
        )
    if event.result.canceled:
        why = event.result.cancel_reason
        if errors.COMPACTED in why:
            raise CompactedError(f"etcd compacted the start revision of the watch ({why}).")
        raise (
            errors.from_stream(why, has_user=has_user)
            if why
            else StoreUnreachableError("The watch was cancelled.")
        )
    return event.result


class EtcdWatcher:
    def __init__(
        self,
        gateway: EtcdGateway,
        *,
        mirror: EtcdWatchCache,
        teller: EtcdNotifier,
        membership: EtcdMembership,
        pace: EtcdTiming,
        rng: Rng,
        looking: WatchedFolders,
        key_of: Callable[[ValueFolder], str],
    ) -> None:
        self._gateway = gateway
        self._watched = looking
        self._key_of = key_of
        self._cache = mirror
        self._notifier = teller
        self._membership = membership
        self._timing = pace
        self._rng = rng
        self._known = ResponseHeader()
        self._owed: dict[int, int] = {}
        self._watched_to: dict[int, int] = {}
        self._tries = 0

    async def run(self) -> Never:
        """Emit the current state and then changes, until cancelled."""
        while True:
            watched = self._watched.folders
            self._cache.look_at({each: self._key_of(each) for each in sorted(watched)})
            try:
                await self._catch_up()
            except StoreFault as error:
                self._notifier.away(str(error))
            else:
                await self._session_from(asyncio.get_running_loop().time(), watched)
            await self._wait()

    async def _catch_up(self) -> None:
        """Read incrementally, and relist if a deletion was missed."""
        if not await self._read():
            self._cache.forget()
            await self._read()
        self._notifier.confirmed()

    async def _session_from(self, started_s: float, watched: frozenset[ValueFolder]) -> None:
        await self._session(watched)
        if asyncio.get_running_loop().time() - started_s > self._timing.again_s_max:
            # The session was stable, so reset the backoff.
            self._tries = 0

    async def _session(self, watched: frozenset[ValueFolder]) -> None:
        """Watch, resync and renew the membership until one fails or the folders change."""
        self._owed, self._watched_to = {}, {}
        try:
            async with asyncio.TaskGroup() as group:
                for work in (
                    *(self._watch(span) for span in range(len(self._cache.spans))),
                    self._confirm(),
                    self._membership.keep(),
                    self._until_other(watched),
                    self._until_failover(),
                ):
                    group.create_task(work)
        except* CompactedError:
            self._cache.forget()
        except* StoreFault:
            # The next read shows whether the store is unavailable.
            pass

    async def _until_other(self, watched: frozenset[ValueFolder]) -> Never:
        await self._watched.until_other(watched)
        raise WatchClosedError("The watched folders changed.")

    async def _until_failover(self) -> Never:
        await self._gateway.wait_for_failover()
        raise WatchClosedError("The endpoint of the watch failed.")

    async def _watch(self, span: int) -> Never:
        """Watch one span on its own stream.

        The gateway may discard the rest of a request once it starts to respond, which silently drops
        further watches on the same stream.
        """
        stream = watch_ranges(self._gateway, (self._cache.spans[span],), (self._cache.seen[span],))
        async with aclosing(stream):
            async for event in stream:
                await self._see(event, span)
        raise AssertionError("a watch always ends with an error")

    async def _see(self, event: WatchResponse, span: int) -> None:
        changed = self._cache.see(event.events)
        for each in event.events[-1:]:
            self._cache.reach(span, each.kv.mod_revision)
        self._watched_to[span] = max(self._watched_to.get(span, ABSENT), event.header.revision)
        self._know(event.header)
        self._membership.seen(self._cache)
        if CacheSection.RECORDS in changed and self._has_record_without_member():
            # The watch of members may lag: read both at one revision.
            if not await self._read():
                raise WatchClosedError("A watch missed a deletion.")
            changed = set(CacheSection)
        self._notifier.changed(changed)

    def _has_record_without_member(self) -> bool:
        boots = {each.boot for each in self._cache.members.members}
        return any(each.boot not in boots for each in self._cache.records.records.values())

    async def _confirm(self) -> Never:
        while True:
            await asyncio.sleep(self._timing.confirm_s * (0.9 + self._jitter() / 10))
            if any(self._watched_to.get(span, ABSENT) < owed for span, owed in self._owed.items()):
                raise WatchClosedError("The watch is lagging behind reads.")
            if not await self._read():
                raise WatchClosedError("A watch missed a deletion.")
            self._notifier.confirmed()

    async def _read(self) -> bool:
        """Apply an incremental read; return whether the cache is now complete."""
        since, known = self._cache.seen, self._known
        response = await self._gateway.ask(TXN, read_request(self._cache.spans, since), TxnResponse)
        if _was_reset(known, response.header):
            self._known = ResponseHeader()
            self._cache.forget()
            self._notifier.lost()
            self._membership.lost()
            return False
        self._know(response.header)
        self._owed |= {
            span: max(kv.mod_revision for kv in found.kvs)
            for span, found in enumerate(response.found)
            if found.kvs
        }
        revision = response.header.revision
        is_complete = self._cache.take(
            RangeSnapshot(revision=revision, found=response.found, since=since)
        )
        self._membership.seen(self._cache)
        return is_complete

    def _know(self, header: ResponseHeader) -> None:
        if header.revision > self._known.revision:
            self._known = header

    async def _wait(self) -> None:
        pace = self._timing
        delay_s = backoff_delay(self._tries, pace.again_s_min, pace.again_s_max, jitter=self._rng)
        self._tries += 1
        await asyncio.sleep(delay_s)

    def _jitter(self) -> float:
        return self._rng.choice_index(_JITTER_STEPS) / _JITTER_STEPS


def _was_reset(known: ResponseHeader, now: ResponseHeader) -> bool:
    """Return whether the cluster ID changed or the revision went backwards."""
    is_other = bool(known.cluster_id) and known.cluster_id != now.cluster_id
    return is_other or now.revision < known.revision
