"""The device families and the report section that are derived from an input."""

from springtide.base.errors import SpringtideError
from springtide.engine.devices.config import DeviceConfigError
from springtide.engine.devices.family import DeviceFamily
from springtide.state import validation
from springtide.state.registry import PlacementPolicies, build_families
from springtide.state.report import InputReport
from springtide.wire.documents import DEVICE_CONFIG, DecodedInput


class InvalidInputError(SpringtideError):
    """The input decodes but is invalid; the message names file, field and remedy."""


def families_of(found: DecodedInput, policies: PlacementPolicies) -> dict[str, DeviceFamily]:
    """Build the device families from the input's configuration, or raise `InvalidInputError`."""
    try:
        return build_families(found.device_config, policies)
    except DeviceConfigError as error:
        raise InvalidInputError(
            f"{found.sources.get(DEVICE_CONFIG, DEVICE_CONFIG)}: {error}"
        ) from error


def input_report(found: DecodedInput, notes: tuple[str, ...]) -> InputReport:
    """Summarize the input, appending the caller's notes."""
    return InputReport(
        objects=sum(found.counts.values()),
        kinds=dict(sorted(found.counts.items())),
        nodes=len(found.nodes),
        pods=len(found.pods) + len(found.manifests),
        skipped=len(found.problems),
        notes=(*found.notes, *validation.missing_node_notes(found), *notes),
    )
