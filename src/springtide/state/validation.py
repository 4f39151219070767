"""Finds input that the API server would reject, and dangling references.

Filters treat such input as kube-scheduler does: an invalid term matches no node, and a missing
claim blocks its pod. That is rarely intended, so each finding is reported with file, object, field
and remedy, once for identical pods.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Final

from springtide.base.formatting import join_truncated
from springtide.engine.scheduler.framework.volume_claims import held_claims
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem, Reach
from springtide.model.resource_claims import ClaimContent, ExactRequest
from springtide.model.storage import WAIT_FOR_FIRST_CONSUMER, StorageObjects, VolumeClaim
from springtide.state.devices.config_keys import ignored_keys_in_use
from springtide.vendors.nvidia import geometries, mig
from springtide.vendors.nvidia.config import FAMILY_NAME
from springtide.wire.cel import CelEvaluator
from springtide.wire.documents import DEVICE_CONFIG, DecodedInput
from springtide.wire.k8s.spec_validation import (
    FieldProblem,
    check_node_terms,
    check_selector,
    check_spec,
)

SelectorField = tuple[str, str, Sequence[str]]
"""An object, a field path and its CEL expressions."""


BINDING_MODES: Final = ("Immediate", WAIT_FOR_FIRST_CONSUMER)


def validate_input(decoded: DecodedInput) -> Iterator[InputProblem]:
    """Yield the problems of the input, each with its source file."""
    for name, errors in _objects(decoded):
        for field, message in errors:
            source = decoded.sources.get(name, "")
            yield InputProblem(source=source, object=name, field=field, message=message)


def missing_node_notes(decoded: DecodedInput) -> tuple[str, ...]:
    """Return a note on pods whose nodes are missing from the input."""
    node_names = {node.name for node in decoded.nodes}
    count = sum(
        bool(pod.node_name) and pod.node_name not in node_names and not pod.is_finished
        for pod in decoded.pods
    )
    if not count:
        return ()
    subject = (
        "1 pod runs on a node that is" if count == 1 else f"{count} pods run on nodes that are"
    )
    return (f"{subject} not in the input. Add the Node objects.",)


def _objects(decoded: DecodedInput) -> Iterator[tuple[str, Iterator[FieldProblem]]]:
    denied = decoded.admission.denials
    pods = (*decoded.pods, *(pod for pod in decoded.manifests if pod.key not in denied))
    yield from _check_pods(pods)
    for daemon in decoded.daemon_sets:
        yield f"DaemonSet/{daemon.key}", _with_prefix("spec.template.spec", check_spec(daemon.spec))
    storage = decoded.storage
    pending = [pod for pod in pods if not pod.node_name and not pod.is_finished]
    if storage.claims:
        yield from _check_references(pending, storage)
    yield from _check_storage(storage)


def _check_pods(pods: Iterable[Pod]) -> Iterator[tuple[str, Iterator[FieldProblem]]]:
    first: dict[int, Pod] = {}
    counts = Counter(id(pod.spec) for pod in pods)
    for pod in pods:
        first.setdefault(id(pod.spec), pod)
    for key, pod in first.items():
        yield f"Pod/{pod.key}", _with_prefix("spec", check_spec(pod.spec), others=counts[key] - 1)


def _with_prefix(
    path: str, errors: Iterable[FieldProblem], *, others: int = 0
) -> Iterator[FieldProblem]:
    suffix = (
        f" This also affects {others} other pods."
        if others > 1
        else " This also affects 1 other pod." * others
    )
    return ((f"{path}.{field}", f"{message}{suffix}") for field, message in errors)


def _check_references(
    pods: Iterable[Pod], storage: StorageObjects
) -> Iterator[tuple[str, Iterator[FieldProblem]]]:
    """Yield the dangling volume references of pending pods."""
    seen: set[str] = set()
    for pod in pods:
        for key in held_claims(pod):
            claim = storage.claims.get(key)
            if claim is None:
                yield (
                    f"Pod/{pod.key}",
                    iter([_absent("spec.volumes", "PersistentVolumeClaim", key)]),
                )
            elif key not in seen:
                seen.add(key)
                yield f"PersistentVolumeClaim/{key}", _check_claim(claim, storage)


def _check_claim(claim: VolumeClaim, storage: StorageObjects) -> Iterator[FieldProblem]:
    if claim.volume and storage.volumes and claim.volume not in storage.volumes:
        yield _absent("spec.volumeName", "PersistentVolume", claim.volume)
    is_known = not claim.class_name or claim.class_name in storage.classes
    if not claim.is_bound and storage.classes and not is_known:
        yield _absent("spec.storageClassName", "StorageClass", claim.class_name)


def _absent(field: str, kind: str, name: str) -> FieldProblem:
    return field, f"there is no {kind} {name!r} in the input; add it, or correct the name."


def _check_storage(storage: StorageObjects) -> Iterator[tuple[str, Iterator[FieldProblem]]]:
    for key, claim in storage.claims.items():
        yield f"PersistentVolumeClaim/{key}", check_selector(claim.selector, "spec.selector")
    for name, volume in storage.volumes.items():
        path = "spec.nodeAffinity.required.nodeSelectorTerms"
        yield f"PersistentVolume/{name}", check_node_terms(volume.node_terms or (), path)
    for name, storage_class in storage.classes.items():
        yield f"StorageClass/{name}", _check_binding_mode(storage_class.binding_mode)
    for capacity in storage.capacities:
        name = f"CSIStorageCapacity/{capacity.namespace}/{capacity.name}"
        yield name, check_selector(capacity.nodes, "nodeTopology")


def _check_binding_mode(mode: str | None) -> Iterator[FieldProblem]:
    if mode not in BINDING_MODES:
        cause = "it is missing" if mode is None else f"{mode!r} is not allowed"
        yield "volumeBindingMode", f"{cause}; use {' or '.join(BINDING_MODES)}."


def missing_geometries(decoded: DecodedInput, ledger: Ledger) -> Iterator[InputProblem]:
    """Yield one problem for all nodes whose cards depend on `knownMigGeometries`."""
    columns = ledger.devices.get(FAMILY_NAME)
    if decoded.device_config is not None or columns is None or columns.modes.find(mig.MODE) is None:
        return
    names = sorted(
        name
        for name, row in ledger.rows.items()
        if (inventory := columns.inventory_at(row))
        and any(map(geometries.uses_geometries, inventory.devices))
    )
    if names:
        first = f"Node/{names[0]}"
        yield InputProblem(
            source=decoded.sources.get(first, ""),
            object=first,
            message=f"{geometries.MISSING}. Add it to the input to evaluate {join_truncated(names)}.",
            is_blocking=True,
            reach=Reach(is_stored=True, nodes=tuple(names), devices_only=True),
        )


def ignored_config_keys(decoded: DecodedInput) -> Iterator[InputProblem]:
    """Warn of the keys that stop no pod. An unknown vendor is reported with the pods that need it."""
    pods = chain(decoded.pods, decoded.manifests)
    for key in ignored_keys_in_use(decoded.device_config, decoded.nodes, pods):
        if not key.is_vendor:
            source = decoded.sources.get(DEVICE_CONFIG, "")
            yield InputProblem(source=source, object=DEVICE_CONFIG, message=key.warning)


def validate_device_selectors(
    decoded: DecodedInput, selectors: CelEvaluator
) -> Iterator[InputProblem]:
    """Report each CEL selector that does not compile, once instead of per device."""
    if not any(pod.spec.device_claims for pod in (*decoded.pods, *decoded.manifests)):
        return
    for name, path, expressions in _device_selectors(decoded):
        for index, expression in enumerate(expressions):
            error = selectors.compile_error(expression)
            if error is not None:
                yield InputProblem(
                    source=decoded.sources.get(name, ""),
                    object=name,
                    field=f"{path}.selectors[{index}].cel.expression",
                    message=f"{error}. The API server would reject this; correct it.",
                )


def _device_selectors(decoded: DecodedInput) -> Iterator[SelectorField]:
    objects = decoded.device_objects
    for name, device_class in objects.classes.items():
        yield f"DeviceClass/{name}", "spec", device_class.selectors
    for key, claim in objects.claims.items():
        yield from _claim_selectors(f"ResourceClaim/{key}", "spec", claim.content)
    for key, template in objects.templates.items():
        yield from _claim_selectors(f"ResourceClaimTemplate/{key}", "spec.spec", template.content)


def _claim_selectors(name: str, path: str, content: ClaimContent) -> Iterator[SelectorField]:
    for index, entry in enumerate(content.requests):
        request = f"{path}.devices.requests[{index}]"
        if isinstance(entry, ExactRequest):
            yield name, f"{request}.exactly", entry.request.selectors
            continue
        for position, alternative in enumerate(entry.alternatives):
            yield name, f"{request}.firstAvailable[{position}]", alternative.selectors
