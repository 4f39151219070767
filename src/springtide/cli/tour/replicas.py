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
        f"enough. Most sessions are short, {format_age(SCENARIO.session_mean_s)} on average, but "
        f"{SCENARIO.lasting_sessions} stay open for hours. By default, the HorizontalPodAutoscaler "
        f"(HPA) waits {format_age(PlainService.hpa_window_s)}, and then deletes a replica even if "
        "the replica has sessions. The server begins to move the sessions on SIGTERM, but needs "
        f"more than the grace period of {short}:"
    )
    with_us = (
        "With Springtide, the sidecars set the count, and by default wait just as long. A surplus "
        "replica first stops accepting sessions, and learns which replicas can take the ones that "
        "it has. The replica is deleted only after the last session has moved or ended:"
    )
    difference = (
        "A replica that waits in this way has no deadline, and serves again if the load returns. "
        "In the light mode, a pod is deleted first and finishes afterwards, so a busy pod needs "
        "the long grace period too."
    )
    return Chapter(
        title="Safe scale-down for services with sessions",
        problem="When the load falls, Kubernetes deletes replicas that still have sessions, and "
        "kills them after the grace period.",
        solution="In its full mode, Springtide first tells your server to move a surplus replica's "
        "sessions, and keeps the replica until it is empty.",
        columns=("SESSIONS LOST", "SURPLUS POD MINUTES"),
        outcome=[
            _row(f"Grace period of {short}, sessions move", hurried),
            _row(f"Grace period of {long}, sessions stay", waiting),
            _row(f"Grace period of {long}, sessions move", moving),
            _row("Springtide's full mode, sessions move", ours),
        ],
        conclusion="Surplus pod minutes are the time that unneeded replicas keep running. Without "
        "Springtide, this server moves its sessions on SIGTERM. That is as good if every move ends "
        "within the grace period, whereas Springtide waits as long as a move takes. Springtide "
        "also has a light mode, not shown here, which frees GPUs sooner by deleting idle replicas "
        "first.",
        needs="a sidecar in each pod. The light mode keeps your HPA or KEDA rules. The full mode "
        "replaces them, and needs nothing else installed.",
        skip_if="requests take seconds: a preStop hook is enough. Skip the full mode if sessions "
        "end or move within a grace period that you can afford.",
        details=[
            paragraph(without, width=style.width),
            _events(hurried, style),
            paragraph(with_us, width=style.width),
            _events(ours, style),
            paragraph(difference, width=style.width),
        ],
        simulated="the users, the server, the StatefulSet and the HPA, on a faster "
        f"clock. A replica moves one session in {format_age(SCENARIO.move_s or 0)}. Each replica "
        "runs the real code of Springtide's sidecar and library. The sidecars coordinate in memory "
        "instead of through Kubernetes.",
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
    return indented_table(("TIME", "EVENT", "SESSIONS ON THAT REPLICA"), rows, style)
