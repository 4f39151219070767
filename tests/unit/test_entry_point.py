"""The installed entry point leaves garbage collection on for long-running commands."""

import gc
import sys
from importlib.metadata import entry_points

import pytest


@pytest.mark.parametrize(
    ("command", "collects"),
    [
        ("extender", True),
        ("extender --simulation-only", True),
        ("replicas run", True),
        ("replicas adapter", True),
        ("replicas guard", True),
        ("replicas execute", True),
        ("replicas status", True),
        ("bench", True),
        ("plan", False),
    ],
)
def test_garbage_collection(
    *, command: str, collects: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    (script,) = entry_points(group="console_scripts", name="springtide")
    monkeypatch.setattr(sys, "argv", ["springtide", *command.split(), "--help"])
    try:
        with pytest.raises(SystemExit, match="0"):
            script.load()()
        assert gc.isenabled() is collects
    finally:
        gc.enable()
