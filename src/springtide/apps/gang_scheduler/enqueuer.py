"""`--enqueue`: finds the new Volcano PodGroups of this scheduler, and whether to admit them."""

from collections.abc import Iterator
from functools import partial

from springtide.apps.gang_scheduler.controller import GangController
from springtide.apps.gang_scheduler.owners import read_owner, scheduler_names
from springtide.engine.gang_scheduler.enqueue import enqueue_problem
from springtide.engine.gang_scheduler.queue_tree import QueueTree
from springtide.engine.placement.demand import Demands
from springtide.model.gang import GangApi, PodGroup
from springtide.model.gang_job import DEFAULT_QUEUE
from springtide.model.pod import Owner
from springtide.model.resources import amounts


class Enqueuer:
    """Decides on new PodGroups. They name no scheduler, so their pods or their owner must tell."""

    def __init__(self, controller: GangController) -> None:
        self._controller = controller
        self._is_ours: dict[str, bool] = {}

    def decide(self) -> Iterator[tuple[PodGroup, str]]:
        """Yield each new PodGroup of this scheduler, and why it is not admitted, or ''."""
        controller, cache = self._controller, self._controller.context.informers.cache
        new = {
            group.uid: group
            for group in cache.objects.pod_groups
            if group.api == GangApi.VOLCANO and group.phase in {"", "Pending"}
        }
        self._is_ours = {uid: is_ours for uid, is_ours in self._is_ours.items() if uid in new}
        for job in controller.decisions.jobs.values() if new else ():
            if job.group and job.group.uid in new:
                self._is_ours[job.group.uid] = True
        for uid, group in new.items():
            if uid not in self._is_ours and group.owner:
                controller.start("read_owner", uid, partial(self._look_up, group, group.owner))
        if ours := [group for uid, group in new.items() if self._is_ours.get(uid)]:
            tree = QueueTree(cache.objects.queues, {group.queue or DEFAULT_QUEUE for group in ours})
            allocatable = Demands(cache.objects.device_objects).published()
            for node in cache.nodes.values():
                allocatable.update(amounts(node.allocatable))
            yield from ((group, enqueue_problem(group, tree, allocatable)) for group in ours)

    async def _look_up(self, group: PodGroup, owner: Owner) -> None:
        context = self._controller.context
        async with self._controller.requests:
            obj = await read_owner(context, group.namespace, owner)
        names = scheduler_names(obj) if obj else set()
        self._is_ours[group.uid] = context.scheduler_name in names
        self._controller.invalidate()
