"""Standard input is read if `-` names it, and never otherwise."""

import json
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.fakes.list_objects import NODE, pod, write_list
from tests.support.fakes.list_server import api_server, kubeconfig

TOO_LARGE = json.dumps({"apiVersion": "v1", **pod("default", "large", cpu="64")}).encode()
OBJECTS = [NODE, pod("default", "small")]
REPORTS = [
    "why",
    "why -A",
    "why -n default",
    "why default/small",
    "plan",
    "usage",
    "headroom",
    "consolidate",
    "gang plan",
]


@pytest.fixture
def pipe_in(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[bytes], None]]:
    """Return a function that replaces standard input with a pipe of this content."""
    with ExitStack() as stack:

        def replace(data: bytes) -> None:
            reader, writer = os.pipe()
            os.write(writer, data)
            os.close(writer)
            monkeypatch.setattr(sys, "stdin", stack.enter_context(os.fdopen(reader)))

        yield replace


@pytest.fixture
def dump(tmp_path: Path) -> str:
    return write_list(tmp_path / "dump.json", [{"apiVersion": "v1", **item} for item in OBJECTS])


@pytest.fixture
def _current_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with api_server(OBJECTS) as server:
        monkeypatch.setenv("KUBECONFIG", kubeconfig(tmp_path / "config", server.url))
        yield


@pytest.mark.parametrize("command", [*REPORTS, "snapshot"])
def test_a_pipe_beside_a_file_is_left_unread(command, pipe_in, dump):
    pipe_in(TOO_LARGE)

    assert run([*command.split(), "-f", dump]) == 0
    assert sys.stdin.buffer.read() == TOO_LARGE


@pytest.mark.usefixtures("_current_cluster")
@pytest.mark.parametrize("command", REPORTS)
def test_a_report_without_a_path_reads_the_current_cluster_and_not_the_pipe(
    command, pipe_in, capsys
):
    pipe_in(TOO_LARGE)

    assert run(command.split()) == 0
    assert capsys.readouterr().err == ""
    assert sys.stdin.buffer.read() == TOO_LARGE


@pytest.mark.parametrize("command", ["why", "plan", "snapshot", "groups", "replay", "ui"])
def test_a_pipe_is_no_input_without_a_kubeconfig_either(command, pipe_in, capsys, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", os.devnull)
    pipe_in(TOO_LARGE)

    assert run([command]) == 2
    assert "read a pipe with '-f -'" in capsys.readouterr().err


@pytest.mark.usefixtures("_current_cluster")
@pytest.mark.parametrize("command", ["why -f -", "why -", "plan -f -", "plan -"])
def test_a_piped_manifest_that_is_named_is_checked_against_the_current_cluster(command, pipe_in):
    pipe_in(TOO_LARGE)

    assert run(command.split()) == 1


@pytest.mark.usefixtures("_current_cluster")
@pytest.mark.parametrize("command", [*REPORTS, "why --wait"])
def test_an_empty_pipe_that_is_named_exits_with_2(command, pipe_in, capsys):
    pipe_in(b"")

    assert run([*command.split(), "-f", "-"]) == 2
    assert "the input is empty" in capsys.readouterr().err


@pytest.mark.usefixtures("_current_cluster")
def test_a_pipe_that_an_option_reads_does_not_replace_the_current_cluster(pipe_in, capsys):
    pipe_in(TOO_LARGE)

    assert run(["headroom", "--manifest", "-"]) == 0
    assert "No pod with cpu=64 fits" in capsys.readouterr().out
