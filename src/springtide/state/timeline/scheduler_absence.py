"""Finds the evidence that a scheduler which has worked in a cluster no longer runs.

That it has no pod is not enough: it may run outside the cluster, or the input may lack its pods.
"""

import re
from functools import cache
from itertools import chain
from typing import Final

from springtide.base.formatting import format_age
from springtide.base.timestamps import parse_timestamp
from springtide.model.gang import GANG_SCHEDULER, GANG_STATUS_CONFIG_MAP
from springtide.model.pod import Pod
from springtide.model.step import Step
from springtide.state.present import present_s
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.room import Room
from springtide.state.timeline.scheduler_activity import SchedulerActivity, is_untried
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER

ABSENCE_REMEDY: Final = (
    "Start or reinstall the scheduler, or recreate the pods with another schedulerName."
)


class SchedulerAbsence:
    """`of_status` and `of_neglect` return a clause for a scheduler's name, or ''."""

    def __init__(
        self, decoded: DecodedInput, activity: SchedulerActivity, actors: Actors, room: Room
    ) -> None:
        self._decoded = decoded
        self._activity = activity
        self._actors = actors
        self._room = room
        self.of_status = cache(self._status)
        self.of_neglect = cache(self._neglect)

    def _status(self, name: str) -> str:
        return gang_scheduler_absence(self._decoded) if name == GANG_SCHEDULER else ""

    def _neglect(self, name: str) -> str:
        """A scheduler may leave a pod alone that lacks room, or the rest of its gang."""
        activity, actors = self._activity, self._actors
        for pod in self._decoded.pods:
            if pod.node_name or pod.spec.scheduler_name != name or not _is_schedulable_alone(pod):
                continue
            since_s = parse_timestamp(max(pod.created, activity.last_active(name)))
            if activity.has_passed(pod) or not actors.is_overdue(Step.SCHEDULE, since_s):
                continue
            since_s = max([since_s, *(fact.at_s for fact in self._room.facts(pod))])
            if self._room.nodes(pod) and actors.is_overdue(Step.SCHEDULE, since_s):
                if _has_pod(self._decoded, name):
                    return ""
                age = format_age(present_s(self._decoded) - since_s)
                return f"it has ignored pod {pod.key} for {age}, and has handled no other"
        return ""


def gang_scheduler_absence(decoded: DecodedInput) -> str:
    """Return a clause if `gang run` has no pod, and lacks the status that it writes from anywhere."""
    records = [item for item in decoded.gang_records if item.scheduler == GANG_SCHEDULER]
    if records:
        # A status without that time says nothing.
        now_s = present_s(decoded)
        state = "has expired" if all(0 < item.binds <= now_s for item in records) else ""
    else:
        is_listed = decoded.is_live and "ConfigMap" in decoded.listed_kinds
        is_read = is_listed and "ConfigMap" not in decoded.forbidden_kinds
        is_readable = not any(GANG_STATUS_CONFIG_MAP in item.object for item in decoded.problems)
        state = "does not exist" if is_read and is_readable else ""
    if not state or _has_pod(decoded, GANG_SCHEDULER):
        return ""
    return f"it has no pod, and its ConfigMap {GANG_STATUS_CONFIG_MAP} {state}"


def scheduler_pods(name: str) -> str:
    """Return the expression for the names of a scheduler's own pods."""
    if name == DEFAULT_SCHEDULER:
        return "^kube-scheduler"
    if name == GANG_SCHEDULER:
        return f"^{GANG_SCHEDULER}"
    return re.escape(name if "scheduler" in name else f"{name}-scheduler")


def _has_pod(decoded: DecodedInput, name: str) -> bool:
    """The manifests may install it."""
    search = re.compile(scheduler_pods(name)).search
    pods = chain(decoded.pods, decoded.manifests)
    return any(search(pod.name) and not pod.is_finished for pod in pods)


def _is_schedulable_alone(pod: Pod) -> bool:
    has_other_waits = pod.gang_links or pod.spec.volumes or pod.spec.device_claims or pod.reports
    return is_untried(pod) and not (has_other_waits or pod.is_terminating or pod.is_finished)
