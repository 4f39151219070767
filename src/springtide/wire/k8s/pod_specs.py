"""Converts and interns pod specs.

Specs are cached by their raw fragments, so only the first replica is converted. `is_manifest`
applies API server defaults: host ports for `hostNetwork` pods, and requests from limits.
"""

from collections.abc import Iterable
from functools import partial
from operator import attrgetter
from typing import Any, Final

import msgspec

from springtide.base.records import fields_except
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


def _key_fields(struct: type[msgspec.Struct], *left_out: str) -> tuple[str, ...]:
    unread = [
        field.name for field in msgspec.structs.fields(struct) if field.default is schema.UNREAD
    ]
    return fields_except(struct, *unread, *left_out)


# The fields that are left out often differ between pods that are scheduled alike.
_CONTAINER_FIELDS: Final = _key_fields(
    schema.Container, "image", "command", "args", "env", "security_context", "startup_probe"
)
_SPEC_FIELDS: Final = _key_fields(
    schema.PodSpec,
    "containers",
    "init_containers",
    "volumes",
    "node_name",
    "workload_ref",
    "scheduling_group",
)
_CONTAINER_KEY: Final = attrgetter(*_CONTAINER_FIELDS)
_SPEC_KEY: Final = attrgetter(*_SPEC_FIELDS)
_Values = tuple[Any, ...]
_LABELS: Final = msgspec.json.Decoder(dict[str, str])
_AFFINITY: Final = msgspec.json.Decoder(schema.Affinity)
_TOLERATIONS: Final = msgspec.json.Decoder(tuple[schema.Toleration, ...])
_SPREAD: Final = msgspec.json.Decoder(tuple[schema.TopologySpreadConstraint, ...])
_CLAIMS: Final = msgspec.json.Decoder(schema.ContainerClaims)
_PORTS: Final = msgspec.json.Decoder(tuple[schema.ContainerPort, ...])


def to_spec(
    spec: schema.PodSpec, cache: DecodeCache, *, path: str = "spec", is_manifest: bool = False
) -> PodSpec:
    """Return the interned model spec, or raise MalformedObjectError."""
    parts = (
        _SPEC_KEY(spec),
        [*map(_CONTAINER_KEY, spec.containers)],
        spec.init_containers and [*map(_CONTAINER_KEY, spec.init_containers)],
        # Other volumes have generated names that differ per pod.
        [volume for volume in spec.volumes if volume.affects_filtering],
        is_manifest,
    )
    key = fragment_key(parts)
    return cache.cached_spec(key) or cache.spec(key, partial(_convert, parts, cache, path))


def _convert(parts: _Values, cache: DecodeCache, path: str) -> PodSpec:
    """Convert the parts of a cache key. A field that the key lacks cannot reach the result."""
    values, containers, init_containers, volumes, is_manifest = parts
    keyed = schema.PodSpec(
        **dict(zip(_SPEC_FIELDS, values, strict=True)),
        containers=tuple(map(_keyed_container, containers)),
        init_containers=tuple(map(_keyed_container, init_containers)),
        volumes=tuple(volumes),
    )
    spec = _SpecConverter(keyed, cache, path=path, is_manifest=is_manifest).spec()
    return apply_request_defaults(spec) if is_manifest else spec


def _keyed_container(values: _Values) -> schema.Container:
    return schema.Container(**dict(zip(_CONTAINER_FIELDS, values, strict=True)))


class _SpecConverter:
    """Converts one spec, tracking the field path for errors."""

    __slots__ = (
        "_cache",
        "_claim_users",
        "_has_host_ports",
        "_is_manifest",
        "_path",
        "_spec",
        "_unknown",
    )

    def __init__(
        self, spec: schema.PodSpec, cache: DecodeCache, *, path: str, is_manifest: bool
    ) -> None:
        self._spec = spec
        self._cache = cache
        self._path = path
        self._is_manifest = is_manifest
        self._claim_users: dict[str, list[str]] = {}
        self._unknown = [*spec.unknown_fields]
        # Stored pods already have their host ports defaulted.
        self._has_host_ports = is_manifest and spec.host_network

    def spec(self) -> PodSpec:
        spec, path = self._spec, self._path
        affinity = self._decode(spec.affinity, _AFFINITY, "affinity") or schema.Affinity()
        spread = self._decode(
            spec.topology_spread_constraints, _SPREAD, "topologySpreadConstraints"
        )
        requests, limits = self._cache.requirements(spec.resources, f"{path}.resources")
        self._decode(spec.resources, _CLAIMS, "resources")
        neighbours = to_inter_pod_constraints(affinity, spread or (), path=path)
        return PodSpec(
            init_containers=self._containers(spec.init_containers, "initContainers"),
            containers=self._containers(spec.containers, "containers"),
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
            unknown_fields=tuple(self._unknown),
        )

    def _decode[T](
        self, raw: msgspec.Raw, decoder: msgspec.json.Decoder[T], field: str
    ) -> T | None:
        """Decode a part of the spec, if it is present, and keep the paths of its unknown fields."""
        if not is_present(raw):
            return None
        unknown: list[str] = []
        value = decode_typed(raw, decoder, path=f"{self._path}.{field}", unknown=unknown)
        for path in unknown:
            self._unknown.append(field + path if path.startswith("[") else f"{field}.{path}")
        return value

    def _containers(
        self, containers: tuple[schema.Container, ...], field: str
    ) -> tuple[Container, ...]:
        is_init = field == "initContainers"
        return tuple(
            self._container(container, f"{field}[{index}]", is_init=is_init)
            for index, container in enumerate(containers)
        )

    def _container(self, container: schema.Container, field: str, *, is_init: bool) -> Container:
        path = f"{self._path}.{field}.resources"
        requests, limits = self._cache.requirements(container.resources, path)
        if resources := self._decode(container.resources, _CLAIMS, f"{field}.resources"):
            for claim in resources.claims:
                self._claim_users.setdefault(claim.name, []).append(container.name)
        if requests is None:
            # An API server always stores these, so only a hand-written pod omits them.
            requests = tuple(pair for pair in limits if is_extended_resource(pair[0]))
        return Container(
            name=container.name,
            requests=requests,
            limits=limits,
            host_ports=self._host_ports(container, f"{field}.ports"),
            is_sidecar=is_init and container.restart_policy == ALWAYS,
        )

    def _device_claim(self, claim: schema.PodClaim) -> PodClaim:
        return PodClaim(
            name=claim.name,
            claim=claim.resource_claim_name or "",
            template=claim.resource_claim_template_name or "",
            containers=tuple(dict.fromkeys(self._claim_users.get(claim.name, ()))),
        )

    def _host_ports(self, container: schema.Container, field: str) -> tuple[HostPort, ...]:
        declared = self._decode(container.ports, _PORTS, field)
        if not declared:
            return ()
        ports = ((self._host_port(port), port) for port in declared)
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

    def _node_selector(self) -> tuple[tuple[str, str], ...]:
        selector = self._decode(self._spec.node_selector, _LABELS, "nodeSelector")
        return tuple(sorted(selector.items())) if selector else ()

    def _tolerations(self) -> tuple[Toleration, ...]:
        entries = self._decode(self._spec.tolerations, _TOLERATIONS, "tolerations") or ()
        return tuple(
            [
                Toleration(key=t.key, operator=t.operator, value=t.value, effect=t.effect)
                for t in entries
            ]
        )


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
