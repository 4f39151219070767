"""Converts and interns pod specs.

Specs are cached by their raw fragments, so only the first replica is converted. `is_manifest`
applies API server defaults: host ports for `hostNetwork` pods, and requests from limits.
"""

from collections.abc import Hashable, Iterable
from functools import partial
from operator import attrgetter
from typing import Final

import msgspec

from springtide.base.selectors import NodeSelectorTerm
from springtide.base.taints import Toleration
from springtide.model.pod import Container, HostPort, PodClaim, PodSpec
from springtide.model.volumes import ClaimVolume, DiskKind, DiskVolume, EphemeralVolume, Volume
from springtide.wire.k8s import schema
from springtide.wire.k8s.class_admission import NEVER
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed, fragment_key, is_present
from springtide.wire.k8s.pod_affinity import to_inter_pod_constraints
from springtide.wire.k8s.pod_defaults import apply_request_defaults
from springtide.wire.k8s.unevaluated import unevaluated_fields

DEFAULT_POOL: Final = "rbd"

RESTART_ALL: Final = "RestartAllContainersOnContainerExits"
USER_NAMESPACES: Final = "UserNamespacesHostNetworkSupport"

_RESTART_ALL_ACTION: Final = "RestartAllContainers"


DEFAULT_SCHEDULER: Final = "default-scheduler"
ALWAYS: Final = "Always"

_CONTAINER_KEY: Final = attrgetter(
    "name", "resources", "ports", "restart_policy", "restart_policy_rules"
)
_LABELS: Final = msgspec.json.Decoder(dict[str, str])
_AFFINITY: Final = msgspec.json.Decoder(schema.Affinity)
_TOLERATIONS: Final = msgspec.json.Decoder(tuple[Toleration, ...])
_PORTS: Final = msgspec.json.Decoder(tuple[schema.ContainerPort, ...])


def to_spec(
    read: schema.PodSpec, parts: DecodeCache, *, path: str = "spec", is_manifest: bool = False
) -> PodSpec:
    """Return the interned model spec, or raise MalformedObjectError."""
    key = _key(read, is_manifest=is_manifest)
    return parts.known_spec(key) or parts.spec(
        key, partial(_convert, read, parts, path=path, is_manifest=is_manifest)
    )


def _convert(read: schema.PodSpec, parts: DecodeCache, *, path: str, is_manifest: bool) -> PodSpec:
    spec = _SpecConverter(read, parts, path=path, is_manifest=is_manifest).spec()
    return apply_request_defaults(spec) if is_manifest else spec


def _key(read: schema.PodSpec, *, is_manifest: bool) -> Hashable:
    """Return a cache key of all relevant fields, without converting them."""
    return fragment_key(
        (
            [*map(_CONTAINER_KEY, read.containers)],
            read.init_containers and [*map(_CONTAINER_KEY, read.init_containers)],
            read.node_selector,
            read.affinity,
            read.tolerations,
            read.topology_spread_constraints,
            read.overhead,
            read.resources,
            read.scheduler_name,
            read.priority,
            read.preemption_policy,
            read.scheduling_gates,
            read.resource_claims,
            # Other volumes have generated names that differ per pod.
            [each for each in read.volumes if each.decides],
            is_manifest,
            read.host_network,
            read.host_users,
        )
    )


class _SpecConverter:
    """Converts one spec, tracking the field path for errors."""

    __slots__ = ("_has_host_ports", "_is_manifest", "_parts", "_path", "_read")

    def __init__(
        self, read: schema.PodSpec, parts: DecodeCache, *, path: str, is_manifest: bool
    ) -> None:
        self._read = read
        self._parts = parts
        self._path = path
        self._is_manifest = is_manifest
        # Stored pods already have their host ports defaulted.
        self._has_host_ports = is_manifest and read.host_network

    def spec(self) -> PodSpec:
        read, path = self._read, self._path
        affinity = self._affinity()
        requests, limits = self._parts.requirements(read.resources, f"{path}.resources")
        neighbours = to_inter_pod_constraints(read, affinity, path=path)
        return PodSpec(
            containers=self._containers(read.containers, "containers"),
            init_containers=self._containers(read.init_containers, "initContainers"),
            overhead=self._parts.quantities(read.overhead, f"{path}.overhead"),
            requests=requests or (),
            limits=limits,
            node_selector=self._node_selector(),
            required_node_terms=_required_terms(affinity.node_affinity),
            tolerations=self._tolerations(),
            scheduler_name=read.scheduler_name or DEFAULT_SCHEDULER,
            priority=read.priority,
            may_preempt=read.preemption_policy != NEVER,
            scheduling_gates=tuple(gate.name for gate in read.scheduling_gates),
            volumes=to_volumes(read.volumes, is_manifest=self._is_manifest),
            required_features=required_features(read),
            neighbours=neighbours,
            device_claims=tuple(map(_device_claim, read.resource_claims)),
            fields=unevaluated_fields(
                read, affinity, neighbours.spread, is_manifest=self._is_manifest
            ),
        )

    def _containers(
        self, containers: tuple[schema.Container, ...], field: str
    ) -> tuple[Container, ...]:
        is_init = field == "initContainers"
        return tuple(
            self._container(each, f"{self._path}.{field}[{index}]", is_init=is_init)
            for index, each in enumerate(containers)
        )

    def _container(self, read: schema.Container, path: str, *, is_init: bool) -> Container:
        requests, limits = self._parts.requirements(read.resources, f"{path}.resources")
        return Container(
            name=read.name,
            requests=requests or (),
            limits=limits,
            host_ports=self._host_ports(read, f"{path}.ports"),
            is_sidecar=is_init and read.restart_policy == ALWAYS,
        )

    def _host_ports(self, read: schema.Container, path: str) -> tuple[HostPort, ...]:
        if not is_present(read.ports):
            return ()
        ports = (
            (self._host_port(port), port) for port in decode_typed(read.ports, _PORTS, path=path)
        )
        return tuple(
            HostPort(
                port=number,
                host_ip=port.host_ip or HostPort(port=0).host_ip,
                protocol=port.protocol or HostPort(port=0).protocol,
            )
            for number, port in ports
            if number > 0
        )

    def _host_port(self, port: schema.ContainerPort) -> int:
        return port.host_port or (port.container_port if self._has_host_ports else 0)

    def _affinity(self) -> schema.Affinity:
        if not is_present(self._read.affinity):
            return schema.Affinity()
        return decode_typed(self._read.affinity, _AFFINITY, path=f"{self._path}.affinity")

    def _node_selector(self) -> tuple[tuple[str, str], ...]:
        if not is_present(self._read.node_selector):
            return ()
        selector = decode_typed(
            self._read.node_selector, _LABELS, path=f"{self._path}.nodeSelector"
        )
        return tuple(sorted(selector.items()))

    def _tolerations(self) -> tuple[Toleration, ...]:
        if not is_present(self._read.tolerations):
            return ()
        return decode_typed(self._read.tolerations, _TOLERATIONS, path=f"{self._path}.tolerations")


def _device_claim(read: schema.PodClaim) -> PodClaim:
    return PodClaim(
        name=read.name,
        claim=read.resource_claim_name or "",
        template=read.resource_claim_template_name or "",
    )


def _required_terms(read: schema.NodeAffinity) -> tuple[NodeSelectorTerm, ...] | None:
    required = read.required_during_scheduling_ignored_during_execution
    if required is None:
        return None
    return tuple(
        NodeSelectorTerm(expressions=term.match_expressions, fields=term.match_fields)
        for term in required.node_selector_terms
    )


def required_features(read: schema.PodSpec) -> tuple[str, ...]:
    """Return the features that kube-scheduler 1.37 infers from a pod's spec, sorted."""
    containers = (*read.containers, *read.init_containers)
    rules = (rule for each in containers for rule in each.restart_policy_rules)
    restarts_all = any(rule.action == _RESTART_ALL_ACTION for rule in rules)
    maps_users = read.host_network and read.host_users is False
    return (
        *((RESTART_ALL,) if restarts_all else ()),
        *((USER_NAMESPACES,) if maps_users else ()),
    )


def to_volumes(read: Iterable[schema.Volume], *, is_manifest: bool) -> tuple[Volume, ...]:
    """Return the volumes that affect filtering, except claims yet to be created."""
    found = (_volume(each, is_manifest=is_manifest) for each in read)
    return tuple(each for each in found if each is not None)


def _volume(read: schema.Volume, *, is_manifest: bool) -> Volume | None:
    if read.persistent_volume_claim is not None:
        claim = read.persistent_volume_claim.claim_name
        return ClaimVolume(claim) if claim else None
    if read.ephemeral is not None:
        return None if is_manifest else EphemeralVolume(read.name)
    return _disk(read, is_manifest=is_manifest)


def _disk(read: schema.Volume, *, is_manifest: bool) -> DiskVolume | None:
    if (gce := read.gce_persistent_disk) is not None:
        return DiskVolume(kind=DiskKind.GCE, name=gce.pd_name, is_read_only=gce.read_only)
    if (aws := read.aws_elastic_block_store) is not None:
        return DiskVolume(kind=DiskKind.AWS, name=aws.volume_id, is_read_only=aws.read_only)
    if (azure := read.azure_disk) is not None:
        return DiskVolume(kind=DiskKind.AZURE, name=azure.disk_name)
    if (iscsi := read.iscsi) is not None:
        return DiskVolume(kind=DiskKind.ISCSI, name=iscsi.iqn, is_read_only=iscsi.read_only)
    if (rbd := read.rbd) is not None:
        return DiskVolume(
            kind=DiskKind.RBD,
            name=rbd.image,
            # Stored pods already have the pool defaulted.
            pool=rbd.pool or (DEFAULT_POOL if is_manifest else ""),
            monitors=rbd.monitors,
            is_read_only=rbd.read_only,
        )
    return None
