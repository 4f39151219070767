"""Requests nodes from Cluster Autoscaler, GKE or AKS with pods that need a new node each.

A placeholder selects its group, excludes the nodes that existed when it was created, and repels
other placeholders. The pods are the only record of a request, so a restart loses nothing.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

from springtide.base.taints import DELETION_TAINT
from springtide.edge.cluster import PODS, NotFoundError, WatchScope, pod_ref
from springtide.edge.kube import KubeCluster
from springtide.edge.providers.checks import check_decrease, check_increase
from springtide.edge.providers.companion import (
    GROUP_ANNOTATION,
    OWNED_LABEL,
    CompanionGroup,
    group_name,
    protect_nodes,
)
from springtide.edge.providers.port import ProviderError
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.provider import Instance, InstanceState, ProviderGroup
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.config import PlaceholderConfig
from springtide.wire.providers.metadata import LiveObject

SCALE_DOWN_DISABLED: Final = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


class _Spec(Schema, frozen=True):
    node_name: str = ""
    affinity: dict[str, Any] = msgspec.field(default_factory=dict)


class _Placeholder(LiveObject, frozen=True):
    spec: _Spec = _Spec()

    def excluded_hosts(self) -> set[str]:
        required = self.spec.affinity.get("nodeAffinity", {}).get(_REQUIRED, {})
        return {
            host
            for term in required.get("nodeSelectorTerms", ())
            for expression in term.get("matchExpressions", ())
            if expression["key"] == HOSTNAME_LABEL
            for host in expression.get("values", ())
        }


class PlaceholderProvider:
    """The target of a group is its nodes plus the placeholders that still wait for one."""

    def __init__(
        self,
        cluster: KubeCluster,
        groups: Mapping[str, CompanionGroup],
        namespace: str,
        config: PlaceholderConfig,
    ) -> None:
        self._cluster = cluster
        self._groups = groups
        self._namespace = namespace
        self._config = config
        self._nodes: Mapping[str, Node] = {}
        self._pending: dict[str, list[_Placeholder]] = {}
        self._finished: list[_Placeholder] = []

    async def groups(self, nodes: Mapping[str, Node]) -> Sequence[ProviderGroup]:
        scope = WatchScope(namespace=self._namespace, labels=OWNED_LABEL)
        pods, members = defaultdict(list), defaultdict(list)
        for pod in await self._cluster.list_objects(PODS, _Placeholder, scope):
            if not pod.metadata.deletion_timestamp:
                pods[pod.metadata.annotations.get(GROUP_ANNOTATION, "")].append(pod)
        for node in nodes.values():
            if node.provider_id:
                members[group_name(self._groups, node.labels)].append(node)
        self._nodes = nodes
        self._finished = [pod for name in pods.keys() - self._groups.keys() for pod in pods[name]]
        groups = []
        for name, companion in self._groups.items():
            self._pending[name], finished = _match(pods[name], members[name])
            self._finished += finished
            instances = tuple(map(_instance, members[name]))
            alive = sum(instance.state is InstanceState.RUNNING for instance in instances)
            target = alive + len(self._pending[name])
            groups.append(ProviderGroup(group=companion.group, target=target, instances=instances))
        return groups

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        check_increase(group, count)
        body = self._pod(self._groups[group.name])
        for _ in range(count):
            await self._cluster.create(PODS, body, namespace=self._namespace)

    async def decrease_target(self, group: ProviderGroup, count: int) -> None:
        check_decrease(group, count)
        await self._delete(self._pending[group.name][-count:])

    async def delete_instances(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        raise ProviderError(f"Only the other autoscaler removes nodes of {group.name}.")

    async def protect(self, nodes: Mapping[str, Node], names: Collection[str]) -> None:
        await protect_nodes(self._cluster, SCALE_DOWN_DISABLED, nodes, names)
        await self._delete(self._finished)

    async def _delete(self, pods: Sequence[_Placeholder]) -> None:
        for pod in pods:
            with suppress(NotFoundError):
                target = pod_ref(self._namespace, pod.metadata.name, uid=pod.metadata.uid)
                await self._cluster.delete(target, grace_s=0)

    def _pod(self, group: CompanionGroup) -> dict[str, Any]:
        owned = {OWNED_LABEL: "true"}
        anti_affinity_term = {
            "topologyKey": HOSTNAME_LABEL,
            "labelSelector": {"matchLabels": owned},
        }
        affinity: dict[str, Any] = {"podAntiAffinity": {_REQUIRED: [anti_affinity_term]}}
        # Cluster Autoscaler copies every other label of a running node into its template.
        hosts = sorted(
            _host(node)
            for node in self._nodes.values()
            if group.labels.items() <= node.labels.items()
        )
        if hosts:
            not_existing = {"key": HOSTNAME_LABEL, "operator": "NotIn", "values": hosts}
            terms = [{"matchExpressions": [not_existing]}]
            affinity["nodeAffinity"] = {_REQUIRED: {"nodeSelectorTerms": terms}}
        amounts = {"cpu": "10m", "memory": "16Mi"}
        container = {
            "name": "pause",
            "image": self._config.image,
            "resources": {"requests": amounts, "limits": amounts},
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "capabilities": {"drop": ["ALL"]},
                "runAsNonRoot": True,
                "runAsUser": 65535,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }
        return {
            "metadata": {
                "generateName": "springtide-placeholder-",
                "labels": owned,
                "annotations": {
                    GROUP_ANNOTATION: group.group.name,
                    "cluster-autoscaler.kubernetes.io/safe-to-evict": "true",
                },
            },
            "spec": {
                "containers": [container],
                "nodeSelector": dict(group.labels),
                "affinity": affinity,
                "tolerations": [{"operator": "Exists"}],
                "priorityClassName": self._config.priority_class_name,
                "automountServiceAccountToken": False,
            },
        }


def _match(
    pods: Sequence[_Placeholder], nodes: Sequence[Node]
) -> tuple[list[_Placeholder], list[_Placeholder]]:
    """Return the placeholders that have no node yet, and those that can be deleted."""
    hosts = {node.name: _host(node) for node in nodes}
    used_hosts = {hosts.get(pod.spec.node_name) for pod in pods}
    pending, contested = [], set()
    for pod in sorted(pods, key=lambda p: p.metadata.creation_timestamp):
        if pod.spec.node_name in hosts:
            continue
        allowed = set() if pod.spec.node_name else set(hosts.values()) - pod.excluded_hosts()
        contested |= allowed
        if free := allowed - used_hosts:
            used_hosts.add(min(free))  # kube-scheduler is about to bind it.
        else:
            pending.append(pod)
    # A placeholder stays while a pending one could take its node instead of causing a new one.
    settled = {name for name, host in hosts.items() if host not in contested}
    return pending, [pod for pod in pods if pod.spec.node_name in settled]


def _host(node: Node) -> str:
    return node.labels.get(HOSTNAME_LABEL, node.name)


def _instance(node: Node) -> Instance:
    is_deleting = any(taint.key == DELETION_TAINT for taint in node.taints)
    state = InstanceState.DELETING if is_deleting else InstanceState.RUNNING
    return Instance(id=node.provider_id, state=state)
