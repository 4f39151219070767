"""Scales the MachineDeployments and MachinePools that have Cluster Autoscaler's annotations."""

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.edge.cluster import (
    ClusterError,
    ConflictError,
    ForbiddenError,
    MetadataPatch,
    NotFoundError,
    ObjectRef,
    TypedResource,
    WatchScope,
)
from springtide.edge.kube import KubeCluster
from springtide.edge.providers.checks import check_decrease, check_delete, check_increase
from springtide.edge.providers.port import ProviderError, frozen_group
from springtide.model.node import Node
from springtide.model.provider import ErrorClass, InstanceState, ProviderGroup
from springtide.wire import strict
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.origin import Origin
from springtide.wire.pools.cluster_api import MachineObject, read_machine_group
from springtide.wire.providers.cluster_api import (
    DELETE_MACHINE,
    DELETE_MARK,
    MAX_SIZE,
    PREFIX,
    Machine,
    Scalable,
    to_group,
)
from springtide.wire.validation import without_nulls

_API_GROUP: Final = "cluster.x-k8s.io"
_SCALE_ATTEMPTS: Final = 5
_SCALABLE: Final = msgspec.json.Decoder(Scalable)


class DiscoverySpec(msgspec.Struct, frozen=True):
    """One value of `--node-group-auto-discovery`."""

    scope: WatchScope = WatchScope()
    cluster_name: str = ""


class ClusterApiProvider:
    """`cluster` is the management cluster. Groups are named `Kind/namespace/name`."""

    def __init__(
        self, cluster: KubeCluster, specs: Sequence[DiscoverySpec], warn: Callable[[str], None]
    ) -> None:
        self._cluster = cluster
        self._specs = specs
        self._warn = warn
        self._resources: dict[str, ApiResource] = {}
        self._machines: dict[str, list[Machine]] = {}

    async def groups(self, nodes: Mapping[str, Node]) -> Sequence[ProviderGroup]:
        if (machines := await self._resource("Machine")) is None:
            raise ProviderError(
                "Cluster API is not installed. Pass the management cluster's kubeconfig as --cloud-config."
            )
        scalables = {name: (scalable, body) async for name, scalable, body in self._scalables()}
        clusters = {(s.metadata.namespace, s.spec.cluster_name) for s, _ in scalables.values()}
        if not clusters:
            self._warn(f"No selected MachineDeployment or MachinePool is annotated {MAX_SIZE}.")
            return []
        if len(clusters) > 1:
            raise ProviderError(
                f"The groups belong to several clusters ({', '.join(sorted(map('/'.join, clusters)))}). "
                "Select one with --node-group-auto-discovery=clusterapi:namespace=NAMESPACE,clusterName=NAME."
            )
        namespace, cluster_name = clusters.pop()
        scope = WatchScope(namespace=namespace, labels=f"{PREFIX}cluster-name={cluster_name}")
        self._machines = defaultdict(list)
        listed = await self._cluster.list_objects(machines, Machine, scope)
        for machine in listed:
            self._machines[machine.group].append(machine)
        # Those of the control plane show whose an empty group is.
        members = frozenset(machine.id for machine in listed if machine.has_joined)
        names = frozenset({f"{namespace}/{cluster_name}"})
        if await self._is_paused(namespace, cluster_name):
            scalables = {name: (s.paused(), body) for name, (s, body) in scalables.items()}
        groups = []
        for name, (scalable, body) in scalables.items():
            try:
                templates = await self._infrastructure(body, namespace)
                group = self._group(name, scalable, body, templates)
                groups.append(replace(group, cluster_names=names, cluster_members=members))
            except (InvalidDocumentError, ClusterError) as error:
                groups.append(frozen_group(name, error))
        return groups

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        check_increase(group, count)
        await self._scale(group, count)

    async def decrease_target(self, group: ProviderGroup, count: int) -> None:
        check_decrease(group, count)
        await self._mark(group, ())
        await self._scale(group, -count)

    async def delete_instances(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        check_delete(group, ids)
        await self._mark(group, ids)
        await self._scale(group, -len(ids))

    def _group(
        self, name: str, scalable: Scalable, body: Any, templates: Mapping[str, MachineObject]
    ) -> ProviderGroup:
        """Convert a group, without its description if only that is invalid."""
        kind, origin, machines = body["kind"], Origin(source=name), self._machines[name]
        try:
            pool = read_machine_group(kind, body, origin, templates)
            return to_group(scalable, pool, machines, self._warn)
        except InvalidDocumentError as error:
            annotations = scalable.metadata.annotations
            sizes = {key: text for key, text in annotations.items() if key.startswith(PREFIX)}
            body = body | {"metadata": body["metadata"] | {"annotations": sizes}}
            pool = replace(read_machine_group(kind, body, origin, {}), template=TemplateEntry())
            group = to_group(scalable, pool, machines, self._warn)
            return replace(group, template_error=str(error))

    async def _scalables(self) -> AsyncIterator[tuple[str, Scalable, Any]]:
        for kind in ("MachineDeployment", "MachinePool"):
            if (resource := await self._resource(kind)) is None:
                continue
            for spec in self._specs:
                for item in await self._cluster.list_objects(resource, dict, spec.scope):
                    body = without_nulls(item)
                    scalable = msgspec.convert(body, Scalable)
                    is_selected = spec.cluster_name in {"", scalable.spec.cluster_name}
                    if is_selected and scalable.metadata.annotations.get(MAX_SIZE, "0") != "0":
                        yield (
                            f"{kind}/{scalable.metadata.namespace}/{scalable.metadata.name}",
                            scalable,
                            body,
                        )

    async def _is_paused(self, namespace: str, name: str) -> bool:
        """Return whether a Cluster is paused. If it cannot be read, the groups' conditions tell."""
        if (resource := await self._resource("Cluster")) is None:
            return False
        try:
            typed = TypedResource(resource, _SCALABLE.decode)
            return (await self._cluster.read(typed, name, namespace=namespace)).is_paused
        except (ForbiddenError, NotFoundError) as error:
            self._warn(f"Only the groups' Paused conditions show whether {name} is paused: {error}")
            return False

    async def _infrastructure(self, body: Any, namespace: str) -> dict[str, MachineObject]:
        """Return a group's machine template by its key. It may state the size of a node."""
        reference = body["spec"]["template"]["spec"]["infrastructureRef"]
        kind, name = reference["kind"], reference["name"]
        api_group = reference.get("apiGroup") or reference.get("apiVersion", "").partition("/")[0]
        if (resource := await self._resource(kind, api_group)) is None:
            return {}
        try:
            typed = TypedResource(resource, msgspec.json.decode)
            value = await self._cluster.read(typed, name, namespace=namespace)
        except (ForbiddenError, NotFoundError) as error:
            self._warn(f"Scaling from zero needs capacity annotations or the template: {error}")
            return {}
        template = strict.read(without_nulls(value), MachineObject, origin=Origin(source=name))
        return {template.key(kind): template}

    async def _resource(self, kind: str, api_group: str = _API_GROUP) -> ApiResource | None:
        if kind not in self._resources:
            resource = ApiResource(
                kind=kind,
                plural=f"{kind.lower()}s",
                group=api_group,
                versions=("v1beta2", "v1beta1", "v1alpha1"),
                is_optional=True,
            )
            if served := await self._cluster.discover(resource):
                self._resources[kind] = served
        return self._resources.get(kind)

    async def _mark(self, group: ProviderGroup, ids: Collection[str]) -> None:
        """Select these Machines for deletion, and unselect those of an interrupted attempt."""
        deleting = {i.id for i in group.instances if i.state is InstanceState.DELETING}
        for machine in self._machines[group.name]:
            is_chosen, metadata = machine.id in ids, machine.metadata
            if machine.id in deleting or is_chosen == machine.is_marked:
                continue
            target = ObjectRef(
                resource=self._resources["Machine"],
                namespace=metadata.namespace,
                name=metadata.name,
                uid=metadata.uid,
            )
            mark = {DELETE_MACHINE: DELETE_MARK if is_chosen else None}
            await self._cluster.patch(target, MetadataPatch(annotations=mark))

    async def _scale(self, group: ProviderGroup, delta: int) -> None:
        kind, namespace, name = group.name.split("/")
        target = ObjectRef(resource=self._resources[kind], namespace=namespace, name=name)
        typed = TypedResource(target.resource, _SCALABLE.decode)
        for _ in range(_SCALE_ATTEMPTS):
            current = await self._cluster.read(typed, name, namespace=namespace)
            if current.spec.replicas != group.target:
                break
            # Status updates change the version too.
            with suppress(ConflictError):
                version = current.metadata.resource_version
                await self._cluster.scale(replace(target, version=version), group.target + delta)
                return
        raise ProviderError(
            f"The size of {group.name} changed concurrently.", kind=ErrorClass.CONFLICT
        )
