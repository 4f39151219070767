"""The documentation covers the commands' policies and report fields."""

import json
import re
from pathlib import Path

import pytest

from springtide.apps.why.report import State
from springtide.cli.bench.options import POLICIES
from springtide.cli.plan.command import EXPANDERS
from springtide.engine.explain.changes import ChangeKind

ROOT = Path(__file__).resolve().parents[3]
SCHEMAS = sorted((ROOT / "docs/schema").glob("*.v1alpha1.json"))


def page(name):
    return (ROOT / "docs" / f"{name}.md").read_text(encoding="utf-8")


@pytest.mark.parametrize("name", POLICIES)
def test_every_policy_of_the_benchmark_is_documented(name: str) -> None:
    assert f"| `{name}` |" in page("reference/traces")


@pytest.mark.parametrize("name", EXPANDERS)
def test_every_expander_is_documented(name: str) -> None:
    assert f"| `{name}` |" in page("concepts/planning")


@pytest.mark.parametrize("path", SCHEMAS, ids=lambda path: path.name)
def test_every_report_has_a_linked_schema_that_describes_each_record(path: Path) -> None:
    assert f"(../schema/{path.name})" in page("reference/output")
    for name, record in json.loads(path.read_text(encoding="utf-8"))["$defs"].items():
        python_names = set(re.findall(r"`([a-z]+_\w+)`", record["description"]))
        assert python_names <= set(record.get("properties", ())), name


@pytest.mark.parametrize("name", [*ChangeKind, *State])
def test_every_kind_of_change_and_state_of_a_pod_is_documented(name: str) -> None:
    assert f"`{name}`" in page("reference/why") + page("reference/output")
