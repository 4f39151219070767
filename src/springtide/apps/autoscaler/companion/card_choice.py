"""Keeps the types of card that pending pods should avoid on those pods, and no longer than needed."""

from collections.abc import Mapping, Sequence
from typing import Final

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.steering import patch_pods
from springtide.base.annotations import AVOIDED_CARDS
from springtide.edge.cluster import ForbiddenError, MetadataPatch, ObjectRef
from springtide.model.pod import Pod
from springtide.vendors.nvidia.avoided_cards import annotations_for, read_mark

AVOID_S_MAX: Final = 900
WRITES_PER_LOOP_MAX: Final = 256
FORBIDDEN_S: Final = 600.0
"""How long to do without the permission before trying again."""


class CardChoice:
    """Writes the avoided types, and removes them from the pods that are bound, unplanned or overdue."""

    def __init__(self, context: AutoscalerContext) -> None:
        self._context = context
        self._cache = context.informers.cache
        self._marked: set[str] | None = None
        self._expired: set[str] = set()
        self._allowed_s = 0.0

    def on_pod(self, pod: Pod) -> None:
        if self._marked is not None and AVOIDED_CARDS in pod.annotations:
            self._marked.add(pod.key)

    async def reconcile(self, avoided: Mapping[str, Sequence[str]]) -> None:
        pods, now_s = self._cache.pods, self._context.wall_clock.unix_s()
        if self._marked is None:
            self._marked = {key for key, pod in pods.items() if AVOIDED_CARDS in pod.annotations}
        self._marked = {key for key in self._marked if key in pods}
        self._expired = {key for key in self._expired if avoided.get(key)}
        changes = []
        for key in sorted(self._marked.union(avoided)):
            expires_s = min(read_mark((pod := pods[key]).annotations)[0], now_s + AVOID_S_MAX)
            if expires_s <= now_s:
                self._expired.add(key)
            types = () if key in self._expired else avoided.get(key, ())
            wanted = annotations_for(pod.annotations, types, expires_s)
            if any(pod.annotations.get(name) != value for name, value in wanted.items()):
                changes.append((pod, wanted))
            elif pod.node_name:
                self._marked.discard(key)
        if any(avoided.values()):
            # Pending pods with a mark come first, because it may keep them off their own card.
            changes.sort(
                key=lambda c: (bool(c[0].node_name), AVOIDED_CARDS not in c[0].annotations)
            )
            del changes[WRITES_PER_LOOP_MAX:]
        await patch_pods(self._context, changes, self._patch, "pods_not_steered")

    async def _patch(self, target: ObjectRef, annotations: Mapping[str, str | None]) -> None:
        context = self._context
        if context.wall_clock.unix_s() < self._allowed_s:
            return
        try:
            await context.cluster.patch(target, MetadataPatch(annotations))
        except ForbiddenError as error:
            if not self._allowed_s:
                message = (
                    f"Small pods may take the cards of large ones. Grant patch on pods. {error}"
                )
                context.log("configuration", level="warning", message=message)
            self._allowed_s = context.wall_clock.unix_s() + FORBIDDEN_S
