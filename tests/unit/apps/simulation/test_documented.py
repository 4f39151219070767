"""The documented errors and rejection classes match the server."""

from pathlib import Path

from springtide.apps.simulation.metrics import (
    CLASSES,
    UNFIT,
)
from springtide.apps.simulation.middleware import PROBLEM_TYPES
from springtide.apps.simulation.sessions.responses import KINDS as SESSION_PROBLEMS

DOCS = Path(__file__).resolve().parents[4] / "docs"
PAGE = " ".join((DOCS / "reference/simulation-api.md").read_text(encoding="utf-8").split())


def test_every_problem_is_explained() -> None:
    reasons = (DOCS / "reference/reasons.md").read_text(encoding="utf-8")

    for kind in (*PROBLEM_TYPES.values(), *SESSION_PROBLEMS.values()):
        assert f"`{kind.name}`" in reasons, kind.name


def test_every_class_of_reasons_is_explained() -> None:
    for name in (*(label for _, label in CLASSES), UNFIT):
        assert f"`{name}`" in PAGE, name
