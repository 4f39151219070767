"""Reports what a server that is gone has left on nodes and pods, and the taints that were for it."""

import re
from collections.abc import Sequence

from msgspec.structs import replace

from springtide.apps.doctor.probes import ClusterProbes
from springtide.apps.doctor.report import Finding
from springtide.edge.cluster import CONFIG_MAPS
from springtide.model.gang import GANG_SCHEDULER, VOLCANO_SCHEDULER
from springtide.state.fenced_nodes import FencedNodes, has_gang_scheduler
from springtide.state.left_marks import REMEDY, marks_on_nodes, marks_on_pods, without_server
from springtide.state.marks import Server
from springtide.wire.autoscaler_status import STALE_S
from springtide.wire.documents import DecodedInput
from springtide.wire.gang_state import STATUS_KEY, config_map_name, written_s
from springtide.wire.k8s.installation import ConfigMapData, Deployment, ListPage


async def check_marks(
    probes: ClusterProbes,
    decoded: DecodedInput,
    installed: Sequence[Deployment],
    now_s: float,
    notes: list[str],
) -> None:
    """A mark without an effect is only a note."""
    extenders = [item for item in installed if item.component == Server.EXTENDER]
    is_hami = bool(extenders) and all(item.is_stock_hami for item in extenders)
    found = {**marks_on_nodes(decoded), **marks_on_pods(decoded)}
    for mark, names in without_server(found, decoded, now_s, is_hami=is_hami).items():
        if mark.scheduler and await _may_run(probes, mark.scheduler, now_s):
            continue
        is_renamed = mark.scheduler not in {"", GANG_SCHEDULER}
        remedy = f"{REMEDY} --scheduler-name={mark.scheduler}." if is_renamed else f"{REMEDY}."
        if mark.effect:
            label = f"{mark.kind}/{names[0]}"
            probes.findings.append(Finding("marks", label, mark.describe(names), remedy))
        else:
            notes.append(f"{mark.describe(names)} {remedy}")


async def check_fenced_nodes(
    probes: ClusterProbes, decoded: DecodedInput, deployments: Sequence[Deployment], now_s: float
) -> None:
    """Report the user's taints for a gang scheduler that is gone. `deployments` include paused ones."""
    fenced = FencedNodes({node.name: node.taints for node in decoded.nodes})
    if not fenced.by_scheduler or has_gang_scheduler(deployments):
        return
    # Behind Volcano, the scheduler has Volcano's name, whichever the taint has.
    if await _may_run(probes, VOLCANO_SCHEDULER, now_s):
        return
    for scheduler, nodes in fenced.by_scheduler.items():
        if scheduler == VOLCANO_SCHEDULER or await _may_run(probes, scheduler, now_s):
            continue
        # Only a status that it has left tells a renamed scheduler of ours from a stranger's.
        if scheduler == GANG_SCHEDULER or any(await _status_times_s(probes, scheduler) or ()):
            message, remedy = fenced.message(scheduler), fenced.remedy(scheduler)
            probes.findings.append(Finding("marks", f"Node/{nodes[0]}", message, remedy))


async def _may_run(probes: ClusterProbes, scheduler: str, now_s: float) -> bool:
    """Behind Volcano or outside the cluster, only its status shows that a gang scheduler runs."""
    times_s = await _status_times_s(probes, scheduler)
    return times_s is None or any(now_s - time_s <= STALE_S for time_s in times_s)


async def _status_times_s(probes: ClusterProbes, scheduler: str) -> list[float] | None:
    """Return when the scheduler wrote its status in each namespace, or None if that is unknown."""
    if not re.fullmatch("[-a-z0-9]{1,63}", scheduler):
        return None  # It cannot have been ours.
    selector = f"metadata.name={config_map_name(scheduler, STATUS_KEY)}"
    listed = await probes.items(
        replace(CONFIG_MAPS, field_selector=selector), ListPage[ConfigMapData]
    )
    return None if listed is None else [written_s(item.data) for item in listed]
