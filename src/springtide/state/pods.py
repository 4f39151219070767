"""Admits and normalizes the input's pods, and partitions them by scheduling state.

Dumps often lack the objects that volume and device claims refer to. Such claims are removed and
reported as not evaluated.
"""

from collections.abc import Container, Hashable, Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, recorded_on
from springtide.engine.scheduler.dra.pod_claims import claim_keys, has_claims, resolve_claims
from springtide.engine.scheduler.framework.scheduling_gates import pre_enqueue
from springtide.engine.scheduler.framework.volume_claims import held_claims, named_disks
from springtide.model.device import DeviceShare
from springtide.model.gang import GANG_SCHEDULER, HELD_REASONS
from springtide.model.ledger import Ledger
from springtide.model.pod import UNSCHEDULABLE, Pod, PodClaim, PodSpec
from springtide.model.problem import InputProblem, Reach
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import DraObjects
from springtide.state.devices.dra_groups import is_at_zero, is_driver_down
from springtide.state.devices.models import DeviceModelSelector
from springtide.state.resource_tolerations import tolerate_extended_resources
from springtide.wire.documents import DecodedInput
from springtide.wire.hami import keys
from springtide.wire.k8s.admission_input import DENIED, ManifestTemplate
from springtide.wire.k8s.unevaluated import CLAIM_VOLUMES

RESOURCE_CLAIMS: Final = "resourceClaims"
_DRA_KINDS: Final = frozenset(
    {"ResourceClaim", "ResourceClaimTemplate", "DeviceClass", "ResourceSlice"}
)


def collect_pods(
    decoded: DecodedInput,
    families: Mapping[str, DeviceFamily],
    problems: list[InputProblem],
    selector: DeviceModelSelector | None = None,
) -> tuple[list[Pod], list[tuple[Pod, str]]]:
    """Return the existing and admitted pods, and the manifests that admission denies."""
    selector = selector or DeviceModelSelector(decoded, families)
    new_pods, denied = admit_new_pods(decoded, selector, problems)
    pods = with_unique_uids([*decoded.pods, *new_pods], problems)
    if decoded.has_all_kinds:
        return pods, denied
    if any(pod.spec.volumes for pod in pods) and _lacks_storage_objects(decoded, problems):
        pods = _without_volume_claims(pods, decoded.storage.new_claims)
    lists_devices = decoded.listed_kinds >= _DRA_KINDS
    if not (
        lists_devices
        or can_evaluate_device_claims(
            pods,
            decoded.device_objects,
            problems,
            needs_slices=not (is_at_zero(decoded) or is_driver_down(decoded)),
        )
    ):
        pods = without_device_claims(pods)
    return pods, denied


def admit_new_pods(
    decoded: DecodedInput, selector: DeviceModelSelector, problems: list[InputProblem]
) -> tuple[list[Pod], list[tuple[Pod, str]]]:
    """Return the manifests as their scheduler would get them, and those that are denied."""
    pods: list[Pod] = []
    denied: list[tuple[Pod, str]] = []
    admission = decoded.admission
    outcomes: dict[Hashable, Pod | str] = {}
    problems.extend(admission.problems)
    for manifest in tolerate_extended_resources(decoded, problems):
        key = manifest.key
        if reason := admission.denials.get(key):
            denied.append((manifest, reason))
            continue
        if key in admission.server_admitted:
            pods.append(manifest)
            continue
        if (shared := template_key(manifest)) not in outcomes:
            outcomes[shared] = _through_webhook(manifest, selector, admission.templates.get(key))
        if isinstance(outcome := outcomes[shared], str):
            denied.append((manifest, f"{DENIED}: {outcome}"))
        else:
            pods.append(replace(manifest, spec=outcome.spec, annotations=outcome.annotations))
    return pods, denied


def template_key(pod: Pod) -> Hashable:
    """Return a key that the new pods of equal templates share, for as long as the pods are alive."""
    return pod.spec, pod.namespace, pod.node_name, id(pod.labels), id(pod.annotations)


def _through_webhook(
    manifest: Pod, selector: DeviceModelSelector, template: ManifestTemplate | None
) -> Pod | str:
    """Return a new pod as HAMi's webhook leaves it, or why the webhook denies it."""
    result = selector.admit(manifest)
    if isinstance(result, Rejection):
        return result.text
    if selector.passes_webhook(result) and (error := _webhook_error(result.node_name, template)):
        return selector.admit_to_stock_plugin(manifest, result) or error
    return result


def _webhook_error(node_name: str, template: ManifestTemplate | None) -> str:
    """Return the field for which HAMi's webhook denies a device pod, with the remedy; else ''."""
    if template is None:
        return ""
    # Imported late to keep start-up fast: most inputs have no manifest.
    from springtide.wire.k8s.pod_admission.plugins import spec_field  # noqa: PLC0415

    spec = spec_field(template)
    for kind in ("initContainers", "containers"):
        for field in spec.select(f"{kind}.*.securityContext.privileged"):
            if field.value is True:
                return f"{field.path}: HAMi's webhook denies privileged device pods; remove it"
    if node_name:
        return (
            f"{spec['nodeName'].path}: HAMi's webhook denies device pods that skip the scheduler; "
            "select the node by its label kubernetes.io/hostname instead"
        )
    return ""


def with_unique_uids(pods: list[Pod], problems: list[InputProblem]) -> list[Pod]:
    """Make UIDs unique; copied manifests often share one."""
    if len({pod.uid for pod in pods}) == len(pods):
        return pods
    seen: set[str] = set()
    unique_pods = []
    for pod in pods:
        if pod.uid in seen:
            problems.append(
                InputProblem(
                    source="",
                    object=f"Pod/{pod.key}",
                    field="metadata.uid",
                    message=f"another pod also has the UID {pod.uid}; both are included",
                )
            )
        unique = pod if pod.uid not in seen else replace(pod, uid=f"{pod.uid} of {pod.key}")
        seen.add(unique.uid)
        unique_pods.append(unique)
    return unique_pods


def _lacks_storage_objects(decoded: DecodedInput, problems: list[InputProblem]) -> bool:
    """Return whether the input lacks objects needed to evaluate the claims that exist."""
    storage, listed = decoded.storage, decoded.listed_kinds
    claims = [claim for key, claim in storage.claims.items() if key not in storage.new_claims]
    if decoded.manifests and claims and all(claim.is_manifest for claim in claims):
        # Claims that are applied with the manifests say nothing about those in the cluster.
        in_use = {key for pod in decoded.pods if pod.spec.volumes for key in held_claims(pod)}
        claims = [claim for claim in claims if claim.key in in_use]
    if not claims:
        return "PersistentVolumeClaim" not in listed
    volumes = storage.volumes.keys() - {storage.claims[key].volume for key in storage.new_claims}
    missing = [
        kind
        for kind, is_missing in (
            ("PersistentVolume", not volumes and any(claim.volume for claim in claims)),
            ("StorageClass", not storage.classes and any(claim.class_name for claim in claims)),
        )
        if is_missing and kind not in listed
    ]
    if missing:
        problems.append(
            InputProblem(
                source="",
                object="PersistentVolumeClaim",
                field="",
                message=f"The input has volume claims, but no {' and no '.join(missing)} object. Add "
                "these objects to evaluate the claims.",
            )
        )
    return bool(missing)


def _without_volume_claims(pods: Iterable[Pod], new_claims: frozenset[str]) -> list[Pod]:
    """Remove the pods' volume claims, unless all are new, and mark the field as not evaluated."""
    unclaimed: dict[PodSpec, PodSpec] = {}
    shared: dict[PodSpec, PodSpec] = {}
    result = []
    for pod in pods:
        if not pod.spec.volumes or (new_claims and new_claims.issuperset(held_claims(pod))):
            result.append(pod)
            continue
        spec = unclaimed.get(pod.spec)
        if spec is None:
            stripped = _strip_volume_claims(pod.spec)
            spec = unclaimed[pod.spec] = shared.setdefault(stripped, stripped)
        result.append(replace(pod, spec=spec))
    return result


def _strip_volume_claims(spec: PodSpec) -> PodSpec:
    disks = named_disks(spec.volumes)
    if len(disks) == len(spec.volumes):
        return spec
    fields = tuple(dict.fromkeys((*spec.fields, CLAIM_VOLUMES)))
    return replace(spec, volumes=disks, fields=fields)


def partition_pods(
    pods: Iterable[Pod], rows: Container[str], devices: DraObjects
) -> tuple[list[tuple[Pod, str]], list[Pod], list[tuple[Pod, str]]]:
    """Return the placed pods with their nodes, the pending pods, and the blocked ones.

    Blocked pods come with a reason. Finished pods are dropped. A nominated pod is both placed and
    blocked: as in Cluster Autoscaler, its capacity stays reserved.
    """
    placed: list[tuple[Pod, str]] = []
    pending: list[Pod] = []
    blocked: list[tuple[Pod, str]] = []
    for pod in pods:
        if pod.is_finished:
            continue
        if node_name := assigned_node(pod):
            placed.append((pod, node_name))
        elif reason := _blocked_reason(pod) or (
            pod.spec.device_claims and missing_claim_reason(pod, devices)
        ):
            blocked.append((pod, reason))
        elif (node_name := _awaited_node(pod)) in rows:
            placed.append((pod, node_name))
            reason = f"is nominated to node {node_name}"
            if pod.scheduled_reason in HELD_REASONS and pod.scheduled_message:
                reason = f"waits for its nominated node: {pod.scheduled_message}"
            blocked.append((pod, reason))
        else:
            pending.append(pod)
    return placed, pending, blocked


def occupied_node(pod: Pod) -> str:
    """Return the node whose capacity a pod holds or has reserved, or an empty string."""
    if pod.is_finished:
        return ""
    return assigned_node(pod) or ("" if _blocked_reason(pod) else _awaited_node(pod))


def _awaited_node(pod: Pod) -> str:
    """Return the nominated node, unless the gang scheduler says that a new one would do too."""
    is_open = pod.scheduled_reason == UNSCHEDULABLE and pod.spec.scheduler_name == GANG_SCHEDULER
    return "" if is_open else pod.nominated_node


def assigned_node(pod: Pod) -> str:
    """Return the node that the pod occupies: where it is bound, or is being bound.

    A pod with a device allocation that is not bound yet holds it, unless the bind has failed or
    the scheduler has put the pod back.
    """
    if pod.node_name:
        return pod.node_name
    is_requeued = (
        pod.scheduled_reason == UNSCHEDULABLE
        or pod.annotations.get(keys.BIND_PHASE) == keys.BIND_FAILED
    )
    return "" if is_requeued else pod.annotations.get(keys.NODE, "")


def _blocked_reason(pod: Pod) -> str:
    """Return what blocks an unbound pod other than capacity, or an empty string."""
    if pod.is_terminating:
        return "is being deleted"
    if pre_enqueue(pod.spec) is not None:
        return f"is blocked by scheduling gates: {' '.join(pod.spec.scheduling_gates)}"
    if pod.is_daemon:
        return "is a DaemonSet pod, which new nodes do not help"
    return ""


def shares_of(
    ledger: Ledger,
    pod: Pod,
    row: int,
    families: Mapping[str, DeviceFamily],
    problems: list[InputProblem],
) -> tuple[tuple[str, tuple[DeviceShare, ...]], ...]:
    """Return the pod's device usage. A malformed allocation closes the node for its family."""
    shares: list[tuple[str, tuple[DeviceShare, ...]]] = []
    for name, family in recorded_on(pod, families).items():
        result = family.decode(pod)
        if isinstance(result, Rejection):
            ledger.close(row, name, pod.uid, result.text)
            problems.append(_unreadable(pod, name, ledger.names[row], result))
        elif result is not None and name in ledger.devices:
            inventory = ledger.devices[name].inventory_at(row)
            if inventory is not None:
                shares.append((name, family.shares(result, inventory)))
    return tuple(shares)


def _unreadable(pod: Pod, family: str, node_name: str, rejection: Rejection) -> InputProblem:
    return InputProblem(
        source="",
        object=f"Pod/{pod.key}",
        field="metadata.annotations",
        message=f"{rejection.text}. Node {node_name} accepts no {family} pods while this pod runs.",
    )


def can_evaluate_device_claims(
    pods: Sequence[Pod],
    objects: DraObjects,
    problems: list[InputProblem],
    *,
    needs_slices: bool = True,
) -> bool:
    """Return whether the input has the objects that device claims need.

    A partial set of them is reported as a problem.
    """
    claiming = [pod for pod in pods if has_claims(pod) and not pod.is_finished]
    if not claiming:
        return True
    names_claims = all(pod.spec.device_claims for pod in claiming)
    if objects.is_empty and names_claims:
        return False
    missing = list(_missing_dra_kinds(claiming, objects))
    if not objects.slices and (needs_slices or any(pod.node_name for pod in claiming)):
        missing.append("ResourceSlice")
    if missing:
        # A pod whose extended resource a DeviceClass supplies has no field to be reported for.
        is_backed = any(item.extended_resource for item in objects.classes.values())
        problems.append(
            InputProblem(
                source="",
                object="ResourceClaim",
                field="",
                is_blocking=is_backed or not names_claims,
                reach=Reach(is_stored=True),
                message=f"Pods claim devices, but the input has no {' and no '.join(missing)} "
                "object. Add these objects to evaluate the claims.",
            )
        )
    return not missing


def without_device_claims(pods: Iterable[Pod]) -> list[Pod]:
    """Remove the pods' device claims and mark the field as not evaluated."""
    unclaimed: dict[PodSpec, PodSpec] = {}
    result = []
    for pod in pods:
        if not pod.spec.device_claims:
            result.append(pod)
            continue
        spec = unclaimed.get(pod.spec)
        if spec is None:
            fields = tuple(dict.fromkeys((*pod.spec.fields, RESOURCE_CLAIMS)))
            spec = unclaimed[pod.spec] = replace(pod.spec, device_claims=(), fields=fields)
        result.append(replace(pod, spec=spec))
    return result


def missing_claim_reason(pod: Pod, objects: DraObjects) -> str:
    """Describe the missing claim that blocks the pod, or return an empty string."""
    error = resolve_claims(pod, objects).error
    return f"is waiting for its claims: {error}" if error else ""


def _missing_dra_kinds(pods: Sequence[Pod], objects: DraObjects) -> Iterable[str]:
    claims = [(pod, claim) for pod in pods for claim in pod.spec.device_claims]
    if not objects.claims and any(map(claim_keys, pods)):
        yield "ResourceClaim"
    if not objects.templates and any(not _claim_exists(pod, claim) for pod, claim in claims):
        yield "ResourceClaimTemplate"
    if not objects.classes:
        yield "DeviceClass"


def _claim_exists(pod: Pod, claim: PodClaim) -> bool:
    """Return whether the claim already exists, rather than being generated later."""
    return bool(claim.claim) or any(name == claim.name for name, _ in pod.made_claims)
