"""Every command spells booleans, durations, `-o`, `-v` and shared concepts in the same way."""

import re
import shlex
from pathlib import Path

import click
import pytest

from springtide.cli.autoscaler import run as autoscaler_run
from springtide.cli.completion.run import candidates
from springtide.cli.help_format import SectionedCommand
from springtide.cli.main import run, springtide
from springtide.cli.options import DurationParam, SuggestingChoice
from springtide.cli.output.verbosity import VerbosityParam
from springtide.cli.syntax import displayed, is_boolean
from tools.pages.commands import leaves, pages
from tools.pages.common import anchor

ROOT = Path(__file__).resolve().parents[3]
COMMANDS = {name: command for name, command in leaves().items() if command.params}
DURATION_NAME = re.compile(r"-(time|timeout|interval|duration|delay|budget|period|window|sec)$")
each_command = pytest.mark.parametrize("name", COMMANDS)


def options(name: str) -> list[click.Option]:
    return [param for param in COMMANDS[name].params if isinstance(param, click.Option)]


def shown(name: str) -> dict[str, click.Option]:
    """Return a command's visible options by their long names."""
    return {displayed(option).opts[-1]: option for option in options(name) if not option.hidden}


def hidden_spellings(name: str) -> set[str]:
    names = {flag for option in options(name) for flag in option.opts}
    return names - {flag for option in shown(name).values() for flag in displayed(option).opts}


def parse(name: str, *arguments: str) -> dict[str, object]:
    """Return the parsed values, without requiring the command's other parameters."""
    return COMMANDS[name].make_context(name, list(arguments), resilient_parsing=True).params


@pytest.mark.sampled
@each_command
def test_options_are_lowercase_words_with_dashes(name: str) -> None:
    assert isinstance(COMMANDS[name], SectionedCommand)
    assert [flag for flag in shown(name) if not re.fullmatch(r"-(-[a-z]+)+", flag)] == []


@pytest.mark.exhaustive
@each_command
def test_booleans_take_an_optional_value(name: str) -> None:
    for flag, option in shown(name).items():
        if option.is_flag or is_boolean(option) or str(option.default) in {"true", "false"}:
            spellings = (flag, f"{flag}=true", f"{flag}=false")
            parsed = [parse(name, spelling) for spelling in spellings]
            if option.expose_value:
                assert [values[option.name] for values in parsed] == [True, True, False], flag
            else:  # It overrides a setting of the gang scheduler.
                texts = [values["settings"][flag.removeprefix("--")] for values in parsed]
                assert texts == ["true", "true", "false"], flag


@pytest.mark.exhaustive
@each_command
def test_durations_take_go_syntax_or_seconds(name: str) -> None:
    for flag, option in shown(name).items():
        has_unit = re.fullmatch(r"\d+[smh]", str(option.default))
        is_duration = DURATION_NAME.search(flag) or option.metavar in {"SECONDS", "TIME"}
        if is_duration or has_unit or isinstance(option.type, DurationParam):
            # A window of measured use is at least an hour long.
            texts = ("1h30m", "5400") if flag == "--prometheus-window" else ("1m30s", "90")
            values = [parse(name, flag, text)[option.name] for text in texts]
            assert values == [int(texts[1])] * 2, flag


@pytest.mark.sampled
@each_command
def test_output_is_a_format_and_offers_json_and_yaml(name: str) -> None:
    for option in options(name):
        if {"-o", "--output"} & set(option.opts):
            assert option.opts == ["-o", "--output"]
            assert isinstance(option.type, SuggestingChoice)
            formats = set(option.type.displayed)
            assert {"json", "yaml"} <= formats <= {"table", "wide", "json", "yaml", "csv", "name"}
            assert "table" not in formats or parse(name)["output"] == "table"


@pytest.mark.sampled
@each_command
def test_a_command_that_can_use_a_cluster_has_a_log_level(name: str) -> None:
    flags = shown(name)
    if "--kubeconfig" in flags or any("-v" in o.opts for o in options(name)):
        assert isinstance(flags["--v"].type, VerbosityParam)
        for spelling in ("-v 4", "-v=4", "--v=4"):
            assert parse(name, *spelling.split())["verbosity"] == 4


@pytest.mark.exhaustive
@each_command
def test_aliases_are_left_out_of_help_and_completion(name: str) -> None:
    help_text = COMMANDS[name].get_help(click.Context(COMMANDS[name], terminal_width=999))
    completions = candidates(springtide, [*name.split(), "--"])

    assert not hidden_spellings(name) & set(re.findall(r"--[\w-]+", help_text + completions))


def test_the_reference_lists_every_spelling_of_every_command() -> None:
    sections = {
        f"{Path(path).name}#{anchor(heading)}": text
        for path, blocks in pages().items()
        for heading, text in re.findall(
            r"^#+ (.*)\n((?:(?!#).*\n?)*)", "\n".join(blocks), re.MULTILINE
        )
    }
    for name in COMMANDS:
        page = f"{name.split()[0]}.md"
        section = sections[f"{page}#{anchor(f'springtide {name}')}"]
        for linked_page, target in re.findall(r"\]\((index\.md)?(#[\w-]+)\)", section):
            section += sections[(linked_page or page) + target]
        flags = {*shown(name), *hidden_spellings(name)} - {"--simulation-parent"}
        assert flags - set(re.findall(r"`([\w-]+)", section)) == set(), name


def test_every_command_has_a_heading_in_the_help() -> None:
    for group in (springtide, springtide.commands["replicas"]):
        assert "Other commands" not in group.sections()


@pytest.mark.exhaustive
def test_documented_commands_use_no_alias() -> None:
    paths = [ROOT / "README.md", *ROOT.glob("examples/**/*.md"), *ROOT.glob("docs/**/*.md")]
    text = "\n".join(path.read_text("utf-8") for path in paths).replace("\\\n", " ")
    used = [
        f"{name} {flag}"
        for name in COMMANDS
        for line in re.findall(rf"springtide {name} ([^`|\n]*)", text)
        for flag in hidden_spellings(name) & set(re.findall(r"--[\w-]+", line))
    ]

    assert used == []


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("name", "one", "other"),
    [
        ("plan", "--cores-total 8", "--cores-total 0:8"),
        ("plan", "--memory-total 0", ""),
        ("plan", "--gpu-total 'a:b c:1k'", "--gpu-total 'a:b c:0:1000'"),
        ("plan", "--balance-similar-node-groups", "--balance-similar-node-groups=true"),
        ("plan", "--extender-budget 0.5", "--extender-budget 500ms"),
        ("autoscaler", "--leader-elect=false --dry-run", "--leader-elect=F --dry-run=yes"),
        ("autoscaler", "--max-empty-bulk-delete=1", "--max-scale-down-parallelism=1"),
        ("autoscaler", "--scan_interval=5s", "--scan-interval=5s"),
        ("extender", "--http_bind=:1 --kube-timeout=5", "--address=:1 --request-timeout=5s"),
        ("gang run", "--preempt", "--preempt=true"),
        ("bench openb", "--policy prod,fgd", "--policy fragmentation,fgd"),
    ],
)
def test_two_spellings_mean_the_same(name: str, one: str, other: str) -> None:
    def strictly(line: str) -> dict[str, object]:
        return COMMANDS[name].make_context(name, shlex.split(line)).params

    assert strictly(one) == strictly(other)


@pytest.mark.parametrize(
    ("name", "line", "key", "value"),
    [
        ("plan", "--warnings true", "paths", ("true",)),
        ("plan", "-- --warnings", "paths", ("--warnings",)),
        ("plan", "--group-by-label --warnings", "group_by_label", "--warnings"),
        ("consolidate", "--skip-nodes-with-job-pods dump", "paths", ("dump",)),
    ],
)
def test_a_boolean_leaves_other_arguments_alone(
    name: str, line: str, key: str, value: object
) -> None:
    assert parse(name, *line.split())[key] == value


@pytest.mark.parametrize(
    ("name", "line", "message"),
    [
        ("extender", "--leader-elect false", "unexpected extra argument (false)"),
        ("gang run", "--preempt false", "unexpected extra argument (false)"),
        ("replicas recovered", "--holds-state false", "unexpected extra argument (false)"),
        ("replicas recovered", "", "Missing option '--holds-state'"),
    ],
)
def test_a_boolean_is_never_assumed(name: str, line: str, message: str) -> None:
    with pytest.raises(click.UsageError) as caught:
        COMMANDS[name].make_context(name, line.split())

    assert message in caught.value.format_message()


def test_the_autoscaler_rejects_a_boolean_value_without_an_equals_sign(monkeypatch) -> None:
    autoscaler = COMMANDS["autoscaler"]
    monkeypatch.setattr(autoscaler, "callback", None)

    with pytest.raises(click.UsageError, match="Unknown command 'false'"):
        autoscaler.main(["--dry-run", "false"], standalone_mode=False)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("snapshot --anonymise=", "expected true or false, got ''"),
        ("plan --warnings=maybe", "expected true or false, got 'maybe'"),
        ("plan --extender-budget nan", "not a valid duration"),
        ("plan --cores-total 9:8", "with MIN at most MAX"),
        ("plan --cores-total 1:2:3", "with MIN at most MAX"),
        ("plan --memory-total 8Gi", "such as 32:2048"),
        ("plan --gpu-total NVIDIA:1x:4", "Use TYPE:[MIN:]MAX"),
        ("plan --gpu-total NVIDIA:-1:4", "Use TYPE:[MIN:]MAX"),
        ("replicas manifest --config a --stop-time 1500ms", "not a whole number of seconds"),
        ("replicas manifest --config a --scale-down-window 2h", "from 0 to 3600"),
    ],
)
def test_an_invalid_value_is_rejected(
    line: str, message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(line.split()) == 2
    assert message in capsys.readouterr().err


def test_the_autoscaler_takes_limits_with_and_without_a_minimum(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    started = []
    monkeypatch.setattr(autoscaler_run, "execute", lambda flags, _: started.append(flags))

    run(["autoscaler", "--cores-total=0:0", "--memory-total=2", "--gpu-total=NVIDIA:1:8"])

    assert started[0].capacity_ranges == (("cpu", 0, 0), ("memory", 0, 2 << 30), ("NVIDIA", 1, 8))
