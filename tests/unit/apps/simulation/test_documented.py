"""The documented errors, metrics and limits match the server."""

from pathlib import Path

from prometheus_client import CollectorRegistry

from springtide.apps.simulation.metrics import (
    CLASSES,
    PREFIX,
    UNFIT,
    SimulationMetrics,
    SimulationStatusCollector,
)
from springtide.apps.simulation.middleware import PROBLEM_TYPES
from springtide.apps.simulation.sessions.responses import KINDS as FAULTS
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.engine.simulation.session_store import SessionStore

DOCS = Path(__file__).resolve().parents[4] / "docs"
PAGE = " ".join((DOCS / "simulation.md").read_text(encoding="utf-8").split())


def test_every_problem_is_explained() -> None:
    reasons = (DOCS / "reference/reasons.md").read_text(encoding="utf-8")

    for kind in (*PROBLEM_TYPES.values(), *FAULTS.values()):
        assert f"`{kind.name}`" in reasons, kind.name


def test_every_metric_and_class_of_reasons_is_explained() -> None:
    registry = CollectorRegistry()
    SimulationMetrics(registry)
    registry.register(
        SimulationStatusCollector(
            SessionStore(SimulationBounds()), waiting=dict, profiles=lambda: 0
        )
    )

    for metric in registry.collect():
        name = metric.name + ("_total" if metric.type == "counter" else "")
        assert (
            f"`{name}`" in PAGE
            or f"`{name.removeprefix(PREFIX)}`" in PAGE
            or (
                name.startswith(f"{PREFIX}_sessions")
                and name.removeprefix(f"{PREFIX}_sessions") in PAGE
            )
        ), name
    for name in (*(each for _, each in CLASSES), UNFIT):
        assert f"`{name}`" in PAGE, name
