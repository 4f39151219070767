"""Adds hypothetical pods to a cluster: of one size, or from a pasted manifest."""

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
from springtide.state.inputs import InvalidInputError
from springtide.state.pod_owners import workload_name
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, admit, decode
from springtide.wire.k8s.kinds import API_KINDS
from springtide.wire.source import InputSource

PODS_MAX: Final = 10_000
MANIFEST_BYTES_MAX: Final = 256 * 1024
_NAMESPACE: Final = "what-if"
_OWNER: Final = Owner(kind="Job", name="pods", uid=_NAMESPACE)
_SOURCE: Final = "the manifest"
_KINDS: Final = frozenset(
    {"Pod", "PodGroup", "PersistentVolumeClaim", "ResourceClaim", "ResourceClaimTemplate"}
    | {"Service", "ServiceAccount", "Namespace"}
    | {kind.name for kind in API_KINDS if kind.field == "workloads"}
)
"""What a job brings along. Other kinds that are read would change the cluster itself."""
_MEMORY_PROBE_MIB: Final = 4096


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


def with_pods(
    decoded: DecodedInput, size: str, count: int, model: str, policies: PlacementPolicies
) -> DecodedInput:
    """Add a job of `count` pods, sized as for `headroom`. Raises `InvalidAskError`."""
    state = build_cluster_state(decoded, policies=policies)
    with device_models(decoded, state) as models:
        pod = replace(_pod_of_size(decoded, state, models, size, model), owner=_OWNER)
    pods = (
        replace(pod, namespace=_NAMESPACE, name=f"pod-{index}", uid=f"{_NAMESPACE} {index}")
        for index in range(count)
    )
    return replace(decoded, manifests=(*decoded.manifests, *pods))


def with_manifest(decoded: DecodedInput, text: bytes) -> DecodedInput:
    """Add the workloads of a YAML or JSON manifest. Raises a `SpringtideError` if it is invalid."""
    added = decode([InputSource(_SOURCE, text)])
    _check(added, decoded)
    added = admit(added, cluster=decoded)
    before, devices = decoded.admission, decoded.device_objects
    return replace(
        decoded,
        manifests=(*decoded.manifests, *added.manifests),
        workloads={**decoded.workloads, **added.workloads},
        pod_groups=(*decoded.pod_groups, *added.pod_groups),
        custom_objects=(*decoded.custom_objects, *added.custom_objects),
        storage=added.storage,
        device_objects=replace(
            devices,
            claims={**added.device_objects.claims, **devices.claims},
            templates={**devices.templates, **added.device_objects.templates},
        ),
        admission=replace(
            added.admission,
            templates={**before.templates, **added.admission.templates},
            submitted=(),
            denials={**before.denials, **added.admission.denials},
            problems=(*before.problems, *added.admission.problems),
        ),
        sources={**decoded.sources, **added.sources},
        problems=(*decoded.problems, *added.problems),
        notes=(*decoded.notes, *added.notes),
    )


def _check(added: DecodedInput, cluster: DecodedInput) -> None:
    """Reject what only a command can combine with the cluster's own objects."""
    custom = {item.resource.kind for item in added.custom_objects}
    others = sorted(added.counts.keys() - added.ignored.keys() - _KINDS - custom)
    names = {key[1:] for key in cluster.workloads} | {
        tuple(workload_name(pod).split("/")) for pod in (*cluster.pods, *cluster.manifests)
    }
    new_names = {key[1:] for key in added.workloads} | {
        ("Pod", pod.namespace, pod.name) for pod in added.manifests
    }
    remedy = "pass the manifest to `springtide plan` as a file."
    if others:
        error = f"it has a {others[0]}, which is no workload. Remove it, or {remedy}"
    elif added.pods:
        error = f"pod {added.pods[0].key} is a stored object. Remove its uid and status."
    elif existing := sorted(names & new_names):
        error = f"{'/'.join(existing[0])} exists already. Rename it, or {remedy}"
    elif len(added.manifests) > PODS_MAX:
        error = f"it has more than {PODS_MAX:,} pods. Lower their number, or {remedy}"
    elif not added.manifests:
        error = next(
            (f"{item.object}, {item.field}: {item.message}" for item in added.problems),
            "it creates no pod. Paste a workload.",
        )
    else:
        return
    raise InvalidInputError(f"Cannot use {_SOURCE}: {error}")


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
