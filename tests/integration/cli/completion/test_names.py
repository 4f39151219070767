"""Completion of contexts, namespaces and jobs, which never holds up or disturbs a shell."""

import json
import os
import shlex
import subprocess
from pathlib import Path

import pytest

from springtide.cli import name_lookup
from springtide.cli.completion.run import candidates
from springtide.cli.main import springtide
from tests.integration.cli.completion.test_command import read_until, shell
from tests.support.fakes.list_server import PATHS, ListReply, api_server, kubeconfig, status
from tests.support.harness.entry_points import install_entry_points
from tools.kubectl import MISSING, find_kubectl

ARN = "arn:aws:eks:eu-west-1:1:cluster/prod"
HOSTILE = ["a b", "$(id)", "`id`", "a;b", "a\nb", "*", "-o", "a,b", "a\x1b[2J"]
KUBECTL = find_kubectl()
FILES, NO_FILES = ":0", ":4"


def named(kind, name, owner=""):
    owners = [{"kind": owner, "name": "x", "uid": "u"}] if owner else []
    return {"kind": kind, "metadata": {"name": name, "ownerReferences": owners}}


OBJECTS = [
    *(named("Namespace", name) for name in ("ml", "research", *HOSTILE)),
    named("Job", "train"),
    named("Job", "tune-0", owner="JobSet"),
    named("Job", "a;b"),
    named("JobSet", "tune"),
    named("Pod", "train-0", owner="Job"),
]


@pytest.fixture
def server(tmp_path, monkeypatch):
    """A cluster with jobs in `ml`, which is the namespace of all contexts but the current one."""
    with api_server(OBJECTS) as server:
        server.serve_namespace("ml")
        path = Path(kubeconfig(tmp_path / "config", server.url))
        document = json.loads(path.read_text())
        context = {"cluster": "c", "user": "u", "namespace": "ml"}
        document["contexts"] += [{"name": n, "context": context} for n in (ARN, "me@lab", *HOSTILE)]
        path.write_text(json.dumps(document))
        monkeypatch.setenv("KUBECONFIG", str(path))
        monkeypatch.setenv("HOME", str(tmp_path))
        monkeypatch.chdir(tmp_path)
        yield server


@pytest.fixture
def patient(monkeypatch):
    """A busy machine must not miss the deadline."""
    monkeypatch.setattr(name_lookup, "DEADLINE_S", 60)


def offered(line):
    return candidates(springtide, line.split(" ")).splitlines()


@pytest.mark.sampled
@pytest.mark.usefixtures("server", "patient")
@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("why -n ml ", ["job/train", "jobset/tune"]),
        ("why -n ", ["ml", "research"]),
        ("why --context ", [ARN, "me@lab", "test"]),
        ("usage --namespace=r", ["research"]),
        ("doctor --kubeconfig ~/config --context t", ["test"]),
        ("why --context me@lab t", ["train", "tune"]),
        ("why ml/", ["ml/train", "ml/tune"]),
        ("why job/ml/tr", ["job/ml/train"]),
        ("why -n ml jobs ", ["train", "tune-0"]),
        ("why -n ml po/", ["po/train-0"]),
        ("why Pod ml/", ["ml/train-0"]),
        ("why --kubeconfig missing -n ", []),
        ("why --context missing -n ", []),
    ],
)
def test_names_follow_the_options_on_the_line(line, names):
    assert offered(line) == [*names, NO_FILES]


@pytest.mark.parametrize("line", ["why -n ml con", "why -n ml ./", "why -n ml -f dump.json "])
def test_paths_and_dumps_need_no_cluster(server, line):
    assert (offered(line), server.requests) == ([FILES], [])


@pytest.mark.exhaustive
@pytest.mark.usefixtures("patient")
def test_only_the_metadata_of_one_page_is_asked_for(server):
    offered("why --as me -n ml ")

    assert server.requests
    for request in server.requests:
        assert "as=PartialObjectMetadataList" in request.headers["Accept"]
        assert (request.query, request.headers["Impersonate-User"]) == ({"limit": "500"}, "me")


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "reply", [status(403), ListReply(body=b"<"), ListReply(aborts=True), ListReply(hangs=True)]
)
def test_a_failing_server_leaves_no_candidate_and_no_message(server, reply, capfd):
    server.scripted[PATHS["Namespace"]] += [reply] * 3

    assert offered("why -n ") == [NO_FILES]
    assert capfd.readouterr() == ("", "")


@pytest.mark.exhaustive
def test_a_credential_plugin_cannot_prompt_or_outlive_the_deadline(server, tmp_path, capfd):
    os.mkfifo(tmp_path / "alive")
    alive = os.open(tmp_path / "alive", os.O_RDONLY | os.O_NONBLOCK)
    script = "exec 3>alive; echo Password: >&2; echo Password: >/dev/tty; sleep 600"
    plugin = {"apiVersion": "client.authentication.k8s.io/v1beta1", "command": "sh"}
    kubeconfig(tmp_path / "config", server.url, user={"exec": plugin | {"args": ["-c", script]}})

    assert offered("why -n ") == [NO_FILES]
    assert capfd.readouterr() == ("", "")
    # The pipe ends when no process holds it.
    os.set_blocking(alive, True)
    assert os.read(alive, 1) == b""
    os.close(alive)


def install_patient(folder):
    """Install the programs with the deadline of `patient`."""
    env = install_entry_points(folder)
    patch = "\nfrom springtide.cli import name_lookup\nname_lookup.DEADLINE_S = 60\n"
    for program in folder.glob("*springtide"):
        program.write_text(program.read_text().replace("\n", patch, 1))
    return env


SETUPS = {
    "bash": (["--norc", "-i"], "source <(springtide completion bash)"),
    "zsh": (["-f", "-i"], "autoload -U compinit; compinit -u; source <(springtide completion zsh)"),
}
LINES = [
    ("why -n res", "research"),
    ("why --context=arn:aws:e", f"--context={ARN}"),
    ("why --context me@", "me@lab"),
    ("why --context me@l", "me@lab"),
    (f"why --context {ARN} jobs", "jobset/tune"),
    ("why -n ml job tr", "train"),
]


@pytest.mark.e2e
@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("name", SETUPS)
@pytest.mark.parametrize(("line", "word"), LINES)
def test_tab_completes_the_word(name, line, word, tmp_path):
    options, setup = SETUPS[name]
    env = {**install_patient(tmp_path), "TERM": "dumb"}
    master, slave = os.openpty()

    with subprocess.Popen(
        [shell(name), *options],
        stdin=slave,
        stdout=slave,
        stderr=slave,
        env=env,
        start_new_session=True,
    ) as process:
        os.close(slave)
        os.write(master, f"{setup}; bindkey -e; echo re''ady\n".encode())
        read_until("ready\r", master)
        # Ctrl-A turns the completed line into the arguments of printf.
        os.write(master, f"springtide {line}\t e''nd\x01printf '<%s>' \n".encode())
        output = read_until("<end>", master)
        process.kill()
    os.close(master)

    assert f"<{word}><end>" in output


@pytest.mark.e2e
@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("program", ["springtide", "kubectl springtide"])
@pytest.mark.parametrize(("line", "word"), LINES)
def test_fish_offers_the_word(program, line, word, tmp_path):
    (tmp_path / "kubectl").symlink_to(KUBECTL or pytest.skip(MISSING))
    typed = shlex.quote(f"{program} {line}")
    script = f"{program.split()[0]} completion fish | source; complete --do-complete {typed}"

    done = subprocess.run(
        [shell("fish"), "--no-config", "-c", script],
        env=install_patient(tmp_path),
        capture_output=True,
        text=True,
        check=True,
    )

    assert (done.stdout.split(), done.stderr) == ([word], "")
