"""Runs `springtide doctor` and prints its report."""

from collections.abc import Iterator
from contextlib import closing
from itertools import groupby
from typing import Final

import click
from msgspec.structs import replace

from springtide.apps.doctor.probes import ClusterProbes
from springtide.apps.doctor.report import DoctorReport
from springtide.apps.doctor.run import diagnose
from springtide.base.formatting import pluralize
from springtide.cli.cluster_input import translate_errors
from springtide.cli.flags import ConnectionFlags, Flags
from springtide.cli.input import read_input
from springtide.cli.options import ActsAs, ClusterOptions
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.output.layout import TableStyle, headline, paragraph
from springtide.cli.output.verbosity import verbose_logger
from springtide.edge import kube
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng, random_seed
from springtide.state.reporting.reporter import NULL_REPORTER
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import DocumentError

SHOWN_PER_CHECK: Final = 10


class DoctorFlags(Flags, frozen=True):
    connection: ConnectionFlags
    display: DisplayFlags
    namespace: str
    acts_as: ActsAs = ActsAs()


def execute(flags: DoctorFlags) -> DoctorReport:
    """Print and return the report."""
    report = _diagnose(flags)
    print_report(report, flags.display, table=lambda style: render(report, style))
    return report


def _diagnose(flags: DoctorFlags) -> DoctorReport:
    acts_as = kube.Impersonation(**flags.acts_as._asdict())
    options = replace(flags.connection.to_options(verbose_logger), acts_as=acts_as)
    now_s = MachineWallClock().unix_s()
    with closing(kube.ClusterSession(options)) as session, translate_errors():
        cluster: DecodedInput | DocumentError
        try:
            cluster = read_input(
                (), ClusterOptions(), reporter=NULL_REPORTER, session=session, events_in=()
            )
        except DocumentError as error:
            cluster = error
        backoff = kube.ApiBackoff(rng=SeededRng(random_seed()))
        return session.run(
            lambda connection: diagnose(
                ClusterProbes(connection, backoff),
                cluster,
                namespace=flags.namespace,
                now_s=now_s,
                clock=MachineClock(),
            )
        )


def render(report: DoctorReport, style: TableStyle) -> str:
    return "\n".join(_lines(report, style))


def _lines(report: DoctorReport, style: TableStyle) -> Iterator[str]:
    width = style.width
    yield from headline(
        f"{pluralize(len(report.findings), 'finding')} on Kubernetes {report.kubernetes_version} "
        f"with {pluralize(report.nodes, 'node')}. "
        f"Components found: {', '.join(report.components) or 'none'}.",
        style,
    )
    for check, group in groupby(report.findings, lambda finding: finding.check):
        findings = list(group)
        yield "\n" + click.style(check.upper(), fg="red")
        for finding in findings[:SHOWN_PER_CHECK]:
            yield from paragraph(f"{finding.object}: {finding.message}", width=width, indent="  ")
            yield from paragraph(f"Remedy: {finding.remedy}", width=width, indent="    ")
        if hidden := findings[SHOWN_PER_CHECK:]:
            yield f"  -o json lists {len(hidden)} more."
    if report.used_notes:
        yield ""
    for note in report.used_notes:
        yield from paragraph(f"Note: {note}", width=width)
