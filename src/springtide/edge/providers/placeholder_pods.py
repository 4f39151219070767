"""Builds and reads the pods that the placeholder provider shows to Cluster Autoscaler.

A *placeholder* selects its group, excludes the nodes that ran when it was created, and repels our
other pods, so it needs a new node.

Cluster Autoscaler may replace a node that has not started by an empty copy with another hostname,
which a placeholder fits. A *filler* is one more pending pod, for that copy. It fits nowhere in its
group while its *anchor*, a pod on the real node, is there. The anchor leaves Cluster Autoscaler's
snapshot with that node, so the filler counts exactly when the copy exists, and is never scheduled.
"""

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from springtide.base.annotations import ANCHOR_LABEL, FILLER_LABEL, GROUP_ANNOTATION, OWNED_LABEL
from springtide.base.taints import SHUTDOWN_TAINT
from springtide.edge.providers.companion import CompanionGroup
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.node_group import NodeGroup
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.config import PlaceholderConfig
from springtide.wire.providers.metadata import LiveObject

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


class _Spec(Schema, frozen=True):
    node_name: str = ""
    affinity: dict[str, Any] = msgspec.field(default_factory=dict)


class _Status(Schema, frozen=True):
    phase: str = ""


class OwnedPod(LiveObject, frozen=True):
    """A placeholder, an anchor or a filler."""

    spec: _Spec = _Spec()
    status: _Status = _Status()

    def excluded_hosts(self) -> set[str]:
        required = self.spec.affinity.get("nodeAffinity", {}).get(_REQUIRED, {})
        return {
            host
            for term in required.get("nodeSelectorTerms", ())
            for expression in term.get("matchExpressions", ())
            if expression["key"] == HOSTNAME_LABEL
            for host in expression.get("values", ())
        }


def placeholder_pod(
    group: CompanionGroup,
    nodes: Sequence[Node],
    config: PlaceholderConfig,
    *,
    owner_uid: str = "",
    rivals: Sequence[str] = (),
) -> dict[str, Any]:
    """Return a pod that needs a node besides the group's `nodes`.

    `rivals` are the namespaces of all placeholders, if some are not in its own.
    """
    pod = _pod("placeholder", config, _on_new_node(group, nodes, rivals))
    if owner_uid:
        owner = _owner("ClusterRole", config.owner_cluster_role, owner_uid)
        pod["metadata"]["ownerReferences"] = [
            owner | {"apiVersion": "rbac.authorization.k8s.io/v1"}
        ]
    pod["metadata"]["annotations"][GROUP_ANNOTATION] = group.group.name
    return pod


def anchor_pod(node: Node, config: PlaceholderConfig) -> dict[str, Any]:
    """Return a pod that is bound to the node, and is deleted with it."""
    placement = {
        "nodeName": node.name,
        # Cluster Autoscaler adds nodes for the pods of a node that it drains, if they fit.
        "nodeSelector": {HOSTNAME_LABEL: hostname(node)},
        "tolerations": [{"operator": "Exists"}],
    }
    pod = _pod("anchor", config, placement)
    pod["metadata"]["labels"][ANCHOR_LABEL] = node.uid
    pod["metadata"]["ownerReferences"] = [_owner("Node", node.name, node.uid)]
    return pod


def filler_pod(
    anchor: OwnedPod,
    group: CompanionGroup,
    nodes: Sequence[Node],
    config: PlaceholderConfig,
    *,
    rivals: Sequence[str] = (),
) -> dict[str, Any]:
    """Return the filler of an anchor. It is deleted with that, as alone it would buy a node."""
    owner = anchor.metadata
    placement = _on_new_node(group, nodes, rivals)
    # All nodes that the filler selects have the same value of each of the group's labels.
    term = _repels(ANCHOR_LABEL, owner.labels[ANCHOR_LABEL], within=min(group.labels))
    placement["affinity"]["podAntiAffinity"][_REQUIRED].append(term)
    pod = _pod("filler", config, placement)
    pod["metadata"]["labels"][FILLER_LABEL] = owner.uid
    pod["metadata"]["ownerReferences"] = [_owner("Pod", owner.name, owner.uid)]
    return pod


def hostname(node: Node) -> str:
    return node.labels.get(HOSTNAME_LABEL, node.name)


def _pod(role: str, config: PlaceholderConfig, placement: dict[str, Any]) -> dict[str, Any]:
    amounts = {"cpu": "10m", "memory": "16Mi"}
    container = {
        "name": "pause",
        "image": config.image,
        "resources": {"requests": amounts, "limits": amounts},
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
            "runAsNonRoot": True,
            "runAsUser": config.run_as_user,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }
    return {
        "metadata": {
            "generateName": f"springtide-{role}-",
            "labels": {**config.labels, OWNED_LABEL: "true"},
            "annotations": {"cluster-autoscaler.kubernetes.io/safe-to-evict": "true"},
        },
        "spec": {
            "containers": [container],
            "priorityClassName": config.priority_class_name,
            "imagePullSecrets": [{"name": name} for name in config.image_pull_secrets],
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": False,
            **placement,
        },
    }


def _on_new_node(
    group: CompanionGroup, nodes: Sequence[Node], rivals: Sequence[str]
) -> dict[str, Any]:
    term = _repels(OWNED_LABEL, "true", within=HOSTNAME_LABEL)
    if rivals:
        term["namespaces"] = list(rivals)
    affinity: dict[str, Any] = {"podAntiAffinity": {_REQUIRED: [term]}}
    # Cluster Autoscaler copies every other label of a running node into its template.
    expressions: list[dict[str, Any]] = [
        {"key": key, "operator": "DoesNotExist"} for key in group.absent
    ]
    if hosts := sorted(hostname(node) for node in nodes if not node.is_stopped):
        expressions.append({"key": HOSTNAME_LABEL, "operator": "NotIn", "values": hosts})
    if expressions:
        terms = [{"matchExpressions": expressions}]
        affinity["nodeAffinity"] = {_REQUIRED: {"nodeSelectorTerms": terms}}
    return {
        "nodeSelector": dict(group.labels),
        "affinity": affinity,
        "tolerations": _tolerations(group.group, nodes),
    }


def _repels(label: str, value: str, *, within: str) -> dict[str, Any]:
    return {"topologyKey": within, "labelSelector": {"matchLabels": {label: value}}}


def _owner(kind: str, name: str, uid: str) -> dict[str, str]:
    return {"apiVersion": "v1", "kind": kind, "name": name, "uid": uid}


def _tolerations(group: NodeGroup, nodes: Sequence[Node]) -> list[dict[str, str]]:
    """Tolerate every taint, but wait for a stopped node until it has been started again."""
    if not any(node.is_stopped for node in nodes):
        return [{"operator": "Exists"}]
    keys = {taint.key for node in (*nodes, group.template) if node for taint in node.taints}
    keys = keys.union(group.ignored_taints) - {SHUTDOWN_TAINT}
    return [{"key": key, "operator": "Exists"} for key in sorted(keys)]
