"""The device families and the report section that are derived from an input."""

from collections.abc import Collection, Iterator

from msgspec import UNSET

from springtide.base.annotations import NODE
from springtide.base.errors import SpringtideError
from springtide.engine.devices.config import DeviceConfigError
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.state import validation
from springtide.state.devices.models import HAMI_SCHEDULER
from springtide.state.registry import PlacementPolicies, build_families
from springtide.state.reporting.sections import InputReport
from springtide.state.reporting.text import abridge
from springtide.state.resource_tolerations import toleration_notes
from springtide.vendors import nvidia
from springtide.wire.documents import DEVICE_CONFIG, DecodedInput


class InvalidInputError(SpringtideError):
    """The input decodes but is invalid; the message names file, field and remedy."""


def families_of(decoded: DecodedInput, policies: PlacementPolicies) -> dict[str, DeviceFamily]:
    """Build the device families from the input's configuration, or raise `InvalidInputError`."""
    try:
        families = build_families(decoded.device_config, policies)
    except DeviceConfigError as error:
        raise InvalidInputError(
            f"{decoded.sources.get(DEVICE_CONFIG, DEVICE_CONFIG)}: {error}"
        ) from error
    if policies.device_model == "hami":
        return families
    hami_specs = {
        pod.spec
        for pod in (*decoded.pods, *decoded.manifests)
        if pod.spec.scheduler_name == HAMI_SCHEDULER or NODE in pod.annotations
    }
    requested = {name for spec in hami_specs for name in resource_names(spec)}
    # AWS ships its own extender for Neuron devices. Only HAMi's also manages shared GPU memory.
    for extender in decoded.scheduler.configuration.extenders if decoded.scheduler else ():
        managed = {resource.name for resource in extender.managed_resources}
        if not managed.isdisjoint(families[nvidia.FAMILY.name].quota_factors()):
            requested |= managed
    return {
        name: type(family)(())
        if isinstance(family, StandardFamily) and _is_plain_family(family, decoded, requested)
        else family
        for name, family in families.items()
    }


def _is_plain_family(family: StandardFamily, decoded: DecodedInput, requested: set[str]) -> bool:
    """Return whether a family's resources are ordinary extended resources in this cluster.

    Nodes look the same with and without HAMi if it derives their devices from the capacity that a
    stock device plugin advertises. Such a family applies only if something else points to HAMi.
    """
    if not family.has_stock_plugin or not any(entry.capacity for entry in family.registrations()):
        return False
    if decoded.device_config or any(
        family.name in dict(profile.devices) for profile in decoded.profiles
    ):
        return False
    return family.resource_names().isdisjoint(requested)


def input_report(
    decoded: DecodedInput,
    notes: tuple[str, ...],
    *,
    subjects: Collection[str] = (),
    starts_new_pods: bool = True,
) -> InputReport:
    """Summarize the input, appending the caller's notes, which count as used.

    `subjects` are the groups that the answer grows and the keys of the pods that it evaluates.
    Only one that `starts_new_pods` depends on
    what is assumed of their admission.
    """
    own = (*validation.missing_node_notes(decoded), *notes)
    admission = (*decoded.admission.notes, *toleration_notes(decoded))
    every = (*decoded.notes, *own, *admission)
    used = (*_used_notes(decoded, subjects), *own, *(admission if starts_new_pods else ()))
    return InputReport(
        objects=sum(decoded.counts.values()),
        kinds=dict(sorted(decoded.counts.items())),
        nodes=len(decoded.nodes),
        pods=len(decoded.pods) + len(decoded.manifests),
        skipped=len(decoded.problems),
        notes=every,
        used_notes=UNSET if used == every else used,
    )


def _used_notes(decoded: DecodedInput, subjects: Collection[str]) -> Iterator[str]:
    """Yield the input's notes, with each assumption narrowed to these subjects."""
    for note in decoded.notes:
        assumption = decoded.assumptions.get(note)
        if assumption is None:
            yield note
        elif names := {name for key, name in assumption.subjects.items() if key in subjects}:
            yield f"{assumption.statement}: {abridge(names)}."
