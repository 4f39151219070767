"""Adds the job of the what-if form to a cluster: equal pods of one size."""

from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom.query_selection import (
    QuerySources,
    synthetic_context,
)
from springtide.apps.headroom.synthetic_pods import InvalidAskError, parse_query
from springtide.apps.ui.device_models import DeviceModels, device_models
from springtide.engine.devices.family import DevicePortion, PodResources
from springtide.model.accelerators import accelerator_family
from springtide.model.pod import Owner, Pod
from springtide.state.cluster_state import ClusterState, build_cluster_state
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput

PODS_MAX: Final = 10_000
_NAMESPACE: Final = "what-if"
_OWNER: Final = Owner(kind="Job", name="pods", uid=_NAMESPACE)
_MEMORY_PROBE_MIB: Final = 4096


class NewPods(msgspec.Struct, frozen=True):
    """The `size` of each pod is written as for `headroom --requests`. Any `model` is a `DeviceModel`."""

    size: str
    count: int
    model: str = ""


class DeviceResource(msgspec.Struct, frozen=True):
    """A resource that counts devices, and the one that requests their memory in MiB, if any."""

    name: str
    memory: str


def device_resources(state: ClusterState) -> list[DeviceResource]:
    """Return what the form offers."""
    nodes, resources = state.device_models.nodes, []
    advertised = filter(accelerator_family, state.snapshot.ledger.resources.names.values)
    for name in sorted({*advertised, *nodes.hami_resources, *nodes.plain_resources} - {""}):
        memory = ""
        if name in nodes.hami_resources:
            family = state.families[nodes.family_of[name]]
            portion = family.to_resources(DevicePortion(memory_mib=_MEMORY_PROBE_MIB))
            requests = portion.requests if isinstance(portion, PodResources) else ()
            memory = next((key for key, size in requests if size.value() == _MEMORY_PROBE_MIB), "")
        resources.append(DeviceResource(name, memory))
    return resources


def with_pods(decoded: DecodedInput, pods: NewPods, policies: PlacementPolicies) -> DecodedInput:
    """Add a job of these pods. Raises `InvalidAskError`."""
    state = build_cluster_state(decoded, policies=policies)
    with device_models(decoded, state) as models:
        pod = replace(_pod_of_size(decoded, state, models, pods.size, pods.model), owner=_OWNER)
    added = (
        replace(pod, namespace=_NAMESPACE, name=f"pod-{index}", uid=f"{_NAMESPACE} {index}")
        for index in range(pods.count)
    )
    return replace(decoded, manifests=(*decoded.manifests, *added))


def _pod_of_size(
    decoded: DecodedInput, state: ClusterState, models: DeviceModels, size: str, name: str
) -> Pod:
    sources = QuerySources(
        snapshot=state.snapshot,
        pods=decoded.pods,
        device_models=state.device_models,
        plain=models.plain,
    )
    context = synthetic_context(sources, state.families)
    model = models.named(name) if name else None
    query = parse_query(size, context.without_hami() if model and not model.hami_type else context)
    if query.denied:
        raise InvalidAskError(f"{size}: {query.denied}")
    if query.rows is not None:
        raise InvalidAskError(
            f"{size}: type= selects only HAMi devices in a plan; choose a model instead."
        )
    return models.restricted(query.pod, model) if model else query.pod
