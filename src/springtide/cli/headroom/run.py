"""Runs `springtide headroom` and prints its report."""

import sys
from typing import Literal, assert_never

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.headroom import HeadroomReport, HeadroomRequest, QueryKind, run
from springtide.cli.headroom import chart as headroom_chart
from springtide.cli.headroom import rows, svg, table
from springtide.cli.input import admit_to, read_input
from springtide.cli.options import ClusterOptions
from springtide.cli.output import formats
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.terminal import Terminal, standard_output
from springtide.cli.output.warning import print_problems
from springtide.edge.files import read, write
from springtide.edge.machine import MachineClock
from springtide.model.device_model import DeviceModelOption
from springtide.model.pod import Pod
from springtide.state.registry import PlacementPolicies
from springtide.state.reporter import NULL_REPORTER, Reporter
from springtide.wire.documents import DecodedInput, decode

__all__ = ["HeadroomArgs", "HeadroomOutput", "QueryKind", "build_report", "execute"]


class HeadroomArgs(msgspec.Struct, frozen=True, kw_only=True):
    paths: tuple[str, ...]
    requests: tuple[str, ...] = ()
    manifests: tuple[str, ...] = ()
    about: tuple[QueryKind, ...] = ()
    shapes_max: int
    by: str = ""
    node_policy: str
    device_policy: str
    is_strict: bool = False
    device_model: DeviceModelOption = "auto"
    cluster: ClusterOptions | None = None
    group_by_label: str = ""


class HeadroomOutput(msgspec.Struct, frozen=True, kw_only=True):
    output: Literal["table", "wide", "json", "yaml", "csv", "name"]
    has_headers: bool
    has_warnings: bool
    has_chart: bool = False
    svg: str | None = None
    verbosity: int = 0


def execute(args: HeadroomArgs, options: HeadroomOutput) -> HeadroomReport:
    """Print and return the report."""
    with open_reporter(options.verbosity) as reporter:
        report, timings = build_report(args, reporter)
    print_problems(report.problems, output=options.output, has_warnings=options.has_warnings)
    if options.svg is not None:
        write(options.svg, svg.render(report).encode())
    terminal = standard_output()
    text = _render(report, timings, options, terminal)
    if text:
        terminal.write(text)
    return report


def build_report(
    args: HeadroomArgs, reporter: Reporter = NULL_REPORTER
) -> tuple[HeadroomReport, table.HeadroomTimings]:
    """Return the report and its timings."""
    clock = MachineClock()
    started_s = clock.monotonic_s()
    probes = decode(read(args.manifests, sys.stdin.buffer))
    decoded = read_input(args.paths, args.cluster, clock=clock, reporter=reporter)
    if args.manifests:
        probes = admit_to(probes, decoded, args.cluster, reporter=reporter)
        decoded = _with_admission(decoded, probes)
    # Headroom counts existing nodes only, so assumptions about new ones do not apply.
    decoded = msgspec.structs.replace(
        resolve_groups(decoded, label=args.group_by_label), notes=decoded.notes
    )
    read_s = clock.monotonic_s()
    request = HeadroomRequest(
        asks=args.requests,
        about=args.about,
        asks_max=args.shapes_max,
        by=args.by,
        policies=PlacementPolicies(
            node=args.node_policy,
            device=args.device_policy,
            is_strict=args.is_strict,
            device_model=args.device_model,
        ),
    )
    report = run(
        decoded,
        request,
        clock=clock,
        manifests=(*_distinct(probes), *probes.pods),
        onlooker=reporter,
    )
    timings = table.HeadroomTimings(
        reading_s=read_s - started_s, evaluating_s=clock.monotonic_s() - read_s
    )
    return report, timings


def _with_admission(cluster: DecodedInput, probes: DecodedInput) -> DecodedInput:
    """Add what admission found out about the manifests, which are evaluated as probes."""
    old, new = cluster.admission, probes.admission
    # Denials go by name, and a probe may have the name of a pod in the cluster.
    ambiguous = new.templates.keys() & {*old.denials, *new.denials}
    denials = {key: reason for key, reason in old.denials.items() if key not in ambiguous}
    admission = msgspec.structs.replace(
        old,
        denials={**denials, **new.denials},
        server_admitted=old.server_admitted | new.server_admitted,
        notes=new.notes,
        problems=(*new.problems, *old.problems),
    )
    return msgspec.structs.replace(
        cluster,
        manifests=tuple(pod for pod in cluster.manifests if pod.key not in ambiguous),
        admission=admission,
        storage=probes.storage,
        problems=(*probes.problems, *cluster.problems),
    )


def _distinct(probes: DecodedInput) -> list[Pod]:
    """Return the manifests' pods; of replicas that are denied or have claims, only the first."""
    seen, pods = set(), []
    for pod in probes.manifests:
        key = pod.owner or pod.key, probes.admission.templates[pod.key]
        if key not in seen or not (pod.spec.volumes or pod.key in probes.admission.denials):
            pods.append(pod)
        seen.add(key)
    return pods


def _render(
    report: HeadroomReport,
    timings: table.HeadroomTimings,
    options: HeadroomOutput,
    terminal: Terminal,
) -> str:
    match options.output:
        case "json":
            return formats.as_json(report)
        case "yaml":
            return formats.as_yaml(report)
        case "csv":
            return rows.as_csv(report, has_headers=options.has_headers)
        case "name":
            return rows.as_names(report)
        case "table" | "wide":
            style = table.HeadroomStyle(
                is_wide=options.output == "wide",
                has_headers=options.has_headers,
                has_warnings=options.has_warnings,
                width=terminal.width,
            )
            chart = headroom_chart.render(report, width=terminal.width) if options.has_chart else ()
            return table.render(report, timings, style, chart=chart)
        case _:
            assert_never(options.output)
