"""What every question about an input needs first, and what its answer says of the input."""

from springtide.base.errors import SpringtideError
from springtide.engine.devices.config import DeviceConfigError
from springtide.engine.devices.family import DeviceFamily
from springtide.state import validation
from springtide.state.registry import PlacementPolicies, build_families
from springtide.state.report import InputReport
from springtide.wire.documents import DEVICE_CONFIG, DecodedInput


class InvalidInputError(SpringtideError):
    """Input that decodes but cannot be: it names the file, the field and the remedy."""


def families_of(found: DecodedInput, policies: PlacementPolicies) -> dict[str, DeviceFamily]:
    """Return the device families as the input configures them, or raise `InvalidInput`."""
    try:
        return build_families(found.device_config, policies)
    except DeviceConfigError as fault:
        raise InvalidInputError(
            f"{found.sources.get(DEVICE_CONFIG, DEVICE_CONFIG)}: {fault}"
        ) from fault


def input_report(found: DecodedInput, notes: tuple[str, ...]) -> InputReport:
    """Return what was read, with notes of the caller's."""
    return InputReport(
        objects=sum(found.counts.values()),
        kinds=dict(sorted(found.counts.items())),
        nodes=len(found.nodes),
        pods=len(found.pods) + len(found.manifests),
        skipped=len(found.problems),
        notes=(*found.notes, *validation.missing_node_notes(found), *notes),
    )
