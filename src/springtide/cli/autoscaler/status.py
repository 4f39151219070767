"""`springtide autoscaler status`: reads the status ConfigMap and prints it."""

from collections.abc import Iterable
from typing import Final

from springtide.base.formatting import pluralize
from springtide.cli import status_reader
from springtide.cli.flags import ConnectionFlags, Flags
from springtide.cli.output import formats, layout
from springtide.cli.output.terminal import standard_output
from springtide.edge.machine import MachineWallClock
from springtide.wire.autoscaler_status import (
    AutoscalerStatus,
    KeptNode,
    ScopeStatus,
    current_status,
    describe_activity,
    describe_drift,
    is_stale,
)
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAPS

_HEADERS: Final = ("GROUP", "MIN", "MAX", "TARGET", "READY", "UPCOMING", "UNNEEDED", "SCALE-UP")


class StatusFlags(Flags, frozen=True):
    connection: ConnectionFlags
    namespace: str
    status_config_map_name: str
    output: str


def show_status(flags: StatusFlags) -> bool:
    """Print the status, and return whether the autoscaler is working."""
    namespace, output = flags.namespace, flags.output
    names = (flags.status_config_map_name,) if flags.status_config_map_name else STATUS_CONFIG_MAPS
    remedy = "Start the autoscaler without --dry-run, or pass its --namespace and --status-config-map-name."
    config_map = status_reader.read_config_map(flags.connection, namespace, names, remedy=remedy)
    source, now_s = f"ConfigMap {namespace}/{config_map.name}", MachineWallClock().unix_s()
    status = current_status(config_map.data, source, now_s)
    is_old = is_stale(status, now_s)
    terminal = standard_output()
    if output == "table":
        terminal.write(_render(status, terminal.width, is_old=is_old))
    else:
        terminal.write((formats.as_json if output == "json" else formats.as_yaml)(status))
    return not is_old and not status.message


def _render(status: AutoscalerStatus, width: int | None, *, is_old: bool) -> str:
    notes = list(describe_activity(status))
    for pods in status.pending_pods:
        others = f" and {pods.count - 1} more" if pods.count > 1 else ""
        notes.append(f"{pods.example}{others}: {pods.message}")
    for kind, items, omitted in (
        ("ProvisioningRequest", status.provisioning_requests, status.omitted_requests),
        ("CapacityBuffer", status.capacity_buffers, status.omitted_buffers),
    ):
        notes += (
            f"{kind} {item.name} ({item.state}, {pluralize(item.pods, 'pod')}): {item.message}"
            for item in items
        )
        if omitted:
            notes.append(f"And {omitted} more: kubectl get {kind.lower()}s -A")
    if counts := status.cluster_wide.scale_down.unremovable:
        notes.append(
            f"Nodes that stay: {', '.join(f'{counts[reason]} {reason}' for reason in sorted(counts))}."
        )
    for message, names in _by_message(status.idle_nodes).items():
        subject = "Each of the underused nodes" if names[1:] else "Underused node"
        notes.append(f"{subject} {', '.join(names)} stays: {message}.")
    if omitted := status.omitted_idle_nodes:
        notes.append(f"And {omitted} more: springtide consolidate -o wide")
    for message, names in _by_message(status.drifted_nodes).items():
        notes.append(describe_drift(names, message))
    if omitted := status.omitted_drifted_nodes:
        notes.append(f"And {omitted} more: kubectl get nodeclaims -o wide")
    warning = " Check that the autoscaler is running." if is_old else ""
    notes.append(f"Last updated {status.time}.{warning}")
    table = layout.table(_HEADERS, list(map(_row, status.node_groups)), width=width)
    return "\n".join(
        [*table, "", *(line for note in notes for line in layout.paragraph(note, width=width))]
    )


def _by_message(nodes: Iterable[KeptNode]) -> dict[str, list[str]]:
    names: dict[str, list[str]] = {}
    for node in nodes:
        names.setdefault(node.message, []).append(node.name)
    return names


def _row(group: ScopeStatus) -> list[str]:
    health, registered = group.health, group.health.node_counts.get("registered")
    counts = (
        health.min_size,
        health.size_limit.lower() or health.max_size,
        health.cloud_provider_target,
        registered.get("ready") if isinstance(registered, dict) else 0,
        group.scale_up.upcoming,
        group.scale_down.candidates,
    )
    return [group.name, *(str(count or 0) for count in counts), group.scale_up.status]
