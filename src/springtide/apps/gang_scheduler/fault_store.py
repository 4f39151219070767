"""Publishes the jobs' remaining retries for MindCluster's operator, and restores them from there.

The operator fails a job as soon as a pod fails, unless the job's entry has a retry left. Other
schedulers may write to the same ConfigMap, so an entry is removed only with its PodGroup.
"""

import math
from contextlib import suppress
from typing import Final

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.planner import Decisions
from springtide.edge.cluster import CONFIG_MAP, CONFIG_MAPS, ClusterError, NotFoundError, ObjectRef
from springtide.engine.gang_scheduler.faults import remaining_retries
from springtide.engine.gang_scheduler.history import History
from springtide.model.config_map import ConfigMap
from springtide.model.gang_job import FaultMode
from springtide.wire.ascend import fault_report
from springtide.wire.ascend.fault_report import NAME, NAMESPACE, NODES_KEY, RETRIES_KEY, RetryEntry

CHECK_S: Final = 60.0
"""How often unchanged entries are compared with the ConfigMap."""


class FaultStore:
    """Keeps that ConfigMap up to date. It writes nothing until a job has retries."""

    def __init__(self, context: GangContext, history: History) -> None:
        self._context = context
        self._history = history
        self._is_restored = False
        self._desired: tuple[dict[str, RetryEntry], str] = {}, ""
        self._written = self._desired
        self._checked_s = -math.inf

    @property
    def is_outdated(self) -> bool:
        is_due = self._context.clock.monotonic_s() >= self._checked_s + CHECK_S
        return self._desired != self._written or (is_due and bool(self._desired[0]))

    async def restore(self) -> None:
        """Load the counts of the previous leader. `write` reports a failure, if it matters."""
        with suppress(ClusterError):
            await self._read()

    def update(self, decisions: Decisions) -> None:
        """Compute the entries from a cycle's decisions. Must not be called during a cycle."""
        entries = {
            job.group.key: RetryEntry(job.group.owner.uid, remaining_retries(self._history, job))
            for job in decisions.jobs.values()
            if job.recovery.retries and job.recovery.mode is not FaultMode.OFF
            if job.group and job.group.owner
        }
        nodes = fault_report.encode_fault_nodes(decisions.npu_nodes.values()) if entries else ""
        self._desired = entries, nodes

    async def write(self) -> None:
        """Merge the entries into the ConfigMap."""
        context, is_restored = self._context, self._is_restored
        current = await self._read()
        if not is_restored:
            self._desired = self._written  # The next cycle derives them from the stored counts.
            return
        entries, nodes = desired = self._desired
        groups = {group.key for group in context.informers.cache.objects.pod_groups}
        stored = fault_report.decode_retries(current.data.get(RETRIES_KEY, ""))
        entries = {key: entry for key, entry in stored.items() if key in groups} | entries
        data = {RETRIES_KEY: fault_report.encode_retries(entries), NODES_KEY: nodes}
        if not current.version:
            await context.cluster.create_config_map(
                ConfigMap(namespace=NAMESPACE, name=NAME, data=data)
            )
        elif not data.items() <= current.data.items():
            target = ObjectRef(
                resource=CONFIG_MAPS, namespace=NAMESPACE, name=NAME, version=current.version
            )
            await context.cluster.patch_data(target, data)
        self._written, self._checked_s = desired, context.clock.monotonic_s()

    async def _read(self) -> ConfigMap:
        try:
            current = await self._context.cluster.read(CONFIG_MAP, NAME, namespace=NAMESPACE)
        except NotFoundError:
            current = ConfigMap(namespace=NAMESPACE, name=NAME)
        if not self._is_restored:
            stored = fault_report.decode_retries(current.data.get(RETRIES_KEY, ""))
            self._history.stored_retries = {
                (key, entry.owner): entry.remaining for key, entry in stored.items()
            }
            self._is_restored = True
        return current
