"""Reports what a server that is gone has left on nodes and pods."""

import re
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from springtide.apps.doctor.probes import ClusterProbes
from springtide.apps.doctor.report import Finding
from springtide.base.timestamps import parse_timestamp
from springtide.edge.cluster import CONFIG_MAPS
from springtide.model.gang import GANG_SCHEDULER
from springtide.state.left_marks import REMEDY, left_on_nodes, left_on_pods
from springtide.wire.autoscaler_status import STALE_S
from springtide.wire.documents import DecodedInput
from springtide.wire.gang_state import STATUS_KEY, GangStatus, config_map_name
from springtide.wire.k8s.installation import ConfigMapData, ListPage


async def check_marks(
    probes: ClusterProbes, decoded: DecodedInput, now_s: float, notes: list[str]
) -> None:
    """A mark without an effect is only a note."""
    for mark, names in {**left_on_nodes(decoded, now_s), **left_on_pods(decoded, now_s)}.items():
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
    for item in listed or ():
        with suppress(msgspec.DecodeError):
            status = msgspec.json.decode(item.data.get(STATUS_KEY, ""), type=GangStatus)
            if now_s - parse_timestamp(status.time) <= STALE_S:
                return True
    return listed is None
