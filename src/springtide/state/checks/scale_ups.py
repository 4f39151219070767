"""Finds what the cluster reports against the new nodes on which a result relies."""

from collections.abc import Iterable, Iterator, Mapping

from springtide.engine.scaleup.unschedulable import LIMIT, UnschedulablePods
from springtide.model.admission import Admission
from springtide.model.problem import InputProblem
from springtide.model.scale_up_status import ScaleUpStatus
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pool_kinds import is_own_status


def failed_groups(statuses: Mapping[str, ScaleUpStatus], obstacle: UnschedulablePods) -> list[str]:
    """Return the groups that would add a node for these pods but have failed, the next to retry first."""
    limited = (name for name, rejection in obstacle.on_groups if rejection.rule == LIMIT)
    failed = [name for name in limited if name in statuses and statuses[name].failure]
    return sorted(failed, key=lambda name: (statuses[name].retry_s is None, statuses[name].retry_s))


def enqueue_problems(
    decoded: DecodedInput, job: str, admissions: Iterable[Admission]
) -> Iterator[InputProblem]:
    """Yield a problem if a job gets no pods before new nodes, and no new nodes before it has pods."""
    limit = next((item.enqueue_limit for item in admissions if item.enqueue_limit), "")
    if limit and decoded.pool_objects and not any(map(is_own_status, decoded.pool_objects)):
        message = (
            f"Volcano creates no pod for it while it exceeds {limit}, and Cluster Autoscaler and "
            "Karpenter add nodes only for pods. Add the nodes first, or remove the action enqueue "
            "from Volcano's configuration."
        )
        yield InputProblem(source="", object=job, message=message, is_blocking=True)
