"""`springtide demo replicas`: a service whose sessions can move scales down."""

from typing import Final

from msgspec.structs import replace

from springtide.apps.demo.members import ProtectedService
from springtide.apps.demo.sessions import PlainService, SessionOutcome, SessionScenario
from springtide.base.formatting import format_age
from springtide.cli.output.layout import TableStyle, paragraph
from springtide.cli.tour.chapter import Chapter, indented_table
from springtide.runtime import virtual_time
from springtide.state.reporting.reporter import Reporter

SCENARIO: Final = SessionScenario()
_LONG_GRACE_S: Final = 3600


def chapter(style: TableStyle, reporter: Reporter) -> Chapter:
    reporter.progress.begin("Running the replicas")
    patient = replace(SCENARIO, grace_s=_LONG_GRACE_S)
    hurried = virtual_time.run(PlainService(SCENARIO).run())
    waiting = virtual_time.run(PlainService(replace(patient, move_s=None)).run())
    moving = virtual_time.run(PlainService(patient).run())
    ours = virtual_time.run(ProtectedService(SCENARIO).run())
    short, long = format_age(SCENARIO.grace_s), format_age(_LONG_GRACE_S)
    without = (
        f"The load falls, so that {SCENARIO.replicas_min} of {ours.replicas_before} replicas are "
        f"enough. Most sessions last {format_age(SCENARIO.session_mean_s)} on average, and "
        f"{SCENARIO.lasting_sessions} stay open for hours. By default, the HorizontalPodAutoscaler "
        f"(HPA) waits {format_age(PlainService.hpa_window_s)}, and then deletes a replica even if "
        "it has sessions. The server begins to move them on SIGTERM, and needs more than "
        f"{short}:"
    )
    with_us = (
        "Springtide's full mode gives each replica two labels. Without Target, it gets no new "
        "session, and is told which peers can take its own. It keeps Ready until it is empty, and "
        "only then can the HPA delete it:"
    )
    difference = (
        "A deleted pod has a deadline and cannot return. In the full mode, a drain has no deadline, "
        "and the replica serves again if the load returns. The light mode deletes first, like the "
        "HPA alone, so it needs the long grace period too."
    )
    return Chapter(
        title="Scale a service down without losing its sessions",
        problem="When the load falls, Kubernetes deletes replicas that still have sessions. This "
        "server can move them to its peers, but that takes time.",
        columns=("SESSIONS LOST", "SURPLUS POD MINUTES"),
        outcome=[
            _row(f"{short} of grace, sessions move", hurried),
            _row(f"{long} of grace, sessions stay", waiting),
            _row(f"{long} of grace, sessions move", moving),
            _row("Springtide's full mode, sessions move", ours),
        ],
        conclusion="A long grace period is as good if every move ends within it. Springtide sets no "
        "deadline and names the peers, but needs a sidecar and Prometheus.",
        details=[
            paragraph(without, width=style.width),
            _events(hurried, style),
            paragraph(with_us, width=style.width),
            _events(ours, style),
            paragraph(difference, width=style.width),
        ],
        simulated="the users, the server, the StatefulSet, the HPA and Prometheus, on a faster "
        f"clock. A replica moves one session in {format_age(SCENARIO.move_s or 0)}. Each runs the real "
        "code of Springtide's sidecar and library, and they coordinate in memory instead of "
        "through Kubernetes.",
        next_step='the guide "Scale a service whose state moves" '
        "(docs/guides/replicas-state.md) does this with a small Go server.",
    )


def _row(name: str, outcome: SessionOutcome) -> tuple[str, str, str]:
    return name, str(outcome.lost), str(round(outcome.surplus_seconds / 60))


def _events(outcome: SessionOutcome, style: TableStyle) -> list[str]:
    rows = []
    for event in outcome.events:
        minutes, seconds = divmod(event.at_s, 60)
        rows.append(
            (f"{minutes:2}:{seconds:02}", f"{event.replica} {event.change}", str(event.sessions))
        )
    return indented_table(("TIME", "EVENT", "ITS SESSIONS"), rows, style)
