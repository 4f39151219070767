"""Runs `springtide doctor` and prints its report."""

import asyncio
from collections.abc import Iterator
from itertools import groupby
from typing import Final

from springtide.apps.doctor.probes import ClusterProbes
from springtide.apps.doctor.report import DoctorReport
from springtide.apps.doctor.run import diagnose
from springtide.cli.cluster_input import translate_errors
from springtide.cli.options import ClusterOptions
from springtide.cli.output.formats import as_json, as_yaml
from springtide.cli.output.layout import paragraph
from springtide.cli.output.terminal import standard_output
from springtide.edge import kube
from springtide.edge.machine import MachineWallClock, SeededRng, random_seed
from springtide.state.text import pluralize

SHOWN_PER_CHECK: Final = 10


def print_report(cluster: ClusterOptions, output: str) -> DoctorReport:
    with translate_errors():
        report = asyncio.run(_diagnose(cluster))
    terminal = standard_output()
    if output == "text":
        terminal.write("\n".join(_lines(report, terminal.width)))
    else:
        terminal.write(as_json(report) if output == "json" else as_yaml(report))
    return report


async def _diagnose(cluster: ClusterOptions) -> DoctorReport:
    options = kube.ConnectionOptions(
        kubeconfig=cluster.kubeconfig, context=cluster.context, timeout_s=cluster.timeout_s
    )
    async with await kube.connect(options) as connection:
        probes = ClusterProbes(connection, kube.ApiBackoff(rng=SeededRng(random_seed())))
        now_s = MachineWallClock().unix_s()
        return await diagnose(probes, namespace=cluster.namespace, now_s=now_s)


def _lines(report: DoctorReport, width: int | None) -> Iterator[str]:
    yield from paragraph(
        f"{pluralize(len(report.findings), 'finding')} on Kubernetes {report.kubernetes_version} "
        f"with {pluralize(report.nodes, 'node')}. "
        f"Components found: {', '.join(report.components) or 'none'}.",
        width=width,
    )
    for check, group in groupby(report.findings, lambda finding: finding.check):
        findings = list(group)
        yield f"\n{check.upper()}"
        for finding in findings[:SHOWN_PER_CHECK]:
            yield from paragraph(f"{finding.object}: {finding.message}", width=width, indent="  ")
            yield from paragraph(f"Remedy: {finding.remedy}", width=width, indent="    ")
        if hidden := findings[SHOWN_PER_CHECK:]:
            yield f"  -o json lists {len(hidden)} more."
    for note in report.notes:
        yield ""
        yield from paragraph(f"Note: {note}", width=width)
