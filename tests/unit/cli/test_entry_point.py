"""The installed entry point gives long-running commands garbage collection and tracebacks."""

import gc
import sys
from importlib.metadata import entry_points

import pytest

from springtide.__main__ import main


@pytest.mark.sampled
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


@pytest.mark.parametrize("command", ["extender", "replicas"])
def test_a_server_that_crashes_prints_the_traceback(command, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["springtide", command])
    monkeypatch.setattr("springtide.cli.main.run", lambda *_, **__: 1 / 0)

    with pytest.raises(SystemExit, match="70"):
        main()

    assert "Traceback (most recent call last)" in capsys.readouterr().err
