"""The API writes that move replicas. Each can be repeated, and a new leader can go on after any."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec

from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.planner import Decisions
from springtide.apps.gang_scheduler.pre_pulls import JobRecorder
from springtide.edge.cluster import (
    REPLICA_SETS,
    ClusterError,
    EvictionBlockedError,
    MetadataPatch,
    NotFoundError,
    TypedResource,
)
from springtide.model.gang_job import Job
from springtide.model.move import MOVE_ANNOTATION, Move, MoveStep, NewMove
from springtide.model.workload import HASH_LABEL
from springtide.wire.k8s.successors import FIRST_TO_GO, successor_pod

_REPLICA_SET: Final = TypedResource(REPLICA_SETS, msgspec.json.Decoder(dict[str, Any]).decode)
_WAITS: Final = {MoveStep.PLACE, MoveStep.LOAD, MoveStep.SHRINK}


class MoveWriter:
    def __init__(self, context: GangContext, record: JobRecorder) -> None:
        self._context = context
        self._record = record

    def writes(self, decisions: Decisions) -> Iterator[tuple[str, Callable[[], Awaitable[None]]]]:
        """Yield the writes that are due, each with the uid of its pod."""
        for new in decisions.result.new_moves:
            yield new.replica.uid, partial(self._create, decisions.jobs[new.gang_key], new)
        for move in decisions.result.moves:
            if move.step not in _WAITS:
                yield move.successor.uid, partial(self._advance, move)

    async def _create(self, gang: Job, move: NewMove) -> None:
        cluster, pod = self._context.cluster, move.replica
        assert pod.owner is not None
        text = f"{pod.key} from {pod.node_name} to {move.mark.node}"
        try:
            owner = await cluster.read(_REPLICA_SET, pod.owner.name, namespace=pod.namespace)
            if owner["metadata"]["uid"] == pod.owner.uid and self._context.is_leader():
                await cluster.create_pod(pod.namespace, successor_pod(owner, pod, move.mark))
                self._record(gang, "MovingReplica", f"Moving {text}", is_warning=False)
        except ClusterError as error:
            self._record(gang, "FailedMove", f"Cannot move {text}: {error}")
            raise

    async def _advance(self, move: Move) -> None:
        cluster, successor = self._context.cluster, ref_of(move.successor)
        label = {HASH_LABEL: move.mark.revision}
        if not self._context.is_leader():
            return
        with suppress(NotFoundError, EvictionBlockedError):
            if move.step is MoveStep.JOIN:
                assert move.replica is not None
                # A ReplicaSet asks no budget and no webhook before it deletes a pod, so ask them.
                await cluster.evict(ref_of(move.replica), is_dry_run=True)
                # The cost comes first: the ReplicaSet has a pod too many once it sees the label.
                await cluster.patch(ref_of(move.replica), MetadataPatch(FIRST_TO_GO))
                await cluster.patch(successor, MetadataPatch(labels=label))
            elif move.step is MoveStep.UNMARK:
                await cluster.patch(successor, MetadataPatch({MOVE_ANNOTATION: None}))
            elif move.step is MoveStep.RETURN:
                await cluster.patch(successor, MetadataPatch(FIRST_TO_GO, label))
            else:
                await cluster.delete(successor)
        # The cache needs a moment to show a write, and a budget to count a successor.
        await asyncio.sleep(2)
