"""Standard input that no argument names: objects, other text and empty pipes."""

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

pytestmark = pytest.mark.linux

TOO_LARGE = json.dumps({"apiVersion": "v1", **pod("default", "large", cpu="64")}).encode()
OBJECTS = [NODE, pod("default", "small")]
QUESTIONS = ["why", "why -A", "why -n default", "plan"]
OTHER_REPORTS = ["why default/small", "usage", "headroom", "consolidate", "gang plan"]
NO_OBJECTS = 'Warning: standard input has no objects, so context "test" is read.\n'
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

    def closed_pipe(self, data: bytes) -> None:
        reader, writer = os.pipe()
        os.write(writer, data)
        os.close(writer)
        self.use(reader)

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
    return write_list(tmp_path / "dump.json", [{"apiVersion": "v1", **item} for item in OBJECTS])


@pytest.fixture
def _current_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with api_server(OBJECTS) as server:
        monkeypatch.setenv("KUBECONFIG", kubeconfig(tmp_path / "config", server.url))
        yield


@pytest.mark.parametrize("command", QUESTIONS)
def test_piped_objects_beside_a_file_exit_with_2(command, stdin, dump, capsys):
    stdin.open_pipe(TOO_LARGE)

    assert run([*command.split(), "-f", dump]) == 2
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
    assert 'an open pipe without data, so context "test" is read' in capsys.readouterr().err


@pytest.mark.usefixtures("_current_cluster")
@pytest.mark.parametrize("command", OTHER_REPORTS)
def test_an_empty_pipe_beside_a_context_gives_no_warning(command, stdin, capsys):
    stdin.closed_pipe(b"")

    assert run([*command.split(), "--context", "test"]) == 0
    assert capsys.readouterr().err == ""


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


@pytest.mark.usefixtures("_current_cluster")
def test_data_that_cannot_be_inspected_is_read_if_there_is_no_other_input(stdin, monkeypatch):
    monkeypatch.setattr(pipes, "peek", lambda _: None)
    stdin.closed_pipe(TOO_LARGE)

    assert run(["why"]) == 1


@pytest.mark.usefixtures("_current_cluster")
@pytest.mark.parametrize("text", [b"", b"team-a\nteam-b\n"], ids=["empty", "names"])
@pytest.mark.parametrize("command", [*QUESTIONS, *OTHER_REPORTS])
def test_a_closed_pipe_without_objects_means_the_current_cluster(command, text, stdin, capsys):
    stdin.closed_pipe(text)

    assert run(command.split()) == 0
    assert capsys.readouterr().err == NO_OBJECTS
    assert sys.stdin.buffer.read() == text


@pytest.mark.usefixtures("_current_cluster")
@pytest.mark.parametrize("command", [*QUESTIONS, *OTHER_REPORTS, "why --wait"])
def test_an_empty_pipe_that_is_named_exits_with_2(command, stdin, capsys):
    stdin.closed_pipe(b"")

    assert run([*command.split(), "-f", "-"]) == 2
    assert "the input is empty" in capsys.readouterr().err


def test_a_closed_empty_pipe_without_a_cluster_is_no_input(stdin, capsys, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", os.devnull)
    stdin.closed_pipe(b"")

    assert run(["why"]) == 2
    error = capsys.readouterr().err
    assert "standard input has no objects" in error
    assert "No input" in error


@pytest.mark.parametrize("command", [*OTHER_REPORTS, "snapshot"])
def test_objects_that_cannot_be_the_question_stay_in_the_pipe(command, stdin, dump):
    stdin.closed_pipe(TOO_LARGE)

    assert run([*command.split(), "-f", dump]) == 0
    assert sys.stdin.buffer.read() == TOO_LARGE


def test_a_name_and_a_file_do_not_wait_for_a_producer(stdin, dump, capsys):
    stdin.from_shell("exec sleep 600")

    assert run(["why", "default/small", "-f", dump]) == 0
    assert capsys.readouterr().err == ""


@pytest.mark.usefixtures("_current_cluster")
def test_a_manifest_that_follows_its_comment_after_a_pause_is_read(stdin):
    stdin.from_shell(f"echo '# Source: a'; sleep 0.2; echo '{TOO_LARGE.decode()}'")

    assert run(["why"]) == 1


@pytest.mark.usefixtures("_current_cluster")
def test_a_manifest_after_more_comments_than_are_inspected_is_read(stdin, tmp_path):
    (tmp_path / "job").write_bytes(b"#\n" * pipes.HEAD_BYTES + TOO_LARGE)
    stdin.use(os.open(tmp_path / "job", os.O_RDONLY))

    assert run(["why"]) == 1


@pytest.mark.usefixtures("_current_cluster")
def test_a_pipe_that_an_option_reads_does_not_replace_the_current_cluster(stdin, capsys):
    stdin.closed_pipe(TOO_LARGE)

    assert run(["headroom", "--manifest", "-"]) == 0
    assert "No pod with cpu=64 fits" in capsys.readouterr().out
