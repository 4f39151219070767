"""Compares the DeviceProfiles of an input with its nodes."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Final

from springtide.apps.profiles.report import NodeVerdict, ProfileReport, ProfilesReport, Verdict
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.profiles.comparison import RegisteredDevices, compare_inventory
from springtide.engine.profiles.matching import annotated_profile, matching_names
from springtide.engine.profiles.node_status import expected_devices
from springtide.model.device import Device
from springtide.model.device_profile import DeviceProfile, FamilyDevices, unknown_vendor_error
from springtide.model.node import Node
from springtide.model.problem import InputProblem
from springtide.state.inputs import families_of, input_report
from springtide.state.registry import PlacementPolicies
from springtide.state.report import problem_reports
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


def run(found: DecodedInput) -> ProfilesReport:
    """Check all profiles. Raises `InvalidInputError` for an invalid device configuration."""
    families = families_of(found, PlacementPolicies())
    usable = {
        each.name: each for each in found.profiles if not unknown_vendor_error(each, families)
    }
    on = _by_profile(found.nodes, usable, families)
    reports = sorted(
        [
            *(_report(each, on.get(each.name, ()), found.sources) for each in usable.values()),
            *_invalid(found, families),
        ],
        key=lambda each: each.name,
    )
    others = [each for each in found.problems if not each.object.startswith(_KIND)]
    return ProfilesReport(
        summary=_summary(reports),
        agrees=all(each.verdict not in FAILING_VERDICTS for each in reports),
        profiles=tuple(reports),
        input=input_report(found, ()),
        problems=problem_reports(others),
    )


def registered_devices(node: Node, families: Mapping[str, DeviceFamily]) -> RegisteredDevices:
    """Return what a node registers, by family."""
    answers = ((name, each.inventory(node)) for name, each in families.items())
    return {name: each for name, each in answers if each is not None}


def describe_devices(devices: FamilyDevices) -> str:
    """Summarize runs of equal devices, as in `8 × NVIDIA-A100-SXM4-80GB`."""
    runs = ((len(list(run)), kind) for _, own in devices for kind, run in groupby(own, key=_short))
    return ", ".join(f"{count} × {kind}" for count, kind in runs)


def _short(device: Device) -> str:
    return device.type


def _by_profile(
    nodes: Sequence[Node],
    usable: Mapping[str, DeviceProfile],
    families: Mapping[str, DeviceFamily],
) -> dict[str, list[NodeVerdict]]:
    found: dict[str, list[NodeVerdict]] = {}
    for node in nodes:
        own = annotated_profile(node)
        names = (own,) if own else matching_names(usable, node)[:1]
        for name in names:
            if name in usable:
                verdict = _verdict(usable[name], node, registered_devices(node, families))
                found.setdefault(name, []).append(verdict)
    return found


def _verdict(profile: DeviceProfile, node: Node, own: RegisteredDevices) -> NodeVerdict:
    comparison = compare_inventory(expected_devices(profile), own)
    return NodeVerdict(
        node=node.name, verdict=Verdict(comparison.outcome.value), why=comparison.text
    )


def _report(
    profile: DeviceProfile, nodes: Sequence[NodeVerdict], sources: Mapping[str, str]
) -> ProfileReport:
    first = min(nodes, key=lambda each: _WORST_FIRST.index(each.verdict), default=None)
    verdict = Verdict.NO_NODES if first is None else first.verdict
    return ProfileReport(
        name=profile.name,
        source=sources.get(f"{_KIND}/{profile.name}", ""),
        verdict=verdict,
        why="" if first is None or not first.why else f"on {first.node} {first.why}",
        devices=describe_devices(profile.devices),
        node_selector=str(profile.selector),
        homogeneity=profile.homogeneity.value,
        on_mismatch=profile.on_mismatch.value,
        registration_timeout_s=profile.registration_timeout_s,
        degraded=profile.degraded,
        nodes=tuple(nodes),
    )


def _invalid(found: DecodedInput, families: Mapping[str, DeviceFamily]) -> Iterator[ProfileReport]:
    """Yield the profiles that are invalid or conflict with each other."""
    for problem in found.problems:
        if problem.object.startswith(_KIND):
            yield _unusable(problem)
    for profile in found.profiles:
        if error := unknown_vendor_error(profile, families):
            name = f"{_KIND}/{profile.name}"
            field = "spec.devices[].vendor"
            source = found.sources.get(name, "")
            yield _unusable(InputProblem(source=source, object=name, field=field, message=error))


def _unusable(problem: InputProblem) -> ProfileReport:
    name = problem.object.removeprefix(_KIND).removeprefix("/").strip()
    why = f"{problem.field}: {problem.message}" if problem.field else problem.message
    return ProfileReport(name=name, source=problem.source, verdict=Verdict.INVALID, why=why)


def _summary(reports: Sequence[ProfileReport]) -> str:
    if not reports:
        return "There is no device profile in the input."
    differing = sum(each.verdict in FAILING_VERDICTS - {Verdict.INVALID} for each in reports)
    invalid = sum(each.verdict is Verdict.INVALID for each in reports)
    counted = f"{len(reports)} device {'profile' if len(reports) == 1 else 'profiles'}"
    findings = [
        f"{differing} with mismatched nodes" if differing else "",
        f"{invalid} invalid" if invalid else "",
    ]
    parts = [each for each in findings if each]
    if not parts:
        return f"{counted}: no node differs."
    return f"{counted}: {', and '.join(parts)}."
