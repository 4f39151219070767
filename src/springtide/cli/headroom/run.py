"""Runs `springtide headroom` and prints its report."""

import sys
from collections.abc import Iterator
from functools import partial
from typing import Final

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.headroom import HeadroomReport, HeadroomRequest, QueryKind, run
from springtide.apps.headroom.report import AskReport, LimitReport
from springtide.base.escaping import escape_controls
from springtide.cli.flags import Flags, PolicyFlags
from springtide.cli.headroom import chart, svg
from springtide.cli.headroom.table import render
from springtide.cli.input import InputFlags, admit_to, default_namespace, read_input
from springtide.cli.output.formats import DisplayFlags, format_csv, print_report
from springtide.cli.output.layout import TableStyle
from springtide.cli.output.progress import CommandTimings, Stopwatch, open_reporter
from springtide.cli.output.warning import print_problems
from springtide.edge.files import read, write
from springtide.model.pod import Pod
from springtide.state.reporting.reporter import Reporter
from springtide.wire.documents import DecodedInput, decode

ALL: Final = "(all)"
COLUMNS: Final = (
    "name", "source", "ask", "running", "waiting", "pool",
    "more", "on_one_node", "nodes", "limit", "limit_nodes", "limit_devices",
)  # fmt: skip

_QUERY_KINDS: Final[dict[str, QueryKind]] = {"given": "given", "pods": "pods", "standard": "ladder"}


class HeadroomFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    policy: PolicyFlags
    requests: tuple[str, ...]
    manifests: tuple[str, ...]
    shapes: tuple[str, ...] | None
    max_shapes: int
    by: str
    chart: bool
    svg: str | None


def execute(flags: HeadroomFlags) -> HeadroomReport:
    """Print and return the report."""
    with open_reporter(flags.display.verbosity) as reporter:
        report, timings = build_report(flags, reporter)
    if flags.svg is not None:
        write(flags.svg, svg.render(report).encode())

    def table(style: TableStyle) -> str:
        bars = chart.render(report, width=style.width) if flags.chart else ()
        return render(report, timings, style, chart=bars)

    csv = partial(as_csv, report, has_headers=not flags.display.no_headers)
    print_report(report, flags.display, table=table, names=partial(as_names, report), csv=csv)
    print_problems(report.problems, flags.display)
    return report


def build_report(flags: HeadroomFlags, reporter: Reporter) -> tuple[HeadroomReport, CommandTimings]:
    """Return the report and its timings."""
    stopwatch = Stopwatch()
    paths, cluster = flags.input.resolve_report()
    sources, namespace = read(flags.manifests, sys.stdin.buffer), flags.input.cluster.namespace
    decoded = read_input(paths, cluster, reporter=reporter, namespace=namespace)
    if cluster and decoded.is_live and sources:
        namespace = default_namespace(cluster)
    probes = decode(sources, namespace=namespace)
    if flags.manifests:
        probes = admit_to(probes, decoded, cluster, reporter=reporter)
        decoded = _with_admission(decoded, probes)
    # Headroom counts existing nodes only, so assumptions about new ones do not apply.
    decoded = msgspec.structs.replace(
        resolve_groups(decoded, label=flags.input.group_by_label), notes=decoded.notes
    )
    stopwatch.end_reading()
    request = HeadroomRequest(
        asks=flags.requests,
        about=tuple(_QUERY_KINDS[name] for name in flags.shapes or ()),
        asks_max=flags.max_shapes,
        by=flags.by,
        policies=flags.policy.to_policies(),
    )
    manifests = (*_distinct(probes), *probes.pods)
    report = run(decoded, request, clock=stopwatch.clock, manifests=manifests, onlooker=reporter)
    return report, stopwatch.stop()


def _with_admission(cluster: DecodedInput, probes: DecodedInput) -> DecodedInput:
    """Add what admission found out about the manifests, which are evaluated as probes."""
    old, new, devices = cluster.admission, probes.admission, cluster.device_objects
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
        device_objects=msgspec.structs.replace(
            devices,
            claims={**probes.device_objects.claims, **devices.claims},
            templates={**devices.templates, **probes.device_objects.templates},
        ),
        # These name the probes' queues. A stored object of the same name stays as it is.
        workloads={**probes.workloads, **cluster.workloads},
        pod_groups=(*probes.pod_groups, *cluster.pod_groups),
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


def as_csv(report: HeadroomReport, *, has_headers: bool) -> str:
    """Return a total row and a row per pool for each query, with its main limit."""
    rows = (row for query in report.asks for row in _rows(query))
    return format_csv(COLUMNS, rows, has_headers=has_headers)


def as_names(report: HeadroomReport) -> str:
    """Return the queries with headroom as resource names, one per line."""
    return "\n".join(
        f"ask.springtide.io/{escape_controls(query.name)}" for query in report.asks if query.more
    )


def _rows(query: AskReport) -> Iterator[tuple[str | int, ...]]:
    common = (query.name, query.source, query.text, query.running, query.waiting)
    yield (*common, ALL, query.more, query.on_one_node, query.nodes, *_first(query.limits))
    for pool in query.pools:
        yield (*common, pool.pool, pool.more, pool.on_one_node, pool.nodes, *_first(pool.limits))


def _first(limits: tuple[LimitReport, ...]) -> tuple[str, int, int]:
    first = next(iter(limits), LimitReport(reason="", nodes=0))
    return first.reason, first.nodes, first.devices
