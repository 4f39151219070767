"""Reports what a server that is gone has left on nodes and pods."""

import re
from collections.abc import Sequence

from msgspec.structs import replace

from springtide.apps.doctor.probes import ClusterProbes
from springtide.apps.doctor.report import Finding
from springtide.edge.cluster import CONFIG_MAPS
from springtide.model.gang import GANG_SCHEDULER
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


async def _may_run(probes: ClusterProbes, scheduler: str, now_s: float) -> bool:
    """Behind Volcano or outside the cluster, only its status shows that a gang scheduler runs."""
    if not re.fullmatch("[-a-z0-9]{1,63}", scheduler):
        return True  # It cannot have been ours.
    selector = f"metadata.name={config_map_name(scheduler, STATUS_KEY)}"
    listed = await probes.items(
        replace(CONFIG_MAPS, field_selector=selector), ListPage[ConfigMapData]
    )
    return listed is None or any(now_s - written_s(item.data) <= STALE_S for item in listed)
