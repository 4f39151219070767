"""Finds out why the pods of a component or of HAMi's device plugin do not run."""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.apps.doctor.report import Finding
from springtide.base.taints import format_taint
from springtide.base.timestamps import format_timestamp
from springtide.engine.devices.stock_plugins import hami_plugin_family, is_hami_plugin
from springtide.engine.scaleup.causes import untolerated
from springtide.engine.templates.daemon_sets import runs_on
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.timeline import quote
from springtide.model.workload import DaemonSet
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.installation import Deployment

NODE_STARTUP_S: Final = 600
"""How long a new node may keep startup taints, and its plugin wait for the driver."""
_STARTING: Final = frozenset({"ContainerCreating", "PodInitializing"})


class _PluginFailure(NamedTuple):
    node: str
    cause: str
    remedy: str


def failure_of(deployment: Deployment, pods: Iterable[Pod]) -> str:
    """Return a sentence on why one of its pods is missing or does not run, or ''."""
    for condition in deployment.status.conditions:
        if (condition.type, condition.status) == ("ReplicaFailure", "True"):
            return f"Its pods cannot be created: {quote(condition.reason, condition.message)}."
    selector = deployment.spec.selector.match_labels.items()
    for pod in pods:
        is_member = (
            pod.namespace == deployment.metadata.namespace and selector <= pod.labels.items()
        )
        if selector and is_member and (failure := _failure(pod)):
            return failure
    return ""


def check_plugin_pods(decoded: DecodedInput, now_s: float, notes: list[str]) -> Iterator[Finding]:
    """Yield the nodes on which HAMi's device plugin should run and does not. New nodes are notes."""
    since = format_timestamp(now_s - NODE_STARTUP_S)
    new = {node.name for node in decoded.nodes if node.created > since}
    plugins = [pod for pod in decoded.pods if hami_plugin_family(pod)]
    failures = list(_failed_plugins(plugins, since))
    served = {pod.node_name for pod in plugins}
    for daemon in decoded.daemon_sets:
        if is_hami_plugin(daemon.labels):
            failures += _missing_plugins(daemon, decoded.nodes, served, notes)
    for node, cause, remedy in failures:
        message = f"HAMi's device plugin does not run. {cause}"
        if node in new:
            notes.append(f"On the new node {node}, {message} {remedy}")
        else:
            yield Finding("registration", f"Node/{node}", message, remedy)


def _failed_plugins(plugins: Iterable[Pod], since: str) -> Iterator[_PluginFailure]:
    for pod in plugins:
        if failure := _failure(pod, is_overdue=pod.phase == "Pending" and pod.created < since):
            remedy = (
                f"Run kubectl logs -n {pod.namespace} {pod.name} --all-containers. The node needs "
                "a device, its driver and the vendor's container runtime."
            )
            yield _PluginFailure(pod.node_name, failure, remedy)


def _missing_plugins(
    daemon: DaemonSet, nodes: Iterable[Node], served: set[str], notes: list[str]
) -> Iterator[_PluginFailure]:
    label = f"DaemonSet/{daemon.key}"
    selected = [node for node in nodes if runs_on(daemon, replace(node, taints=()))]
    if not selected:
        # Not a finding, because the device nodes may be scaled to zero.
        labels = " ".join(map("=".join, daemon.spec.node_selector)) or "to match its affinity"
        notes.append(f"{label} selects no node. To share a node's devices, label it {labels}.")
    for node in selected:
        if node.name in served:
            continue
        if runs_on(daemon, node):
            remedy = (
                f"Run kubectl describe daemonset -n {daemon.namespace} {daemon.name}. "
                "Its RuntimeClass may be missing, or its pod may lack room."
            )
            yield _PluginFailure(node.name, f"{label} has no pod there.", remedy)
        else:
            taints = " and ".join(map(format_taint, untolerated(node, daemon.spec.tolerations)))
            remedy = "Add a toleration; in HAMi's chart, to devicePlugin.tolerations."
            yield _PluginFailure(node.name, f"{label} does not tolerate {taints}.", remedy)


def _failure(pod: Pod, *, is_overdue: bool = False) -> str:
    if pod.is_finished or pod.is_terminating:
        return ""
    if not pod.node_name and pod.scheduled_message:
        return f"{pod.key} is not scheduled: {quote(pod.scheduled_reason, pod.scheduled_message)}."
    status = pod.status_reason
    if status and status.container and (is_overdue or status.reason not in _STARTING):
        cause = quote(status.reason, status.message)
        return f"The container {status.container} of {pod.key} waits with {cause}."
    return ""
