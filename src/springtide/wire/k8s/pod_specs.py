"""Converts and interns pod specs.

Specs are cached by their raw fragments, so only the first replica is converted. `is_manifest`
applies API server defaults: host ports for `hostNetwork` pods, and requests from limits.
"""

from collections.abc import Hashable, Iterable
from functools import partial
from operator import attrgetter
from typing import Final

import msgspec

from springtide.base.resource_names import is_extended_resource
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
_CLAIMS: Final = msgspec.json.Decoder(schema.ContainerClaims)
_PORTS: Final = msgspec.json.Decoder(tuple[schema.ContainerPort, ...])


def to_spec(
    spec: schema.PodSpec, cache: DecodeCache, *, path: str = "spec", is_manifest: bool = False
) -> PodSpec:
    """Return the interned model spec, or raise MalformedObjectError."""
    key = _key(spec, is_manifest=is_manifest)
    return cache.cached_spec(key) or cache.spec(
        key, partial(_convert, spec, cache, path=path, is_manifest=is_manifest)
    )


def _convert(obj: schema.PodSpec, cache: DecodeCache, *, path: str, is_manifest: bool) -> PodSpec:
    spec = _SpecConverter(obj, cache, path=path, is_manifest=is_manifest).spec()
    return apply_request_defaults(spec) if is_manifest else spec


def _key(spec: schema.PodSpec, *, is_manifest: bool) -> Hashable:
    """Return a cache key of all relevant fields, without converting them."""
    return fragment_key(
        (
            [*map(_CONTAINER_KEY, spec.containers)],
            spec.init_containers and [*map(_CONTAINER_KEY, spec.init_containers)],
            spec.node_selector,
            spec.affinity,
            spec.tolerations,
            spec.topology_spread_constraints,
            spec.overhead,
            spec.resources,
            spec.scheduler_name,
            spec.priority,
            spec.preemption_policy,
            spec.scheduling_gates,
            spec.resource_claims,
            # Other volumes have generated names that differ per pod.
            [volume for volume in spec.volumes if volume.affects_filtering],
            is_manifest,
            spec.host_network,
            spec.host_users,
        )
    )


class _SpecConverter:
    """Converts one spec, tracking the field path for errors."""

    __slots__ = ("_cache", "_has_host_ports", "_is_manifest", "_path", "_spec")

    def __init__(
        self, spec: schema.PodSpec, cache: DecodeCache, *, path: str, is_manifest: bool
    ) -> None:
        self._spec = spec
        self._cache = cache
        self._path = path
        self._is_manifest = is_manifest
        # Stored pods already have their host ports defaulted.
        self._has_host_ports = is_manifest and spec.host_network

    def spec(self) -> PodSpec:
        spec, path = self._spec, self._path
        affinity = self._affinity()
        requests, limits = self._cache.requirements(spec.resources, f"{path}.resources")
        neighbours = to_inter_pod_constraints(spec, affinity, path=path)
        return PodSpec(
            containers=self._containers(spec.containers, "containers"),
            init_containers=self._containers(spec.init_containers, "initContainers"),
            overhead=self._cache.quantities(spec.overhead, f"{path}.overhead"),
            requests=requests or (),
            limits=limits,
            node_selector=self._node_selector(),
            required_node_terms=_required_terms(affinity.node_affinity),
            tolerations=self._tolerations(),
            scheduler_name=spec.scheduler_name or DEFAULT_SCHEDULER,
            priority=spec.priority,
            may_preempt=spec.preemption_policy != NEVER,
            scheduling_gates=tuple(gate.name for gate in spec.scheduling_gates),
            volumes=to_volumes(spec.volumes, is_manifest=self._is_manifest),
            required_features=required_features(spec),
            neighbours=neighbours,
            device_claims=tuple(map(self._device_claim, spec.resource_claims)),
            fields=unevaluated_fields(
                spec, affinity, neighbours.spread, is_manifest=self._is_manifest
            ),
        )

    def _containers(
        self, containers: tuple[schema.Container, ...], field: str
    ) -> tuple[Container, ...]:
        is_init = field == "initContainers"
        return tuple(
            self._container(container, f"{self._path}.{field}[{index}]", is_init=is_init)
            for index, container in enumerate(containers)
        )

    def _container(self, container: schema.Container, path: str, *, is_init: bool) -> Container:
        requests, limits = self._cache.requirements(container.resources, f"{path}.resources")
        if requests is None:
            # An API server always stores these, so only a hand-written pod omits them.
            requests = tuple(pair for pair in limits if is_extended_resource(pair[0]))
        return Container(
            name=container.name,
            requests=requests,
            limits=limits,
            host_ports=self._host_ports(container, f"{path}.ports"),
            is_sidecar=is_init and container.restart_policy == ALWAYS,
        )

    def _device_claim(self, claim: schema.PodClaim) -> PodClaim:
        return PodClaim(
            name=claim.name,
            claim=claim.resource_claim_name or "",
            template=claim.resource_claim_template_name or "",
            containers=(
                *self._users(claim.name, self._spec.init_containers, "initContainers"),
                *self._users(claim.name, self._spec.containers, "containers"),
            ),
        )

    def _users(
        self, claim: str, containers: tuple[schema.Container, ...], field: str
    ) -> Iterable[str]:
        for index, container in enumerate(containers):
            if is_present(container.resources):
                path = f"{self._path}.{field}[{index}].resources"
                used = decode_typed(container.resources, _CLAIMS, path=path).claims
                if any(entry.name == claim for entry in used):
                    yield container.name

    def _host_ports(self, container: schema.Container, path: str) -> tuple[HostPort, ...]:
        if not is_present(container.ports):
            return ()
        ports = (
            (self._host_port(port), port)
            for port in decode_typed(container.ports, _PORTS, path=path)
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
        if not is_present(self._spec.affinity):
            return schema.Affinity()
        return decode_typed(self._spec.affinity, _AFFINITY, path=f"{self._path}.affinity")

    def _node_selector(self) -> tuple[tuple[str, str], ...]:
        if not is_present(self._spec.node_selector):
            return ()
        selector = decode_typed(
            self._spec.node_selector, _LABELS, path=f"{self._path}.nodeSelector"
        )
        return tuple(sorted(selector.items()))

    def _tolerations(self) -> tuple[Toleration, ...]:
        if not is_present(self._spec.tolerations):
            return ()
        return decode_typed(self._spec.tolerations, _TOLERATIONS, path=f"{self._path}.tolerations")


def _required_terms(affinity: schema.NodeAffinity) -> tuple[NodeSelectorTerm, ...] | None:
    required = affinity.required_during_scheduling_ignored_during_execution
    if required is None:
        return None
    return tuple(
        NodeSelectorTerm(expressions=term.match_expressions, fields=term.match_fields)
        for term in required.node_selector_terms
    )


def required_features(spec: schema.PodSpec) -> tuple[str, ...]:
    """Return the features that kube-scheduler 1.37 infers from a pod's spec, sorted."""
    containers = (*spec.containers, *spec.init_containers)
    rules = (rule for entry in containers for rule in entry.restart_policy_rules)
    restarts_all = any(rule.action == _RESTART_ALL_ACTION for rule in rules)
    maps_users = spec.host_network and spec.host_users is False
    return (
        *((RESTART_ALL,) if restarts_all else ()),
        *((USER_NAMESPACES,) if maps_users else ()),
    )


def to_volumes(volumes: Iterable[schema.Volume], *, is_manifest: bool) -> tuple[Volume, ...]:
    """Return the volumes that affect filtering, except claims yet to be created."""
    converted = (_volume(volume, is_manifest=is_manifest) for volume in volumes)
    return tuple(volume for volume in converted if volume is not None)


def _volume(volume: schema.Volume, *, is_manifest: bool) -> Volume | None:
    if volume.persistent_volume_claim is not None:
        claim = volume.persistent_volume_claim.claim_name
        return ClaimVolume(claim) if claim else None
    if volume.ephemeral is not None:
        return None if is_manifest else EphemeralVolume(volume.name)
    return _disk(volume, is_manifest=is_manifest)


def _disk(volume: schema.Volume, *, is_manifest: bool) -> DiskVolume | None:
    if (gce := volume.gce_persistent_disk) is not None:
        return DiskVolume(kind=DiskKind.GCE, name=gce.pd_name, is_read_only=gce.read_only)
    if (aws := volume.aws_elastic_block_store) is not None:
        return DiskVolume(kind=DiskKind.AWS, name=aws.volume_id, is_read_only=aws.read_only)
    if (azure := volume.azure_disk) is not None:
        return DiskVolume(kind=DiskKind.AZURE, name=azure.disk_name)
    if (iscsi := volume.iscsi) is not None:
        return DiskVolume(kind=DiskKind.ISCSI, name=iscsi.iqn, is_read_only=iscsi.read_only)
    if (rbd := volume.rbd) is not None:
        return DiskVolume(
            kind=DiskKind.RBD,
            name=rbd.image,
            # Stored pods already have the pool defaulted.
            pool=rbd.pool or (DEFAULT_POOL if is_manifest else ""),
            monitors=rbd.monitors,
            is_read_only=rbd.read_only,
        )
    return None
