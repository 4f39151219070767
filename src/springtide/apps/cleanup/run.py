"""Removes the marks and the state of each server that is gone."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

from springtide.apps.cleanup.objects import MarkRemover
from springtide.apps.cleanup.servers import (
    Installation,
    Record,
    installed_servers,
    settled_records,
)
from springtide.edge.cluster import ClusterError, NotFoundError, pod_ref
from springtide.edge.kube import KubeCluster
from springtide.model.gang import VOLCANO_SCHEDULER
from springtide.state.fenced_nodes import FencedNodes, has_gang_scheduler
from springtide.state.marks import Server
from springtide.state.shared_taints import ScaledNodes
from springtide.wire import autoscaler_status, published_groups, stored_templates
from springtide.wire.k8s.installation import DEPLOYMENTS, Deployment
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAP

_STATUS_KEYS: Final = (
    autoscaler_status.PAUSED_KEY,
    autoscaler_status.GANGS_KEY,
    published_groups.KEY,
    stored_templates.KEY,
)
_TEST_POD: Final = "springtide-test"
"""Helm never deletes the pod of `helm test`, which stays for its log."""


async def clean_up(
    cluster: KubeCluster, installation: Installation, report: Callable[[str], None]
) -> list[str]:
    """Report each change, and return what could not be done. Raises `ClusterError`."""
    # 1. Leave a server alone that has a Deployment, or that still writes from anywhere else.
    deployments = await cluster.list_objects(DEPLOYMENTS, Deployment)
    installed = installed_servers(deployments)
    gone, records = await _gone_servers(cluster, installed, installation, report)

    # 2. Remove the marks.
    remover = MarkRemover(
        cluster=cluster,
        servers=gone,
        scheduler_name=installation.scheduler_name,
        scaled=ScaledNodes.of(record.data for record in records),
        report=report,
    )
    await remover.run()
    # If we took Cluster Autoscaler's place and our status names no node, nobody else removes these.
    is_alone = any(r.ref.name == STATUS_CONFIG_MAP and not r.is_shared for r in records)
    tell = remover.errors.append if is_alone and not remover.scaled.reported_s else report
    for key, node in sorted(remover.doubtful):
        tell(
            f"Kept a taint that may be Cluster Autoscaler's. If none runs: kubectl taint node {node} {key}-"
        )
    # Volcano outlives its sidecar, and still needs its nodes.
    is_gang_gone = Server.GANG in gone and installation.scheduler_name != VOLCANO_SCHEDULER
    if is_gang_gone and not has_gang_scheduler(deployments):
        _name_fenced_nodes(FencedNodes(remover.node_taints), installation.scheduler_name, report)
    if remover.errors:
        return remover.errors

    # 3. Delete the state last, because another attempt would need it to tell whose taints are left.
    errors = [await _forget(cluster, record, report) for record in records]
    if not installed:
        with suppress(NotFoundError):
            await cluster.delete(pod := pod_ref(installation.namespace, _TEST_POD))
            report(f"Deleted {pod}.")
    return [error for error in errors if error]


def _name_fenced_nodes(fenced: FencedNodes, scheduler: str, report: Callable[[str], None]) -> None:
    """The user has set these taints, so only the user removes them."""
    if scheduler in fenced.by_scheduler:
        report(fenced.message(scheduler))
        report(fenced.remedy(scheduler))


async def _gone_servers(
    cluster: KubeCluster,
    installed: Mapping[str, str],
    installation: Installation,
    report: Callable[[str], None],
) -> tuple[list[Server], list[Record]]:
    """Return them with their state in the installation's namespace."""
    for server in Server:
        if server in installed:
            report(f"The {server.noun} keeps its marks: {installed[server]} exists.")
    absent = [server for server in Server if server not in installed]
    results = await asyncio.gather(*(settled_records(cluster, s, installation) for s in absent))
    gone, records = [], []
    for server, (found, written) in zip(absent, results, strict=True):
        if written:
            report(f"The {server.noun} keeps its marks: it still writes {written}.")
            continue
        gone.append(server)
        for record in found:
            if record.ref.namespace == installation.namespace:
                records.append(record)
            elif record.beat:
                report(f"Kept {record.ref}. If it is Springtide's, pass its --namespace.")
    return gone, records


async def _forget(cluster: KubeCluster, record: Record, report: Callable[[str], None]) -> str:
    """Return why a record has to stay, or ''."""
    if record.data.get(key := autoscaler_status.PROVIDER_KEY):
        return (
            f"The key {key} of {record.ref} lists as `added` the instances that are still "
            "protected from scale-in. Release them with 'aws autoscaling set-instance-protection', "
            "and remove that key."
        )
    try:
        with suppress(NotFoundError):
            if not record.is_shared:
                await cluster.delete(record.ref)
                report(f"Deleted {record.ref}.")
            elif keys := [name for name in _STATUS_KEYS if name in record.data]:
                await cluster.patch_data(record.ref, dict.fromkeys(keys))
                report(f"Cleaned {record.ref}: {', '.join(keys)}.")
    except ClusterError as error:
        return str(error)
    return ""
