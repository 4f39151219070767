"""Wires together and supervises the components of a controller."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, Never

from springtide.base.backoff import backoff_delays
from springtide.edge.json_log import log_exception
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import DecisionRunner
from springtide.replicas.member.discoveries import DiscoveryRegistry
from springtide.replicas.member.election import DeterministicLock, MemberElector
from springtide.replicas.member.evaluation_inputs import EvaluationInputs
from springtide.replicas.member.index_allocator import IndexAllocator
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.member.leader import LeaderLoop
from springtide.replicas.member.metric_poller import MetricPoller
from springtide.replicas.member.peer_loads import PeerLoads, ReadPeer
from springtide.replicas.member.prometheus_loads import Metrics, PrometheusLoads
from springtide.replicas.member.scaled_workload import ScaledWorkload
from springtide.replicas.member.snapshot_builder import SnapshotBuilder
from springtide.replicas.member.store_watcher import StoreWatcher
from springtide.replicas.model.behavior import ElectionMode

RESTART_S_MIN: Final = 1.0
RESTART_S_MAX: Final = 30.0


class ControllerComponents:
    def __init__(
        self, context: MemberContext, metrics: Metrics, *, random_permille: Callable[[], int]
    ) -> None:
        self._context = context
        is_deterministic = context.settings.knobs.election is ElectionMode.DETERMINISTIC
        lock = DeterministicLock(is_in_use=is_deterministic)
        self.labels = LabelPublisher(context)
        self.peers = PeerLoads(context, self.labels)
        prometheus = PrometheusLoads(context, metrics)
        source = self.peers if context.settings.leader_scales else prometheus
        self.poller = MetricPoller(context, source, random_permille=random_permille)
        self.runner = DecisionRunner(context)
        self.inputs = EvaluationInputs(
            context, poller=self.poller, labels=self.labels, runner=self.runner
        )
        self.leader = LeaderLoop(context, self.poller, runner=self.runner, inputs=self.inputs)
        self.elector = MemberElector(
            context, lock if is_deterministic else context.store, self.leader
        )
        self.leader.elector = self.elector
        self.allocator = IndexAllocator(context, self.labels)
        self.discoveries = DiscoveryRegistry(context, prometheus, random_permille=random_permille)
        self.watcher = StoreWatcher(
            context,
            labels=self.labels,
            leader=self.leader,
            elector=self.elector,
            poller=self.poller,
            lock=lock,
            inputs=self.inputs,
            allocator=self.allocator,
            discoveries=self.discoveries,
        )
        self.snapshots = SnapshotBuilder(
            context,
            labels=self.labels,
            leader=self.leader,
            watcher=self.watcher,
            poller=self.poller,
            runner=self.runner,
            coordinator=self.inputs.coordinator,
        )

    def connect_scaler(self, workload: ScaledWorkload, read_peer: ReadPeer) -> None:
        """Give a member with `scaler: leader` its ways to the workload and to its peers."""
        # Imported late: it loads the Kubernetes client, which members on etcd do not need.
        from springtide.replicas.member.scaler import LeaderScaler  # noqa: PLC0415

        self.peers.read_peer = read_peer
        self.leader.scaler = LeaderScaler(
            self._context, workload, self.peers, self.snapshots.snapshot
        )

    async def run(self) -> None:
        loops = {
            "store": self.watcher.watch,
            "following": self.watcher.run,
            "labels": self.labels.run,
            "election": self.elector.run,
            "leading": self.leader.run,
            "numbering": self.allocator.run,
            "discoveries": self.discoveries.run,
        }
        if self.leader.scaler is not None:
            loops["events"] = self.leader.scaler.reporter.run
        async with asyncio.TaskGroup() as group:
            for name, run in loops.items():
                group.create_task(self._supervise(name, run))

    async def _supervise(self, name: str, run: Callable[[], Awaitable[Never]]) -> Never:
        """Run a component; after an exception, log it and restart with the state intact."""
        delays_s = backoff_delays(RESTART_S_MIN, RESTART_S_MAX)
        while True:
            try:
                await run()
            except Exception as error:  # noqa: BLE001 - the other components still protect the state
                log_exception(self._context.log, name, error)
            await asyncio.sleep(next(delays_s))
