"""Converts the gang scheduler's records of workloads to their stored form, and back."""

from collections.abc import Iterable, Iterator, Mapping

from msgspec.structs import replace

from springtide.engine.gang_scheduler.history import History
from springtide.model.workload_record import Preemption, Wanted
from springtide.wire.gang_records import CacheEntry, StoredEviction, rounded


def stored_entries(history: History, waits: Mapping[str, str]) -> Iterator[CacheEntry]:
    """Yield all records in their stored form. `waits` has the messages of jobs that await nodes."""
    for owner, record in history.cache.records.items():
        entry = CacheEntry(
            owner,
            rounded(record.seen_s),
            record.home,
            record.name or "",
            streak=record.streak,
            kept=record.kept_until_s,
        )
        if preemption := record.preemption:
            entry = replace(entry, evicted=preemption.at_s, preemptor=preemption.preemptor)
        if preemption and (home := history.evicted.home_of(record)):
            wanted = record.wanted
            eviction = StoredEviction(
                workload=wanted.workload,
                evicted_for=preemption.cause,
                job=wanted.job,
                queue=wanted.queue,
                priority=wanted.priority,
                minimum=wanted.minimum,
                ranks=wanted.ranks,
                is_stopped=preemption.is_stopped,
                active=rounded(record.active_s),
                created=record.created,
                held=tuple(sorted(set(home.nodes.values()))) if home.is_held else (),
                wait=waits.get(wanted.job, ""),
                is_released=preemption.is_released,
                places=preemption.places,
            )
            entry = replace(entry, eviction=eviction)
        yield entry


def restore_entries(history: History, entries: Iterable[CacheEntry]) -> None:
    """Load another process's records. If an entry lacks `eviction`, the pods tell the rest."""
    for entry in entries:
        history.cache.restore(entry.owner, entry.nodes, last_seen_s=entry.seen, name=entry.name)
        record = history.cache.records[entry.owner]
        record.streak, record.kept_until_s = entry.streak, entry.kept
        if not entry.preemptor:
            continue
        record.preemption = Preemption(entry.evicted, entry.preemptor, is_inherited=True)
        if stored := entry.eviction:
            record.preemption.workload = stored.evicted_for
            record.preemption.is_stopped = stored.is_stopped
            record.preemption.is_released = stored.is_released
            record.preemption.places = stored.places
            record.active_s, record.created = stored.active, stored.created
            record.wanted = Wanted(
                job=stored.job,
                workload=stored.workload,
                queue=stored.queue,
                priority=stored.priority,
                minimum=stored.minimum,
                ranks=stored.ranks,
            )
