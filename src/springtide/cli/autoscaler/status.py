"""`springtide autoscaler status`: reads the status ConfigMap and prints it."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

from springtide.cli.exit_codes import DENIED, INCOMPLETE, UNREACHABLE, USAGE, CommandError
from springtide.cli.output import formats, layout
from springtide.cli.output.terminal import standard_output
from springtide.edge import kube
from springtide.edge.cluster import (
    CONFIG_MAP,
    ClusterError,
    ForbiddenError,
    KubeconfigError,
    NotFoundError,
)
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng
from springtide.wire.autoscaler_status import (
    KEY,
    AutoscalerStatus,
    ScopeStatus,
    decode_status,
    describe_activity,
)
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAPS

STALE_S: Final = 300.0
_HEADERS: Final = ("GROUP", "MIN", "MAX", "TARGET", "READY", "UPCOMING", "UNNEEDED", "SCALE-UP")


def show_status(
    *, kubeconfig: str, context: str, namespace: str, status_config_map_name: str, output: str
) -> bool:
    """Print the status, and return whether the autoscaler is working."""
    access = kube.ConnectionOptions(kubeconfig=kubeconfig, context=context, timeout_s=30.0)
    names = (status_config_map_name,) if status_config_map_name else STATUS_CONFIG_MAPS
    try:
        status = asyncio.run(_read(access, namespace, names))
    except ClusterError as error:
        code = DENIED if isinstance(error, ForbiddenError) else UNREACHABLE
        raise CommandError(
            str(error), USAGE if isinstance(error, KubeconfigError) else code
        ) from error
    is_stale = True
    with suppress(ValueError):
        probed = datetime.fromisoformat(status.cluster_wide.health.last_probe_time or "")
        is_stale = MachineWallClock().unix_s() - probed.timestamp() > STALE_S
    terminal = standard_output()
    if output == "table":
        terminal.write(_render(status, terminal.width, is_stale=is_stale))
    else:
        terminal.write((formats.as_json if output == "json" else formats.as_yaml)(status))
    return not is_stale and not status.message


async def _read(
    access: kube.ConnectionOptions, namespace: str, names: Sequence[str]
) -> AutoscalerStatus:
    async with await kube.connect(access) as connection:
        timing = kube.InformerTiming(clock=MachineClock(), rng=SeededRng(0))
        cluster = kube.KubeCluster(connection, waiting=timing)
        for name in names:
            with suppress(NotFoundError):
                found = await cluster.read(CONFIG_MAP, name, namespace=namespace)
                return decode_status(found.data.get(KEY, ""), f"ConfigMap {namespace}/{name}")
    raise CommandError(
        f"Namespace {namespace} has no ConfigMap {' or '.join(names)}. Start the autoscaler "
        "without --dry-run, or pass its --namespace and --status-config-map-name.",
        INCOMPLETE,
    )


def _render(status: AutoscalerStatus, width: int | None, *, is_stale: bool) -> str:
    notes = list(describe_activity(status))
    for each in status.pending_pods:
        others = f" and {each.count - 1} more" if each.count > 1 else ""
        notes.append(f"{each.example}{others}: {each.message}")
    if kept := status.cluster_wide.scale_down.unremovable:
        notes.append(f"Nodes that stay: {', '.join(f'{kept[why]} {why}' for why in sorted(kept))}.")
    warning = " Check that the autoscaler is running." if is_stale else ""
    notes.append(f"Last updated {status.time}.{warning}")
    table = layout.table(_HEADERS, list(map(_row, status.node_groups)), width=width)
    return "\n".join(
        [*table, "", *(line for each in notes for line in layout.paragraph(each, width=width))]
    )


def _row(group: ScopeStatus) -> list[str]:
    health, registered = group.health, group.health.node_counts.get("registered")
    counts = (
        health.min_size,
        health.max_size,
        health.cloud_provider_target,
        registered.get("ready") if isinstance(registered, dict) else 0,
        group.scale_up.upcoming,
        group.scale_down.candidates,
    )
    return [group.name, *(str(each or 0) for each in counts), group.scale_up.status]
