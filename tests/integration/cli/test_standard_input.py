"""Standard input that a command does not read, and pipes that are open and empty."""

import gzip
import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from springtide.cli import standard_input
from springtide.cli.main import run
from springtide.cli.why import run as why_run
from springtide.edge.files import pipes
from tests.support.fakes.list_objects import NODE, pod, write_list
from tests.support.fakes.list_server import api_server, kubeconfig

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs tee(2) and /proc")

TOO_LARGE = json.dumps({"apiVersion": "v1", **pod("default", "large", cpu="64")}).encode()
YAML = b"apiVersion: v1\nkind: Pod\n"
REMEDY = "Add '-f -' to read it"


class Stdin:
    """Replaces standard input."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, stack: ExitStack) -> None:
        self._monkeypatch = monkeypatch
        self._stack = stack

    def use(self, descriptor: int) -> None:
        self._monkeypatch.setattr(sys, "stdin", self._stack.enter_context(os.fdopen(descriptor)))

    def open_pipe(self, data: bytes = b"") -> int:
        reader, writer = os.pipe()
        self._stack.callback(os.close, writer)
        os.write(writer, data)
        self.use(reader)
        return writer

    def from_shell(self, script: str) -> None:
        producer = subprocess.Popen(["/bin/sh", "-c", script], stdout=subprocess.PIPE)
        self._stack.enter_context(producer)
        self._stack.callback(producer.kill)
        assert producer.stdout is not None
        self.use(os.dup(producer.stdout.fileno()))


@pytest.fixture
def stdin(monkeypatch: pytest.MonkeyPatch) -> Iterator[Stdin]:
    monkeypatch.setattr(standard_input, "IDLE_WAIT_S", 0.0)
    monkeypatch.setattr(standard_input, "ONLY_INPUT_WAIT_S", 0.0)
    with ExitStack() as stack:
        yield Stdin(monkeypatch, stack)


@pytest.fixture
def dump(tmp_path: Path) -> str:
    return write_list(tmp_path / "dump.json", [{"apiVersion": "v1", **NODE}])


@pytest.fixture
def _current_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with api_server([NODE]) as server:
        monkeypatch.setenv("KUBECONFIG", kubeconfig(tmp_path / "config", server.url))
        yield


@pytest.mark.parametrize(
    "command", ["why", "plan", "usage", "headroom", "consolidate", "groups", "snapshot"]
)
def test_piped_objects_beside_a_file_exit_with_2(command, stdin, dump, capsys):
    stdin.open_pipe(TOO_LARGE)

    assert run([command, "-f", dump]) == 2
    printed = capsys.readouterr()
    assert (printed.out, REMEDY in printed.err) == ("", True)


def test_piped_objects_beside_a_context_exit_with_2(stdin, capsys):
    stdin.open_pipe(TOO_LARGE)

    assert run(["why", "--context", "prod"]) == 2
    assert REMEDY in capsys.readouterr().err


def test_objects_from_a_socket_exit_with_2(stdin, dump):
    ours, theirs = socket.socketpair()
    with theirs:
        theirs.sendall(TOO_LARGE)
        stdin.use(ours.detach())

        assert run(["why", "-f", dump]) == 2


@pytest.mark.parametrize(("named", "code"), [("", 2), ("-", 1), ("job.json", 1)])
def test_a_redirected_manifest_is_refused_unless_it_is_named(named, code, stdin, dump, monkeypatch):
    monkeypatch.chdir(Path(dump).parent)
    Path("job.json").write_bytes(TOO_LARGE)
    stdin.use(os.open("job.json", os.O_RDONLY))

    assert run(["why", "-f", dump, *(["-f", named] if named else [])]) == code


def test_headroom_reads_a_piped_manifest_that_its_option_names(stdin, dump, capsys):
    stdin.from_shell(f"echo '{TOO_LARGE.decode()}'")

    assert run(["headroom", "-f", dump, "--manifest", "-"]) == 0
    assert "No pod with cpu=64 fits" in capsys.readouterr().out


def test_other_text_stays_in_the_pipe(stdin, dump, capsys):
    stdin.open_pipe(b"team-a\nteam-b\n")

    assert run(["why", "-f", dump]) == 0
    assert capsys.readouterr().err == ""
    assert os.read(sys.stdin.fileno(), 100) == b"team-a\nteam-b\n"


def test_a_file_that_a_loop_has_begun_to_read_is_left_alone(stdin, dump, tmp_path):
    (tmp_path / "lines").write_bytes(TOO_LARGE + b"\n" + TOO_LARGE)
    descriptor = os.open(tmp_path / "lines", os.O_RDONLY)
    os.read(descriptor, len(TOO_LARGE) + 1)
    stdin.use(descriptor)

    assert run(["why", "-f", dump]) == 0


def test_closed_standard_input_beside_a_file_is_ignored(dump, monkeypatch):
    monkeypatch.setattr(sys, "stdin", None)

    assert run(["why", "-f", dump]) == 0


def test_an_open_empty_pipe_beside_a_file_is_ignored(stdin, dump, capsys):
    stdin.open_pipe()

    assert run(["why", "-f", dump]) == 0
    assert capsys.readouterr().err == ""


@pytest.mark.usefixtures("_current_cluster")
def test_an_open_empty_pipe_gives_way_to_the_current_cluster(stdin, capsys):
    stdin.open_pipe()

    assert run(["why"]) == 0
    assert "standard input is an open pipe without data" in capsys.readouterr().err


def test_an_open_empty_pipe_without_a_cluster_is_no_input(stdin, capsys, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", os.devnull)
    stdin.open_pipe()

    assert run(["why"]) == 2
    assert "No input" in capsys.readouterr().err


def test_objects_of_a_slow_producer_beside_a_file_exit_with_2(stdin, dump):
    stdin.from_shell(f"sleep 0.2; echo '{TOO_LARGE.decode()}'")

    assert run(["why", "-f", dump]) == 2


@pytest.mark.usefixtures("_current_cluster")
def test_a_slow_producer_is_read_if_there_is_no_other_input(stdin):
    stdin.from_shell(f"sleep 0.2; echo '{TOO_LARGE.decode()}'")

    assert run(["why"]) == 1


def test_a_silent_producer_beside_a_file_gives_a_warning(stdin, dump, capsys, monkeypatch):
    monkeypatch.setattr(standard_input, "UNREAD_WAIT_S", 0.0)
    stdin.from_shell("exec sleep 600")

    assert run(["why", "-f", dump]) == 0
    assert "standard input has had no data" in capsys.readouterr().err


def test_objects_that_arrive_with_the_answer_exit_with_2(stdin, dump, monkeypatch):
    writer = stdin.open_pipe()
    monkeypatch.setattr(why_run, "print_report", lambda *_, **__: os.write(writer, TOO_LARGE))

    assert run(["why", "-f", dump]) == 2


def test_data_that_cannot_be_inspected_gives_one_warning(stdin, dump, capsys, monkeypatch):
    monkeypatch.setattr(pipes, "peek", lambda _: None)
    stdin.open_pipe(TOO_LARGE)

    assert run(["why", "-f", dump]) == 0
    assert capsys.readouterr().err.count(REMEDY) == 1


@pytest.mark.parametrize(
    "head",
    [
        b"---\n# Source: chart/templates/job.yaml\n" + YAML,
        b"kind: Pod\r\napiVersion: v1\r\n",
        b"- apiVersion: v1\n  kind: Pod\n",
        b"[" + TOO_LARGE,
        gzip.compress(YAML, mtime=0),
        YAML.decode().encode("utf-16"),
    ],
    ids=["helm", "kind-first", "yaml-list", "json-array", "gzip", "utf-16"],
)
def test_manifests_look_like_objects(head):
    assert standard_input.looks_like_objects(head)


@pytest.mark.parametrize(
    "head",
    [b"", b"replicas: 2\n", b'{"ref": "main"}', b"# deploy\nkubectl apply -f - <<EOF\n" + YAML],
    ids=["nothing", "values", "webhook", "script"],
)
def test_other_text_does_not_look_like_objects(head):
    assert not standard_input.looks_like_objects(head)
