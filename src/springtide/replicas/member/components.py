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
from springtide.replicas.member.metric_poller import MetricPoller, Metrics
from springtide.replicas.member.snapshot_builder import SnapshotBuilder
from springtide.replicas.member.store_watcher import StoreWatcher
from springtide.replicas.model.behavior import ElectionMode

RESTART_S_MIN: Final = 1.0
RESTART_S_MAX: Final = 30.0


class ControllerComponents:
    def __init__(
        self, context: MemberContext, metrics: Metrics, *, drawn_permille: Callable[[], int]
    ) -> None:
        self._context = context
        is_ordered = context.settings.knobs.election is ElectionMode.DETERMINISTIC
        order = DeterministicLock(is_in_use=is_ordered)
        self.pulls = MetricPoller(context, metrics, drawn=drawn_permille)
        self.labelling = LabelPublisher(context)
        self.performing = DecisionRunner(context)
        self.evaluating = EvaluationInputs(
            context, pulls=self.pulls, labelling=self.labelling, performing=self.performing
        )
        self.leading = LeaderLoop(
            context, self.pulls, performing=self.performing, evaluating=self.evaluating
        )
        self.electing = MemberElector(context, order if is_ordered else context.store, self.leading)
        self.leading.electing = self.electing
        self.numbering = IndexAllocator(context, self.labelling)
        self.discoveries = DiscoveryRegistry(context, metrics, drawn=drawn_permille)
        self.following = StoreWatcher(
            context,
            labelling=self.labelling,
            leading=self.leading,
            electing=self.electing,
            pulls=self.pulls,
            order=order,
            recovering=self.evaluating.recovering,
            numbering=self.numbering,
            discoveries=self.discoveries,
        )
        self.showing = SnapshotBuilder(
            context,
            labelling=self.labelling,
            leading=self.leading,
            following=self.following,
            pulls=self.pulls,
            performing=self.performing,
            coordinating=self.evaluating.coordinating,
        )

    async def run(self) -> None:
        works = {
            "store": self.following.follow,
            "following": self.following.run,
            "labels": self.labelling.run,
            "election": self.electing.run,
            "leading": self.leading.run,
            "numbering": self.numbering.run,
            "discoveries": self.discoveries.run,
        }
        async with asyncio.TaskGroup() as group:
            for name, work in works.items():
                group.create_task(self._supervise(name, work))

    async def _supervise(self, name: str, work: Callable[[], Awaitable[Never]]) -> Never:
        """Run a component; after an exception, log it and restart with the state intact."""
        delays_s = backoff_delays(RESTART_S_MIN, RESTART_S_MAX)
        while True:
            try:
                await work()
            except Exception as error:  # noqa: BLE001 - the other parts still protect what is held
                log_exception(self._context.log, name, error)
            await asyncio.sleep(next(delays_s))
