"""The documentation covers every command's options and output."""

import json
import re
from pathlib import Path

import pytest

from springtide.apps.why.report import State
from springtide.cli.bench.command import openb
from springtide.cli.bench.options import POLICIES
from springtide.cli.headroom.command import headroom
from springtide.cli.plan.command import EXPANDERS, plan
from springtide.cli.replay.command import replay
from springtide.cli.why.command import why
from springtide.engine.explain import ChangeKind
from springtide.wire.documents import decode
from springtide.wire.source import InputSource

ROOT = Path(__file__).resolve().parents[3]
COMMANDS = {
    "plan": plan,
    "why": why,
    "headroom": headroom,
    "bench": openb,
    "replay": replay,
}
PAGES = {name: (ROOT / "docs" / f"{name}.md").read_text(encoding="utf-8") for name in COMMANDS}
PAGE = PAGES["plan"]


def fields(command: str) -> list[str]:
    """Return the names of all fields in the answer of a command."""
    path = ROOT / "docs" / "schema" / f"{command}.v1alpha1.json"
    parts = json.loads(path.read_text(encoding="utf-8"))["$defs"].values()
    return sorted({name for part in parts for name in part.get("properties", ())})


FIELDS = [(command, field) for command in COMMANDS for field in fields(command)]


@pytest.mark.parametrize("name", POLICIES)
def test_every_policy_of_the_benchmark_is_documented(name: str) -> None:
    assert f"| `{name}` |" in PAGES["bench"]


@pytest.mark.parametrize("name", EXPANDERS)
def test_every_expander_is_documented(name: str) -> None:
    assert f"| `{name}` |" in PAGE


@pytest.mark.parametrize(("command", "field"), FIELDS)
def test_every_field_of_the_answer_is_documented(command: str, field: str) -> None:
    assert re.search(rf"[`.]{field}`", PAGES[command])


@pytest.mark.parametrize("word", [*ChangeKind, *State])
def test_every_kind_of_change_and_state_of_a_pod_is_documented(word: str) -> None:
    assert f"| `{word}` |" in PAGES["why"]


def test_the_documents_of_the_page_can_be_read() -> None:
    blocks = re.findall(r"^```yaml\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)

    found = decode(
        [InputSource(f"block {number}", text.encode()) for number, text in enumerate(blocks)]
    )

    assert [group.name for group in found.groups] == ["a100-80g", "l4"]
    assert [profile.name for profile in found.profiles] == ["l4-4x"]
    assert found.problems == ()
