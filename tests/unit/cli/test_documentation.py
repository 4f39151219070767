"""The documentation covers the commands' policies and report fields."""

import json
import re
from pathlib import Path

import pytest

from springtide.apps.why.report import State
from springtide.cli.bench.options import POLICIES
from springtide.cli.plan.command import EXPANDERS
from springtide.engine.explain import ChangeKind

ROOT = Path(__file__).resolve().parents[3]
COMMANDS = ("plan", "why", "headroom", "bench", "replay")


def page(name):
    return (ROOT / "docs" / f"{name}.md").read_text(encoding="utf-8")


def fields(command: str) -> list[str]:
    """Return the names of all fields in a command's report."""
    path = ROOT / "docs" / "schema" / f"{command}.v1alpha1.json"
    parts = json.loads(path.read_text(encoding="utf-8"))["$defs"].values()
    return sorted({name for part in parts for name in part.get("properties", ())})


FIELDS = [(command, field) for command in COMMANDS for field in fields(command)]


@pytest.mark.parametrize("name", POLICIES)
def test_every_policy_of_the_benchmark_is_documented(name: str) -> None:
    assert f"| `{name}` |" in page("reference/traces")


@pytest.mark.parametrize("name", EXPANDERS)
def test_every_expander_is_documented(name: str) -> None:
    assert f"| `{name}` |" in page("concepts/planning")


@pytest.mark.parametrize(("command", "field"), FIELDS)
def test_every_report_field_is_documented(command: str, field: str) -> None:
    assert re.search(rf"[`.]{field}`", page("reference/output"))


@pytest.mark.parametrize("name", [*ChangeKind, *State])
def test_every_kind_of_change_and_state_of_a_pod_is_documented(name: str) -> None:
    assert f"`{name}`" in page("guides/explain-pending-pods") + page("reference/output")
