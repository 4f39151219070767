"""Compares the DeviceProfiles of an input with its nodes."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Final

from springtide.apps.profiles.report import NodeVerdict, ProfileReport, ProfilesReport, Verdict
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.profiles.comparison import RegisteredDevices, compare_inventory
from springtide.engine.profiles.matching import annotated_profile, matching_names
from springtide.engine.profiles.node_status import expected_devices
from springtide.engine.scheduler.dra.cards import idle_cards
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.model.device import Device, Inventory
from springtide.model.device_profile import DeviceProfile, FamilyDevices, unknown_vendor_error
from springtide.model.node import Node
from springtide.model.problem import InputProblem
from springtide.model.resource_slices import ResourceSlice
from springtide.state.inputs import families_of, input_report
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.sections import problem_reports
from springtide.wire.documents import DecodedInput

FAILING_VERDICTS: Final = frozenset({Verdict.MISMATCH, Verdict.MALFORMED, Verdict.INVALID})
_WORST_FIRST: Final = (
    Verdict.MALFORMED,
    Verdict.MISMATCH,
    Verdict.UNREGISTERED,
    Verdict.EXCEEDS,
    Verdict.VERIFIED,
)
_KIND: Final = "DeviceProfile"


def run(decoded: DecodedInput) -> ProfilesReport:
    """Check all profiles. Raises `InvalidInputError` for an invalid device configuration."""
    families = families_of(decoded, PlacementPolicies())
    usable = {
        profile.name: profile
        for profile in decoded.profiles
        if not unknown_vendor_error(profile, families)
    }
    verdicts = _by_profile(
        decoded.nodes, usable, families, slices_by_node(decoded.device_objects.slices.values())
    )
    reports = sorted(
        [
            *(
                _report(profile, verdicts.get(profile.name, ()), decoded.sources)
                for profile in usable.values()
            ),
            *_invalid(decoded, families),
        ],
        key=lambda report: report.name,
    )
    others = [problem for problem in decoded.problems if problem.kind != _KIND]
    return ProfilesReport(
        summary=_summary(reports),
        agrees=all(report.verdict not in FAILING_VERDICTS for report in reports),
        profiles=tuple(reports),
        input=input_report(decoded, ()),
        problems=problem_reports(others),
    )


def registered_devices(node: Node, families: Mapping[str, DeviceFamily]) -> RegisteredDevices:
    """Return what a node registers, by family."""
    inventories = ((name, family.inventory(node)) for name, family in families.items())
    return {name: inventory for name, inventory in inventories if inventory is not None}


def describe_devices(devices: FamilyDevices) -> str:
    """Summarize runs of equal devices, as in `8 × NVIDIA-A100-SXM4-80GB`."""
    runs = (
        (len(list(run)), kind)
        for _, members in devices
        for kind, run in groupby(members, key=_device_type)
    )
    return ", ".join(f"{count} × {kind}" for count, kind in runs)


def _device_type(device: Device) -> str:
    return device.type


def _by_profile(
    nodes: Sequence[Node],
    usable: Mapping[str, DeviceProfile],
    families: Mapping[str, DeviceFamily],
    slices: Mapping[str, tuple[ResourceSlice, ...]],
) -> dict[str, list[NodeVerdict]]:
    verdicts: dict[str, list[NodeVerdict]] = {}
    for node in nodes:
        annotated = annotated_profile(node)
        names = (annotated,) if annotated else matching_names(usable, node)[:1]
        for name in names:
            if name in usable:
                registered = registered_devices(node, families)
                if usable[name].device_slices:
                    published = _dra_devices(slices.get(node.name, ()))
                    registered = {driver: Inventory(driver, cards) for driver, cards in published}
                verdict = _verdict(usable[name], node, registered)
                verdicts.setdefault(name, []).append(verdict)
    return verdicts


def _dra_devices(slices: tuple[ResourceSlice, ...]) -> FamilyDevices:
    """Return the cards in these slices by driver, with what a profile says of them."""
    return tuple(
        (driver, tuple(Device(id="", type=card.type, memory_mib=card.memory_mib) for card in cards))
        for driver, cards in groupby(idle_cards(slices), key=lambda card: card.driver)
    )


def _verdict(profile: DeviceProfile, node: Node, registered: RegisteredDevices) -> NodeVerdict:
    expected = _dra_devices(profile.device_slices) or expected_devices(profile)
    comparison = compare_inventory(expected, registered)
    return NodeVerdict(
        node=node.name, verdict=Verdict(comparison.outcome.value), why=comparison.text
    )


def _report(
    profile: DeviceProfile, nodes: Sequence[NodeVerdict], sources: Mapping[str, str]
) -> ProfileReport:
    worst = min(nodes, key=lambda node: _WORST_FIRST.index(node.verdict), default=None)
    verdict = Verdict.NO_NODES if worst is None else worst.verdict
    return ProfileReport(
        name=profile.name,
        source=sources.get(f"{_KIND}/{profile.name}", ""),
        verdict=verdict,
        why="" if worst is None or not worst.why else f"on {worst.node} {worst.why}",
        devices=describe_devices(_dra_devices(profile.device_slices) or profile.devices),
        node_selector=str(profile.selector),
        homogeneity=profile.homogeneity.value,
        on_mismatch=profile.on_mismatch.value,
        registration_timeout_s=profile.registration_timeout_s,
        degraded=profile.degraded,
        nodes=tuple(nodes),
    )


def _invalid(
    decoded: DecodedInput, families: Mapping[str, DeviceFamily]
) -> Iterator[ProfileReport]:
    """Yield the profiles that are invalid or conflict with each other."""
    for problem in decoded.problems:
        if problem.kind == _KIND:
            yield _unusable(problem)
    for profile in decoded.profiles:
        if error := unknown_vendor_error(profile, families):
            name = f"{_KIND}/{profile.name}"
            field = "spec.devices[].vendor"
            source = decoded.sources.get(name, "")
            yield _unusable(InputProblem(source=source, object=name, field=field, message=error))


def _unusable(problem: InputProblem) -> ProfileReport:
    why = f"{problem.field}: {problem.message}" if problem.field else problem.message
    return ProfileReport(name=problem.name, source=problem.source, verdict=Verdict.INVALID, why=why)


def _summary(reports: Sequence[ProfileReport]) -> str:
    if not reports:
        return "There is no device profile in the input."
    differing = sum(report.verdict in FAILING_VERDICTS - {Verdict.INVALID} for report in reports)
    invalid = sum(report.verdict is Verdict.INVALID for report in reports)
    counted = f"{len(reports)} device {'profile' if len(reports) == 1 else 'profiles'}"
    findings = [
        f"{differing} with mismatched nodes" if differing else "",
        f"{invalid} invalid" if invalid else "",
    ]
    parts = [finding for finding in findings if finding]
    if not parts:
        return f"{counted}: no node differs."
    return f"{counted}: {', and '.join(parts)}."
