"""Requests nodes from Cluster Autoscaler, GKE or AKS with pods that need a new node each.

The pods are the only record of a request, so a restart loses nothing. Those in the autoscaler's own
namespace always count, because an upgrade finds them there.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from itertools import product
from typing import Any, Final

import msgspec

from springtide.base.annotations import ANCHOR_LABEL, FILLER_LABEL, GROUP_ANNOTATION, OWNED_LABEL
from springtide.base.taints import DELETION_TAINT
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
from springtide.edge.providers.companion import CompanionGroup, group_name, protect_nodes
from springtide.edge.providers.placeholder_pods import (
    OwnedPod,
    anchor_pod,
    filler_pod,
    hostname,
    placeholder_pod,
)
from springtide.edge.providers.port import ProviderError
from springtide.model.node import Node
from springtide.model.node_protection import SCALE_DOWN_DISABLED
from springtide.model.provider import Instance, InstanceState, ProviderGroup, ScaleUpFailure
from springtide.wire.k8s.api_resources import EVENTS, ApiResource
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAP, PoolObject, is_own_status
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import Schema
from springtide.wire.providers.config import PlaceholderConfig
from springtide.wire.providers.metadata import LiveObject

SCHEME: Final = "placeholder"
_STATUS: Final = TypedResource(CONFIG_MAPS, msgspec.json.Decoder(dict[str, Any]).decode)
_OWNER: Final = TypedResource(
    ApiResource(kind="ClusterRole", plural="clusterroles", group="rbac.authorization.k8s.io"),
    msgspec.json.Decoder(LiveObject).decode,
)
_REFUSED: Final = "NotTriggerScaleUp"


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
        self._home = config.namespace or namespace
        self._namespaces: list[str] = []
        """All that have our pods, if some are not at home."""
        self._config = config
        self._warn = warn
        self._nodes: Mapping[str, Node] = {}
        self._pending: dict[str, OwnedPod] = {}
        self._finished: list[OwnedPod] = []
        self._has_anchors = False
        self._rivals: dict[str, CompanionGroup] = {}
        """The nodes whose copies could take a placeholder."""
        self._early: set[str] = set()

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
        pods, members = defaultdict(list), defaultdict(list)
        self._has_anchors = False
        for pod in await self._owned_pods():
            if pod.metadata.labels.keys() & {ANCHOR_LABEL, FILLER_LABEL}:
                self._has_anchors = True
                continue
            node = nodes.get(pod.spec.node_name)
            name = pod.metadata.annotations.get(GROUP_ANNOTATION, "")
            pods["" if node and node.is_stopped else name].append(pod)
        decisions = await self._decisions() if pods else {}
        for node in nodes.values():
            if node.provider_id and not node.is_stopped:
                members[group_name(self.managed, node.labels)].append(node)
        self._nodes, self._pending, self._rivals, self._early = nodes, {}, {}, set()
        self._finished = [pod for name in pods.keys() - self.managed.keys() for pod in pods[name]]
        groups = []
        for name, companion in self.managed.items():
            pending, finished, binding = _match(pods[name], members[name])
            self._finished += finished
            if pending:
                # A placeholder that is about to be bound still fills its node's copy itself.
                self._rivals |= {
                    n.name: companion for n in members[name] if hostname(n) not in binding
                }
                self._early |= _early_nodes(pending, members[name], decisions)
            instances = list(map(_instance, members[name]))
            for pod in pending:
                key = f"{SCHEME}://{pod.metadata.name}"
                self._pending[key] = pod
                failure = None if pod.spec.node_name else _refusal(decisions.get(pod.metadata.uid))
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

    async def _owned_pods(self) -> list[OwnedPod]:
        pods: list[OwnedPod] = []
        for namespace in dict.fromkeys((self._home, self._namespace)):
            scope = WatchScope(namespace=namespace, labels=OWNED_LABEL)
            pods += await self._cluster.list_objects(PODS, OwnedPod, scope)
        is_split = any(pod.metadata.namespace != self._home for pod in pods)
        self._namespaces = [self._home, self._namespace] if is_split else []
        return [pod for pod in pods if not pod.metadata.deletion_timestamp]

    async def _decisions(self) -> dict[str, _Event]:
        """Return, by UID, what Cluster Autoscaler has last decided for a pod."""
        events: list[_Event] = []
        namespaces = self._namespaces or [self._home]
        try:
            for namespace, reason in product(namespaces, (_REFUSED, "TriggeredScaleUp")):
                scope = WatchScope(namespace=namespace, fields=f"reason={reason}")
                events += await self._cluster.list_objects(EVENTS, _Event, scope)
        except UnauthorizedError:
            raise
        except ForbiddenError:
            self._warn(
                "A refused placeholder is noticed only after --max-node-provision-time. "
                f"Grant list on events in {' and '.join(namespaces)}."
            )
            return {}
        events.sort(key=lambda event: event.last_timestamp or "")
        return {event.involved_object.uid: event for event in events}

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        check_increase(group, count)
        companion = self.managed[group.name]
        body = placeholder_pod(
            companion,
            self._nodes_of(companion),
            self._config,
            owner_uid=await self._owner_uid(),
            rivals=self._namespaces,
        )
        for _ in range(count):
            await self._cluster.create(PODS, body, namespace=self._home)

    async def _owner_uid(self) -> str:
        """It is read each time, because a pod that names a replaced owner is deleted at once."""
        if not (name := self._config.owner_cluster_role):
            return ""
        try:
            return (await self._cluster.read(_OWNER, name)).metadata.uid
        except (ForbiddenError, NotFoundError) as error:
            self._warn(f"Placeholders get no owner: {error}")
            return ""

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

    async def fill_copies(self, starting: Collection[str]) -> None:
        """Keep an anchor and a filler for each `starting` node that could take a placeholder."""
        rivals = {name: self._rivals[name].group.name for name in starting if name in self._rivals}
        groups = {group for name, group in rivals.items() if name in self._early}
        wanted = {self._nodes[name].uid: name for name, group in rivals.items() if group in groups}
        if not wanted and not self._has_anchors:
            return
        # 1. Create the anchors first, and delete them last: a filler without one buys a node.
        pods = await self._owned_pods()
        if missing := wanted.keys() - {pod.metadata.labels.get(ANCHOR_LABEL) for pod in pods}:
            for uid in sorted(missing):
                body = anchor_pod(self._nodes[wanted[uid]], self._config)
                await self._cluster.create(PODS, body, namespace=self._home)
            pods = await self._owned_pods()
        unfilled, obsolete = _anchors(pods, wanted)

        # 2. Keep one filler for each anchor, unless it fits a node that has started since.
        for pod in pods:
            if FILLER_LABEL not in pod.metadata.labels:
                continue
            anchor = unfilled.get(pod.metadata.labels[FILLER_LABEL])
            if anchor and self._started_hosts(anchor, starting) <= pod.excluded_hosts():
                del unfilled[anchor.metadata.uid]
            else:
                await self._delete([pod])
        await self._delete(obsolete)

        # 3. Add the missing fillers only now, so that no copy ever has two.
        for anchor in unfilled.values():
            group = self._rivals[anchor.spec.node_name]
            body = filler_pod(
                anchor, group, self._nodes_of(group), self._config, rivals=self._namespaces
            )
            await self._cluster.create(PODS, body, namespace=self._home)

    def _started_hosts(self, anchor: OwnedPod, starting: Collection[str]) -> set[str]:
        nodes = self._nodes_of(self._rivals[anchor.spec.node_name])
        return {hostname(n) for n in nodes if n.name not in starting and not n.is_stopped}

    async def _delete(self, pods: Sequence[OwnedPod]) -> None:
        for pod in pods:
            with suppress(NotFoundError):
                target = pod_ref(pod.metadata.namespace, pod.metadata.name, uid=pod.metadata.uid)
                await self._cluster.delete(target, grace_s=0)

    def _nodes_of(self, group: CompanionGroup) -> list[Node]:
        return [node for node in self._nodes.values() if group.selects(node.labels)]


def _anchors(
    pods: Sequence[OwnedPod], node_uids: Collection[str]
) -> tuple[dict[str, OwnedPod], list[OwnedPod]]:
    """Return one live anchor for each of these nodes, by its own UID, and those to delete."""
    remaining, live, obsolete = set(node_uids), {}, []
    for pod in pods:
        node_uid = pod.metadata.labels.get(ANCHOR_LABEL, "")
        if node_uid in remaining:
            remaining.remove(node_uid)
            # One that the kubelet has rejected repels nothing. It stays, as the next would fail too.
            if pod.status.phase not in {"Failed", "Succeeded"}:
                live[pod.metadata.uid] = pod
        elif node_uid:
            obsolete.append(pod)
    return live, obsolete


def _refusal(event: _Event | None) -> ScaleUpFailure | None:
    if event is None or event.reason != _REFUSED:
        return None
    message = f"Cluster Autoscaler refused the placeholder: {event.message}"
    return ScaleUpFailure(code="placeholderRefused", message=message)


def _early_nodes(
    pending: Sequence[OwnedPod], nodes: Sequence[Node], decided: Collection[str]
) -> set[str]:
    """Return the nodes that have joined before a placeholder was created, or decided on.

    Its event alone proves no node: one that a copy had taken may get the node that it has caused.
    """
    is_decided = all(pod.metadata.uid in decided for pod in pending)
    older = {host for pod in pending for host in pod.excluded_hosts()}
    return {node.name for node in nodes if not is_decided or hostname(node) in older}


def _match(
    pods: Sequence[OwnedPod], nodes: Sequence[Node]
) -> tuple[list[OwnedPod], list[OwnedPod], set[str]]:
    """Return the placeholders without a node, those to delete, and the hosts about to get one."""
    hosts = {node.name: hostname(node) for node in nodes}
    used_hosts = {hosts.get(pod.spec.node_name) for pod in pods}
    pending, contested, binding = [], set(), set[str]()
    for pod in sorted(pods, key=lambda p: p.metadata.creation_timestamp):
        if pod.spec.node_name in hosts:
            continue
        allowed = set() if pod.spec.node_name else set(hosts.values()) - pod.excluded_hosts()
        contested |= allowed
        if free := allowed - used_hosts - binding:
            binding.add(min(free))  # kube-scheduler is about to bind it.
        else:
            pending.append(pod)
    # A placeholder stays while a pending one could take its node instead of causing a new one.
    settled = {name for name, host in hosts.items() if host not in contested}
    return pending, [pod for pod in pods if pod.spec.node_name in settled], binding


def _instance(node: Node) -> Instance:
    is_deleting = any(taint.key == DELETION_TAINT for taint in node.taints)
    state = InstanceState.DELETING if is_deleting else InstanceState.RUNNING
    return Instance(id=node.provider_id, state=state)
