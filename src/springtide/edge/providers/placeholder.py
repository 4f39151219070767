"""Requests nodes from Cluster Autoscaler, GKE or AKS with pods that need a new node each.

A placeholder selects its group, excludes the nodes that ran when it was created, and repels
other placeholders. The pods are the only record of a request, so a restart loses nothing.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

from springtide.base.taints import DELETION_TAINT, SHUTDOWN_TAINT
from springtide.edge.cluster import (
    CONFIG_MAPS,
    PODS,
    ForbiddenError,
    NotFoundError,
    TypedResource,
    UnauthorizedError,
    WatchScope,
    pod_ref,
)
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
from springtide.model.node_group import NodeGroup
from springtide.model.provider import Instance, InstanceState, ProviderGroup, ScaleUpFailure
from springtide.wire.k8s.api_resources import EVENTS
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAP, PoolObject, is_own_status
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.config import PlaceholderConfig
from springtide.wire.providers.metadata import LiveObject

SCALE_DOWN_DISABLED: Final = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
SCHEME: Final = "placeholder"
_STATUS: Final = TypedResource(CONFIG_MAPS, msgspec.json.Decoder(dict[str, Any]).decode)
_REFUSED: Final = "NotTriggerScaleUp"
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


class _Reference(Schema, frozen=True):
    uid: str = ""


class _Event(Schema, frozen=True):
    involved_object: _Reference
    reason: str
    message: str = ""
    last_timestamp: str | None = None


class PlaceholderProvider:
    """The instances of a group are its running nodes, and the placeholders that wait for one."""

    def __init__(
        self,
        cluster: KubeCluster,
        groups: Mapping[str, CompanionGroup],
        namespace: str,
        config: PlaceholderConfig,
        warn: Callable[[str], None],
    ) -> None:
        self.managed = groups
        self._cluster = cluster
        self._namespace = namespace
        self._config = config
        self._warn = warn
        self._nodes: Mapping[str, Node] = {}
        self._pending: dict[str, _Placeholder] = {}
        self._finished: list[_Placeholder] = []

    async def pool_objects(self) -> list[PoolObject]:
        """Return Cluster Autoscaler's status. One in any other namespace may be a tenant's."""
        for namespace in dict.fromkeys((self._namespace, "kube-system")):
            name = f"ConfigMap {namespace}/{STATUS_CONFIG_MAP}"
            try:
                value = await self._cluster.read(_STATUS, STATUS_CONFIG_MAP, namespace=namespace)
            except NotFoundError:
                continue
            except UnauthorizedError:
                raise
            except ForbiddenError:
                self._warn(f"The limits in {name} are not seen. Grant get on it.")
                continue
            item = "ConfigMap", value, Origin(source=name)
            if not is_own_status(item):
                return [item]
        return []

    async def groups(self, nodes: Mapping[str, Node]) -> Sequence[ProviderGroup]:
        scope = WatchScope(namespace=self._namespace, labels=OWNED_LABEL)
        pods, members = defaultdict(list), defaultdict(list)
        for pod in await self._cluster.list_objects(PODS, _Placeholder, scope):
            if not pod.metadata.deletion_timestamp:
                node = nodes.get(pod.spec.node_name)
                name = pod.metadata.annotations.get(GROUP_ANNOTATION, "")
                pods["" if node and node.is_stopped else name].append(pod)
        refusals = await self._refusals() if pods else {}
        for node in nodes.values():
            if node.provider_id and not node.is_stopped:
                members[group_name(self.managed, node.labels)].append(node)
        self._nodes, self._pending = nodes, {}
        self._finished = [pod for name in pods.keys() - self.managed.keys() for pod in pods[name]]
        groups = []
        for name, companion in self.managed.items():
            pending, finished = _match(pods[name], members[name])
            self._finished += finished
            instances = list(map(_instance, members[name]))
            for pod in pending:
                key = f"{SCHEME}://{pod.metadata.name}"
                self._pending[key] = pod
                failure = None if pod.spec.node_name else refusals.get(pod.metadata.uid)
                instances.append(Instance(id=key, state=InstanceState.CREATING, failure=failure))
            groups.append(
                ProviderGroup(
                    group=companion.group,
                    target=sum(item.state is not InstanceState.DELETING for item in instances),
                    instances=tuple(instances),
                    variants=companion.variants,
                    is_configured=True,
                )
            )
        return groups

    async def _refusals(self) -> dict[str, ScaleUpFailure]:
        """Return, by UID, why Cluster Autoscaler has last decided to add no node for a pod."""
        events: list[_Event] = []
        try:
            for reason in (_REFUSED, "TriggeredScaleUp"):
                scope = WatchScope(namespace=self._namespace, fields=f"reason={reason}")
                events += await self._cluster.list_objects(EVENTS, _Event, scope)
        except UnauthorizedError:
            raise
        except ForbiddenError:
            self._warn(
                "A refused placeholder is noticed only after --max-node-provision-time. "
                f"Grant list on events in {self._namespace}."
            )
            return {}
        events.sort(key=lambda event: event.last_timestamp or "")
        latest = {event.involved_object.uid: event for event in events}
        return {
            uid: ScaleUpFailure(
                code="placeholderRefused",
                message=f"Cluster Autoscaler refused the placeholder: {event.message}",
            )
            for uid, event in latest.items()
            if event.reason == _REFUSED
        }

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        check_increase(group, count)
        body = self._pod(self.managed[group.name])
        for _ in range(count):
            await self._cluster.create(PODS, body, namespace=self._namespace)

    async def decrease_target(self, group: ProviderGroup, count: int) -> None:
        """Always fails, because every placeholder is an instance."""
        check_decrease(group, count)

    async def delete_instances(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        if not self._pending.keys() >= set(ids):
            raise ProviderError(f"Only the other autoscaler removes nodes of {group.name}.")
        await self._delete([self._pending[key] for key in ids])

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
        nodes = [node for node in self._nodes.values() if group.selects(node.labels)]
        expressions: list[dict[str, Any]] = [
            {"key": key, "operator": "DoesNotExist"} for key in group.absent
        ]
        if hosts := sorted(_host(node) for node in nodes if not node.is_stopped):
            expressions.append({"key": HOSTNAME_LABEL, "operator": "NotIn", "values": hosts})
        if expressions:
            terms = [{"matchExpressions": expressions}]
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
                "tolerations": _tolerations(group.group, nodes),
                "priorityClassName": self._config.priority_class_name,
                "automountServiceAccountToken": False,
            },
        }


def _tolerations(group: NodeGroup, nodes: Sequence[Node]) -> list[dict[str, str]]:
    """Tolerate every taint, but wait for a stopped node until it has been started again."""
    if not any(node.is_stopped for node in nodes):
        return [{"operator": "Exists"}]
    keys = {taint.key for node in (*nodes, group.template) if node for taint in node.taints}
    keys = keys.union(group.ignored_taints) - {SHUTDOWN_TAINT}
    return [{"key": key, "operator": "Exists"} for key in sorted(keys)]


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
