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
    gateway: EtcdGateway, ranges: tuple[KeyRange, ...], revisions: tuple[int, ...]
) -> AsyncGenerator[WatchResponse]:
    """Yield watch responses after `revisions`; raise StoreFault when the watch ends."""
    async with gateway.stream(WATCH_PATH, watch_requests(ranges, revisions)) as chunks:
        async for line in split_lines(chunks):
            yield parse_watch_line(line, has_user=gateway.has_user)
    raise WatchClosedError("etcd closed the watch.")


async def split_lines(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Yield complete, non-empty lines."""
    buffer: list[bytes] = []
    size = 0
    async for chunk in chunks:
        *lines, rest = chunk.split(b"\n")
        for line in _complete_lines(buffer, lines):
            yield line
        if lines:
            buffer, size = [], 0
        buffer.append(rest)
        size += len(rest)
        if size > LINE_BYTES_MAX:
            raise StoreDataError(
                f"etcd sent a watch message of more than {LINE_BYTES_MAX >> 20} MiB."
            )


def _complete_lines(buffer: list[bytes], lines: list[bytes]) -> Iterator[bytes]:
    for number, line in enumerate(lines):
        full_line = b"".join((*buffer, line)) if number == 0 else line
        if full_line.strip():
            yield full_line


def parse_watch_line(line: bytes, *, has_user: bool) -> WatchResponse:
    """Decode a line, or raise the error that ended the watch."""
    event = decode_response(line, WatchLine, WATCH_PATH)
    if event.error is not None:
        raise errors.from_stream(event.error.error_message, has_user=has_user)
    if event.result is None:
        raise StoreDataError("A watch message has no result. Correct the endpoints.")
    if event.result.compact_revision:
        raise CompactedError(
            f"etcd compacted the revisions before {event.result.compact_revision}."
        )
    if event.result.canceled:
        reason = event.result.cancel_reason
        if errors.COMPACTED in reason:
            raise CompactedError(f"etcd compacted the start revision of the watch ({reason}).")
        raise (
            errors.from_stream(reason, has_user=has_user)
            if reason
            else StoreUnreachableError("The watch was cancelled.")
        )
    return event.result


class EtcdWatcher:
    def __init__(
        self,
        gateway: EtcdGateway,
        *,
        cache: EtcdWatchCache,
        notifier: EtcdNotifier,
        membership: EtcdMembership,
        timing: EtcdTiming,
        rng: Rng,
        watched: WatchedFolders,
        key_of: Callable[[ValueFolder], str],
    ) -> None:
        self._gateway = gateway
        self._watched = watched
        self._key_of = key_of
        self._cache = cache
        self._notifier = notifier
        self._membership = membership
        self._timing = timing
        self._rng = rng
        self._latest_header = ResponseHeader()
        self._read_revisions: dict[int, int] = {}
        self._watch_revisions: dict[int, int] = {}
        self._retries = 0

    async def run(self) -> Never:
        """Emit the current state and then changes, until cancelled."""
        while True:
            watched = self._watched.folders
            self._cache.set_folders({folder: self._key_of(folder) for folder in sorted(watched)})
            try:
                await self._catch_up()
            except StoreFault as error:
                self._notifier.on_unavailable(str(error))
            else:
                await self._timed_session(asyncio.get_running_loop().time(), watched)
            await self._back_off()

    async def _catch_up(self) -> None:
        """Read incrementally, and relist if a deletion was missed."""
        if not await self._read():
            self._cache.invalidate()
            await self._read()
        self._notifier.confirm()

    async def _timed_session(self, started_s: float, watched: frozenset[ValueFolder]) -> None:
        await self._session(watched)
        if asyncio.get_running_loop().time() - started_s > self._timing.again_s_max:
            # The session was stable, so reset the backoff.
            self._retries = 0

    async def _session(self, watched: frozenset[ValueFolder]) -> None:
        """Watch, resync and renew the membership until one fails or the folders change."""
        self._read_revisions, self._watch_revisions = {}, {}
        try:
            async with asyncio.TaskGroup() as group:
                for work in (
                    *(self._watch(position) for position in range(len(self._cache.ranges))),
                    self._confirm(),
                    self._membership.keep_alive(),
                    self._until_folders_change(watched),
                    self._until_failover(),
                ):
                    group.create_task(work)
        except* CompactedError:
            self._cache.invalidate()
        except* StoreFault:
            # The next read shows whether the store is unavailable.
            pass

    async def _until_folders_change(self, watched: frozenset[ValueFolder]) -> Never:
        await self._watched.wait_for_change(watched)
        raise WatchClosedError("The watched folders changed.")

    async def _until_failover(self) -> Never:
        await self._gateway.wait_for_failover()
        raise WatchClosedError("The endpoint of the watch failed.")

    async def _watch(self, position: int) -> Never:
        """Watch one span on its own stream.

        The gateway may discard the rest of a request once it starts to respond, which silently drops
        further watches on the same stream.
        """
        stream = watch_ranges(
            self._gateway, (self._cache.ranges[position],), (self._cache.revisions[position],)
        )
        async with aclosing(stream):
            async for event in stream:
                await self._on_event(event, position)
        raise AssertionError("a watch always ends with an error")

    async def _on_event(self, event: WatchResponse, position: int) -> None:
        changed = self._cache.apply_events(event.events)
        for last in event.events[-1:]:
            self._cache.advance(position, last.kv.mod_revision)
        self._watch_revisions[position] = max(
            self._watch_revisions.get(position, ABSENT), event.header.revision
        )
        self._update_header(event.header)
        self._membership.check_keys(self._cache)
        if CacheSection.RECORDS in changed and self._has_record_without_member():
            # The watch of members may lag: read both at one revision.
            if not await self._read():
                raise WatchClosedError("A watch missed a deletion.")
            changed = set(CacheSection)
        self._notifier.on_change(changed)

    def _has_record_without_member(self) -> bool:
        boots = {member.boot for member in self._cache.members.members}
        return any(record.boot not in boots for record in self._cache.records.records.values())

    async def _confirm(self) -> Never:
        while True:
            await asyncio.sleep(self._timing.confirm_s * (0.9 + self._jitter() / 10))
            if any(
                self._watch_revisions.get(position, ABSENT) < revision
                for position, revision in self._read_revisions.items()
            ):
                raise WatchClosedError("The watch is lagging behind reads.")
            if not await self._read():
                raise WatchClosedError("A watch missed a deletion.")
            self._notifier.confirm()

    async def _read(self) -> bool:
        """Apply an incremental read; return whether the cache is now complete."""
        since, previous = self._cache.revisions, self._latest_header
        response = await self._gateway.request(
            TXN, read_request(self._cache.ranges, since), TxnResponse
        )
        if _was_reset(previous, response.header):
            self._latest_header = ResponseHeader()
            self._cache.invalidate()
            self._notifier.on_data_loss()
            self._membership.on_data_loss()
            return False
        self._update_header(response.header)
        self._read_revisions |= {
            position: max(kv.mod_revision for kv in result.kvs)
            for position, result in enumerate(response.ranges)
            if result.kvs
        }
        revision = response.header.revision
        is_complete = self._cache.apply_read(
            RangeSnapshot(revision=revision, ranges=response.ranges, since=since)
        )
        self._membership.check_keys(self._cache)
        return is_complete

    def _update_header(self, header: ResponseHeader) -> None:
        if header.revision > self._latest_header.revision:
            self._latest_header = header

    async def _back_off(self) -> None:
        timing = self._timing
        delay_s = backoff_delay(
            self._retries, timing.again_s_min, timing.again_s_max, jitter=self._rng
        )
        self._retries += 1
        await asyncio.sleep(delay_s)

    def _jitter(self) -> float:
        return self._rng.choice_index(_JITTER_STEPS) / _JITTER_STEPS


def _was_reset(previous: ResponseHeader, current: ResponseHeader) -> bool:
    """Return whether the cluster ID changed or the revision went backwards."""
    is_new_cluster = bool(previous.cluster_id) and previous.cluster_id != current.cluster_id
    return is_new_cluster or current.revision < previous.revision
