"""`springtide demo replicas`: a service with sessions scales down."""

from typing import Final

from msgspec.structs import replace

from springtide.apps.demo.members import ProtectedService
from springtide.apps.demo.sessions import PlainService, SessionOutcome, SessionScenario
from springtide.base.formatting import format_age, pluralize
from springtide.cli.output.layout import TableStyle, paragraph
from springtide.cli.tour.chapter import Chapter, indented_table
from springtide.runtime import virtual_time
from springtide.state.reporting.reporter import Reporter

SCENARIO: Final = SessionScenario()
_LONG_GRACE_S: Final = 600


def chapter(style: TableStyle, reporter: Reporter) -> Chapter:
    reporter.progress.begin("Running the replicas")
    plain = virtual_time.run(PlainService(SCENARIO).run())
    patient = virtual_time.run(PlainService(replace(SCENARIO, grace_s=_LONG_GRACE_S)).run())
    ours = virtual_time.run(ProtectedService(SCENARIO).run())
    without = (
        f"Sessions last {format_age(SCENARIO.session_mean_s)} on average, and have no limit. By "
        f"default, the HorizontalPodAutoscaler (HPA) waits {format_age(PlainService.hpa_window_s)} "
        "after the load has fallen, and then deletes a replica even if it has sessions:"
    )
    with_us = (
        "Springtide gives each replica two labels. Without Target, it gets no new session. It keeps "
        "Ready until its last session has ended, and only then can the HPA delete it. A "
        "StatefulSet shrinks from its highest number, so a long session there keeps the others too:"
    )
    alternative = (
        f"With a grace period of {format_age(_LONG_GRACE_S)}, the HPA alone loses "
        f"{pluralize(patient.lost, 'session')}, and uses {_minutes(patient)} replica minutes. "
        "Springtide needs no such limit, and lets a draining replica serve again when the load "
        "returns."
    )
    return Chapter(
        title="Scale a service down without losing its sessions",
        problem="When the load falls, Kubernetes deletes replicas that still have sessions, and "
        f"cuts those that outlast the grace period of {format_age(SCENARIO.grace_s)}.",
        outcome=[
            ("Replicas", _replicas(plain), _replicas(ours)),
            ("Sessions lost", _lost(plain), _lost(ours)),
            ("Replica minutes used", _minutes(plain), _minutes(ours)),
        ],
        limit="If your sessions have a time limit, a grace period of that length is enough.",
        details=[
            paragraph(without, width=style.width),
            _events(plain, style),
            paragraph(with_us, width=style.width),
            _events(ours, style),
            paragraph(alternative, width=style.width),
        ],
        simulated=f"{format_age(SCENARIO.run_s)} on a faster clock, with the users, the "
        "StatefulSet, the HPA and Prometheus. Each replica runs the real code of Springtide's "
        "sidecar and library, and they coordinate in memory instead of through Kubernetes.",
        next_step='the guide "Scale an inference server" (docs/guides/replicas-inference.md) adds '
        "the sidecar to an unmodified server.",
    )


def _replicas(outcome: SessionOutcome) -> str:
    return f"{outcome.replicas_before} → {outcome.replicas_after}"


def _lost(outcome: SessionOutcome) -> str:
    return f"{outcome.lost} of {outcome.sessions}"


def _minutes(outcome: SessionOutcome) -> str:
    return str(round(outcome.replica_seconds / 60))


def _events(outcome: SessionOutcome, style: TableStyle) -> list[str]:
    rows = []
    for event in outcome.events:
        minutes, seconds = divmod(event.at_s, 60)
        rows.append(
            (f"{minutes:2}:{seconds:02}", f"{event.replica} {event.change}", str(event.sessions))
        )
    return indented_table(("TIME", "EVENT", "ITS SESSIONS"), rows, style)
