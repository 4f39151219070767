"""What the three systems are doing now, from what they publish. Nothing here is simulated."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.groups.node_requests import NodeRequest
from springtide.apps.ui.autoscaler import AutoscalerState
from springtide.apps.ui.under_way_drains import DrainingWorkload, draining_workloads
from springtide.apps.ui.under_way_evictions import EvictedJob, evicted_jobs
from springtide.apps.ui.under_way_nodes import NewNodes, new_nodes
from springtide.state.evaluation import Evaluation
from springtide.state.present import present_s

ITEMS_MAX: Final = 200
"""For each of the three lists."""


class UnderWay(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`omitted` counts the items beyond `ITEMS_MAX`."""

    new_nodes: Sequence[NewNodes]
    evicted: Sequence[EvictedJob]
    draining: Sequence[DrainingWorkload]
    omitted: int


def under_way(
    evaluation: Evaluation, autoscaler: AutoscalerState | None, requests: Mapping[str, NodeRequest]
) -> UnderWay | None:
    """Return None if nothing is under way."""
    decoded = evaluation.decoded
    now_s = present_s(decoded)
    unbound = [pod for pod in decoded.pods if not pod.node_name]
    pending = [pod for pod in unbound if not (pod.is_finished or pod.is_terminating)]
    nodes = new_nodes(
        decoded, pending, autoscaler, evaluation.state.families, requests=requests, now_s=now_s
    )
    evicted = evicted_jobs(decoded, pending, now_s)
    draining = draining_workloads(decoded, now_s)
    if not (nodes or evicted or draining):
        return None
    return UnderWay(
        new_nodes=nodes[:ITEMS_MAX],
        evicted=evicted[:ITEMS_MAX],
        draining=draining[:ITEMS_MAX],
        omitted=sum(len(items[ITEMS_MAX:]) for items in (nodes, evicted, draining)),
    )
