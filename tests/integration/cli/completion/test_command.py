"""Completion through click, kubectl and real shells."""

import os
import select
import shlex
import shutil
import subprocess
from pathlib import Path

import click
import pytest
from click.shell_completion import ShellComplete

from springtide.cli.bench.options import TRACES
from springtide.cli.completion import run as completing
from springtide.cli.completion.command import SHELLS
from springtide.cli.main import run, springtide
from springtide.cli.plan.command import EXPANDERS, FORMATS
from springtide.cli.syntax import displayed
from tests.support.harness.entry_points import install_entry_points
from tools.pages.commands import leaves

TIMEOUT_S = 20
HAMI = ("binpack", "default", "spread")


def completions(*words: str) -> list[str]:
    """Return the completions of the last word."""
    shell = ShellComplete(springtide, {}, "springtide", completing.VARIABLE)
    return [item.value for item in shell.get_completions(list(words[:-1]), words[-1])]


def test_every_command_is_offered() -> None:
    assert completions("") == springtide.list_commands(
        click.Context(springtide, **springtide.context_settings)
    )
    assert completions("pl") == ["plan"]


@pytest.mark.sampled
@pytest.mark.parametrize("name", leaves())
def test_every_option_of_every_command_is_offered(name: str) -> None:
    command = leaves()[name]
    visible = [
        param for param in command.params if isinstance(param, click.Option) and not param.hidden
    ]
    long = {flag for param in visible for flag in displayed(param).opts if flag.startswith("--")}

    assert set(completions(*name.split(), "--")) == {*long, "--help"}


@pytest.mark.parametrize(
    ("words", "offered"),
    [
        (["plan", "-o", ""], list(FORMATS)),
        (["plan", "--output=j"], ["json"]),
        (["plan", "--node-policy", "s"], ["spread"]),
        (["plan", "--expander", ""], list(EXPANDERS)),
        (["plan", "--expander", "price,least-n"], ["price,least-nodes"]),
        (["plan", "--expander", "random,pri"], ["random,price", "random,priority"]),
        (["plan", "--expander", "price,pric"], []),
        (["replay", "--policy", "binpack/s"], ["binpack/spread"]),
        (["replay", "--against", "rec"], ["recorded"]),
        (["completion", "z"], ["zsh"]),
        (["bench", ""], ["openb"]),
        (["bench", "openb", "--policy", "hami-"], [f"hami-{variant}" for variant in HAMI]),
        (["bench", "openb", "--policy", "fgd,best"], ["fgd,bestfit"]),
        (["bench", "openb", "--trace", ""], [*TRACES, "all"]),
        (["pln", "--out"], []),
    ],
)
def test_words_are_offered_where_there_is_a_choice(words: list[str], offered: list[str]) -> None:
    assert completions(*words) == offered


@pytest.mark.parametrize(
    "words",
    [
        ["plan", ""],
        ["plan", "-f", "x"],
        ["plan", "--groups", ""],
        ["bench", "openb", "--pods", ""],
        ["bench", "openb", "--plot", "x"],
    ],
)
def test_files_are_left_to_the_shell(words: list[str]) -> None:
    shell = ShellComplete(springtide, {}, "springtide", completing.VARIABLE)

    items = shell.get_completions(words[:-1], words[-1])

    assert [item.type for item in items] == ["file"]


def test_candidates_follow_the_kubectl_protocol() -> None:
    output = completing.candidates(springtide, ["plan", "--output", "ya"])

    assert output == "yaml\n:4\n"


def test_kubectl_candidates_have_descriptions() -> None:
    lines = completing.candidates(springtide, [""]).splitlines()

    assert "version\tPrint the version." in lines
    assert lines[-1] == ":4"


def test_kubectl_gets_the_file_completion_directive() -> None:
    assert completing.candidates(springtide, ["plan", "--groups", ""]) == ":0\n"


@pytest.mark.parametrize("shell", SHELLS)
def test_script_calls_the_program_for_completions(
    shell: str, capsys: pytest.CaptureFixture[str]
) -> None:
    code = run(["completion", shell], prog_name="springtide")

    printed = capsys.readouterr()
    assert code == 0
    assert f"_SPRINGTIDE_COMPLETE={shell}_complete" in printed.out
    assert printed.err == ""


def test_unknown_shell_gets_a_suggestion(capsys: pytest.CaptureFixture[str]) -> None:
    code = run(["completion", "bsh"])

    assert code == 2
    assert "'bsh' is not one of bash, zsh, fish. Did you mean bash?" in capsys.readouterr().err


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("words", "offered"),
    [
        (["springtide", "pl"], ["plan"]),
        (["springtide", "plan", "--expander", "price,least-n"], ["price,least-nodes"]),
        # This is how bash splits --output=j.
        (["springtide", "plan", "--output", "=", "j"], ["json"]),
        (["springtide", "plan", "--output", "="], list(FORMATS)),
    ],
)
def test_bash_completion(words: list[str], offered: list[str], tmp_path: Path) -> None:
    bash = shell("bash")
    script = (
        "source <(springtide completion bash)\n"
        f"COMP_WORDS=({shlex.join(words)}) COMP_CWORD={len(words) - 1}\n"
        "_springtide_completion springtide\n"
        'printf "%s\\n" "${COMPREPLY[@]}"\n'
    )

    done = subprocess.run(
        [bash, "--norc", "-c", script],
        env=install_entry_points(tmp_path),
        capture_output=True,
        text=True,
        check=True,
    )

    assert done.stdout.splitlines() == offered


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("springtide pl", "plan	Plan the scale-up that pending pods need."),
        ("springtide plan --expander price,least-n", "price,least-nodes"),
        ("springtide plan -o j", "json"),
    ],
)
@pytest.mark.e2e
def test_fish_completion(line: str, offered: str, tmp_path: Path) -> None:
    fish = shell("fish")
    script = f"springtide completion fish | source; complete --do-complete {shlex.quote(line)}"

    done = subprocess.run(
        [fish, "--no-config", "-c", script],
        env={**install_entry_points(tmp_path), "HOME": str(tmp_path)},
        capture_output=True,
        text=True,
        check=True,
    )

    assert done.stdout.splitlines() == [offered]


@pytest.mark.parametrize(
    ("line", "completed"),
    [
        ("springtide pla", "springtide plan "),
        ("springtide plan --expander price,least-n", "price,least-nodes "),
        ("springtide plan -o js", "-o json "),
    ],
)
@pytest.mark.e2e
def test_zsh_completion(line: str, completed: str, tmp_path: Path) -> None:
    zsh = shell("zsh")
    env = {**install_entry_points(tmp_path), "HOME": str(tmp_path), "TERM": "dumb", "PS1": "> "}
    master, slave = os.openpty()

    with subprocess.Popen(
        [zsh, "-f", "-i"], stdin=slave, stdout=slave, stderr=slave, env=env
    ) as process:
        os.close(slave)
        setup = "autoload -U compinit; compinit -u; source <(springtide completion zsh)"
        os.write(master, f"{setup}; print re''ady\n".encode())
        output = read_until("ready\r", master)
        os.write(master, f"{line}\t".encode())
        output = read_until(completed, master)
        process.kill()
    os.close(master)

    assert completed in output


def shell(name: str) -> str:
    """The shell, unless this machine has none."""
    path = shutil.which(name)
    if path is None:
        pytest.skip(f"There is no {name} here to complete command lines.")
    return path


def read_until(text: str, master: int) -> str:
    """Read from the terminal until `text` appears or the read times out."""
    output = ""
    while text not in output and select.select([master], [], [], TIMEOUT_S)[0]:
        output += os.read(master, 4096).decode(errors="replace")
    return output
