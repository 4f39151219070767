"""Publishes the scheduler's status, and stores the workloads' previous nodes across restarts."""

import asyncio
import math
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.eviction_log import EvictionLog
from springtide.apps.gang_scheduler.planner import Decisions
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import CONFIG_MAP, CONFIG_MAPS, ClusterError, NotFoundError, ObjectRef
from springtide.engine.gang_scheduler.history import History
from springtide.model.config_map import ConfigMap
from springtide.model.gang_job import Job, WaitReason, split_eviction
from springtide.model.move import Move
from springtide.state.gang_policies.stored_records import restore_entries, stored_entries
from springtide.wire.gang_evictions import RECENT_KEY
from springtide.wire.gang_records import EVICTED_KEY, CacheEntry, encode_cache, encode_published
from springtide.wire.gang_state import (
    CACHE_KEY,
    STATUS_KEY,
    WAITING_JOBS_MAX,
    GangStatus,
    MoveStatus,
    QueueStatus,
    WaitingJob,
    config_map_name,
)

INTERVAL_S: Final = 2.0
_REFRESH_S: Final = 15.0
"""Without a cycle, the ages in the metrics and the watches' problems are renewed this often."""
HEARTBEAT_S: Final = 60.0
MESSAGE_CHARS_MAX: Final = 1000
_PROBLEMS_MAX: Final = 50


class StateStore:
    """Writes both ConfigMaps if they have changed: every `INTERVAL_S`, or for an eviction."""

    def __init__(self, context: GangContext, history: History, log: EvictionLog) -> None:
        self._context = context
        self._history = history
        self._log = log
        self._victims: set[str] = set()
        self._locks = {STATUS_KEY: asyncio.Lock(), CACHE_KEY: asyncio.Lock()}
        self._desired: dict[str, dict[str, str]] = {}
        self._written: dict[str, dict[str, str]] = {}
        self._status = GangStatus()
        self._is_current = False
        self._built_s = self._stamped_s = -math.inf

    async def restore_cache(self) -> None:
        """Load the previous leader's records. After a failure, pods only miss their old nodes."""
        context = self._context
        if not context.config.persists_cache:
            return
        name = config_map_name(context.scheduler_name, CACHE_KEY)
        try:
            config_map = await context.cluster.read(CONFIG_MAP, name, namespace=context.namespace)
            text = config_map.data.get(CACHE_KEY, "")
            restore_entries(self._history, msgspec.json.decode(text, type=list[CacheEntry]))
        except NotFoundError:
            pass
        except (ClusterError, msgspec.DecodeError, RecursionError) as error:
            context.report_error("restore_cache", error)

    def invalidate(self) -> None:
        """Note that a cycle has run."""
        self._is_current = False

    def changes(self, decisions: Decisions, problems: Iterable[str]) -> list[str]:
        """Return the keys of the ConfigMaps to write. Must not be called during a cycle."""
        context, now_s = self._context, self._context.clock.monotonic_s()
        if now_s >= self._built_s + (_REFRESH_S if self._is_current else INTERVAL_S):
            self._is_current, self._built_s = True, now_s
            status = self._build_status(
                replace(decisions, problems=(*problems, *decisions.problems))
            )
            self._export(status, decisions)
            if status != self._status or now_s >= self._stamped_s + HEARTBEAT_S:
                self._status, self._stamped_s = status, now_s
                stamped = replace(status, time=format_timestamp(context.wall_clock.unix_s()))
                self._set_status(STATUS_KEY, msgspec.json.encode(stamped).decode())
            self._encode_records(decisions)
            self._encode_log()
        elif not self._victims >= _victims(decisions):
            self._encode_records(decisions)
        if self._log.is_changed:
            self._encode_log()
        return [key for key, text in self._desired.items() if text != self._written.get(key)]

    async def save_preemptions(self) -> None:
        """Try to store the records, so that a new leader finishes evictions and `return-hold`."""
        await self._save(CACHE_KEY)

    async def save_log(self) -> None:
        """Store the latest evictions before a shutdown."""
        if STATUS_KEY in self._desired:
            self._encode_log()
            await self._save(STATUS_KEY)

    async def write(self, key: str) -> None:
        async with self._locks[key]:
            if self._desired.get(key) != self._written.get(key):
                await self._write(key, self._desired[key])

    async def _save(self, key: str) -> None:
        # The regular write reports the error.
        with suppress(TimeoutError, ClusterError):
            async with asyncio.timeout(INTERVAL_S):
                await self.write(key)

    def _set_status(self, key: str, text: str) -> None:
        self._desired[STATUS_KEY] = self._desired.get(STATUS_KEY, {}) | {key: text}

    def _encode_log(self) -> None:
        text = self._log.encode()
        # Until the stored list is read, a write would replace it.
        if self._log.is_restored:
            self._set_status(RECENT_KEY, text)

    def _encode_records(self, decisions: Decisions) -> None:
        context, self._victims = self._context, _victims(decisions)
        waits = {
            key: split_eviction(waiting.message)[1]
            for key, waiting in (*decisions.result.waiting.items(), *decisions.absent.items())
            if waiting.reason is WaitReason.RETURN_WAIT
        }
        entries = list(stored_entries(self._history, waits))
        name, now_s = context.scheduler_name, context.wall_clock.unix_s()
        is_behind_volcano = not context.informers.gang_scheduler
        published = encode_published(entries, name, now_s, is_behind_volcano=is_behind_volcano)
        self._set_status(EVICTED_KEY, published)
        if context.config.persists_cache:
            self._desired[CACHE_KEY] = {CACHE_KEY: encode_cache(entries)}

    async def _write(self, key: str, data: dict[str, str]) -> None:
        cluster, namespace = self._context.cluster, self._context.namespace
        name = config_map_name(self._context.scheduler_name, key)
        target = ObjectRef(resource=CONFIG_MAPS, namespace=namespace, name=name)
        try:
            await cluster.patch_data(target, data)
        except NotFoundError:
            await cluster.create_config_map(ConfigMap(namespace=namespace, name=name, data=data))
        self._written[key] = data

    def _build_status(self, decisions: Decisions) -> GangStatus:
        metrics, waiting = self._context.metrics, decisions.result.waiting
        unreadable = (
            f"{key}: {reason}" for key, reason in self._context.informers.unreadable.items()
        )
        problems = (*decisions.problems, *unreadable)[:_PROBLEMS_MAX]
        return GangStatus(
            queues=tuple(
                QueueStatus(
                    name=account.queue.name,
                    resource=resource,
                    used=account.used[resource],
                    demand=demand,
                    fair_share=round(account.fair_share[resource], 2),
                    limit=account.limit.get(resource),
                )
                for account in decisions.result.accounts
                for resource, demand in sorted(account.demand.items())
                if demand
            ),
            waiting=tuple(islice(self._waiting_jobs(decisions), WAITING_JOBS_MAX)),
            waiting_count=len(waiting.keys() | decisions.absent.keys()),
            returned=metrics.returned,
            misses=dict(metrics.misses),
            hit_rate=metrics.hit_rate,
            evictions=dict(metrics.evictions),
            moves=tuple(map(_move_status, decisions.result.moves[:_PROBLEMS_MAX])),
            problems=tuple(problem[:MESSAGE_CHARS_MAX] for problem in problems),
        )

    def _waiting_jobs(self, decisions: Decisions) -> Iterator[WaitingJob]:
        reasons = {**decisions.absent, **decisions.result.waiting}
        homes = self._history.evicted.homes
        absent = {key: Job(key=key, queue=homes[key].wanted.queue) for key in decisions.absent}
        for key, job in {**absent, **decisions.jobs}.items():
            if waiting := reasons.get(key):
                yield WaitingJob(
                    name=key,
                    queue=job.queue[:MESSAGE_CHARS_MAX],
                    running=len(job.running),
                    pending=len(job.pending),
                    reason=waiting.reason,
                    message=waiting.message[:MESSAGE_CHARS_MAX],
                )

    def _export(self, status: GangStatus, decisions: Decisions) -> None:
        metrics = self._context.metrics
        metrics.clear_gauges()
        metrics.namespaces.observe(decisions.jobs.values(), self._context.wall_clock.unix_s())
        reasons = Counter(waiting.reason for waiting in decisions.result.waiting.values())
        for reason in WaitReason:
            metrics.waiting.labels(reason).set(reasons[reason])
        for queue in status.queues:
            metrics.used.labels(queue.name, queue.resource).set(queue.used)
            metrics.fair_share.labels(queue.name, queue.resource).set(queue.fair_share)
        for problem in set(status.problems).difference(self._status.problems):
            self._context.log("invalid_input", level="warning", message=problem)


def _move_status(move: Move) -> MoveStatus:
    return MoveStatus(
        replica=f"{move.successor.namespace}/{move.mark.replica}",
        successor=move.successor.name,
        node=move.mark.node,
        gang=move.mark.gang,
        step=move.step,
    )


def _victims(decisions: Decisions) -> set[str]:
    return {eviction.job for eviction in decisions.result.evictions if eviction.preemptor}
