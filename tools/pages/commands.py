"""The CLI reference: one page per top-level command, from its help."""

import inspect
import re
from collections import defaultdict

import click

from springtide.cli.autoscaler.compatibility import RULES
from springtide.cli.main import springtide
from springtide.cli.syntax import displayed
from tools.pages.common import anchor, code_list, table

HEADINGS = ("Option", "Description")
SHARED = {
    "Input": (
        "plan",
        (
            "--filename --kubeconfig --context --all-namespaces --as --as-group --as-uid "
            "--request-timeout --autoscaler-namespace"
        ),
    ),
    "Node groups": ("plan", "--groups --group-by-label"),
    "Placement": ("plan", "--node-policy --device-policy --strict-hami --device-model"),
    "Prices": ("plan", "--prices --discount --spot-discount"),
    "Measured use": (
        "usage",
        (
            "--prometheus --prometheus-window --prometheus-matcher --prometheus-query "
            "--prometheus-token-file --prometheus-headers-file"
        ),
    ),
    "Reporting": ("plan", "--allow-incomplete --warnings --no-headers"),
    "Pending pods": ("plan", "--namespace --server-dry-run"),
    "Scale-up": (
        "plan",
        """--expander --enforce-node-group-min-size --balance-similar-node-groups
        --balancing-ignore-label --extender-strict-tls""",
    ),
    "Limits": ("plan", "--cores-total --memory-total --gpu-total --optimize-timeout"),
    "Scale-down": (
        "consolidate",
        """--scale-down-utilization-threshold --scale-down-gpu-utilization-threshold
        --ignore-daemonsets-utilization --skip-nodes-with-system-pods --skip-nodes-with-job-pods
        --skip-nodes-with-local-storage --skip-nodes-with-custom-controller-pods
        --scale-down-allow-smaller-devices""",
    ),
    "Connection": ("doctor", "--kubeconfig --context"),
    "Member": ("replicas status", "--url --token-file --request-timeout"),
    "Other": ("gang plan", "--output --v --previous"),
}
"""The options that the index describes for all commands: by topic, a command and its flags."""
SYNTAX = """\
- `--name` or `--name=true` turns an option on, and `--name=false` turns it off. The `=` is required.
- Durations are written as `90s`, `1m30s`, `500ms` or `2h`. A bare number is seconds.
- `-o` always offers `json` and `yaml`.
- Servers log their decisions at every level of `-v`.
- Aliases are other spellings, mostly those of Cluster Autoscaler and HAMi. `--help` omits them.
- A command's `--help` has examples.
- A command lists its [exit codes](../output.md#exit-codes) only where they have a more specific meaning."""
COMMON_EXIT_CODE = re.compile(
    r"0 success|2 invalid usage( or (input|configuration))?|130 interrupted"
    r"|0 stopped by (a signal|SIGTERM or SIGINT)|1 (the result is incomplete|incomplete result)"
    r"|3 member unreachable|4 missing or invalid token"
    r"|3 (the )?cluster (is )?unreachable|4 (access( to nodes( or pods)?)?( is)?|permission) denied"
)
SAME_INPUT = re.compile(
    r" ?Accepts the same input as 'springtide plan'(, including [^.,]*, [^.,]*)?\."
)


def pages(root=springtide, shared=SHARED):
    commands = leaves(root)
    topics = {
        topic: [row for row in _options(commands[name]) if _flag(row) in flags.split()]
        for topic, (name, flags) in shared.items()
    }
    by_path, described = {}, defaultdict(dict)
    for name, command in commands.items():
        page = name.split()[0]
        blocks = by_path.setdefault(f"reference/cli/{page}.md", [f"# {root.name} {page}"])
        if name != page:
            blocks.append(f"## {root.name} {name}")
        blocks += _describe(f"{root.name} {name}", command, topics, described[page])
        if name == "autoscaler":
            blocks += _other_flags()
    by_path["reference/cli/index.md"] = index = ["# Commands"]
    context = click.Context(root)
    for heading, names in root.sections().items():
        summaries = (root.get_command(context, name).get_short_help_str(1000) for name in names)
        items = (f"- [`{n}`]({n}.md): {text}" for n, text in zip(names, summaries, strict=True))
        index += [f"## {heading}", "\n".join(items)]
    index += ["## Syntax", SYNTAX, "## Shared options"]
    for topic, rows in topics.items():
        index += [f"### {topic}", table(HEADINGS, rows)]
    return by_path


def leaves(root=springtide):
    """Return the runnable commands by full name, such as `profile check`."""
    return {" ".join(path): command for path, command in _walk(root, ())}


def _walk(command, path):
    if not isinstance(command, click.Group):
        yield path, command
        return
    if path and command.invoke_without_command and any(_options(command)):
        yield path, command
    context = click.Context(command)
    for name in command.list_commands(context):
        yield from _walk(command.get_command(context, name), (*path, name))


def _describe(name, command, topics, described):
    """Yield a command's blocks. `described` has the anchor of each option earlier on the page."""
    pieces = command.collect_usage_pieces(click.Context(command))
    if any(isinstance(param, click.Argument) for param in command.params):
        yield f"`{' '.join([name, *pieces])}`"
    yield from filter(None, map(_paragraph, inspect.cleandoc(command.help or "").split("\n\n")))
    rows, links = list(_options(command)), []
    for topic, shared in topics.items():
        target = f"index.md#{anchor(topic)}"
        taken = [row for row in shared if row in rows]
        if len(taken) == len(shared) and topic != "Other":
            links.append(f"[{topic.lower()}]({target})")
        else:
            links += [f"[`{_flag(row)}`]({target})" for row in taken]
        rows = [row for row in rows if row not in taken]
    links += [f"[`{_flag(row)}`](#{described[row]})" for row in rows if row in described]
    rows = [row for row in rows if row not in described]
    described.update(dict.fromkeys(rows, anchor(name)))
    yield table(HEADINGS, [*rows, *_hidden_options(command)])
    if links:
        yield f"Shared options: {', '.join(links)}."


def _paragraph(block):
    """Render a paragraph of help, without examples and without what the index says."""
    if block.startswith("\b"):
        text = inspect.cleandoc(block[1:])
        return "" if text.startswith("springtide ") else f"```\n{text}\n```"
    text = SAME_INPUT.sub("", " ".join(block.split()))
    if not text.startswith("Exit codes: "):
        return text
    codes = re.split(r", (?=\d+ )", text.removeprefix("Exit codes: ").removesuffix("."))
    specific = [code for code in codes if not COMMON_EXIT_CODE.fullmatch(code)]
    return f"Exit codes: {', '.join(specific)}." if specific else ""


def _flag(row):
    """Return the long name of the option in a table row."""
    return re.search(r"--[\w-]+", row[0])[0]


def _hidden_options(command):
    by_help = defaultdict(list)
    for option in command.params:
        if isinstance(option, click.Option) and option.hidden and option.help:
            by_help[option.help].append(displayed(option).opts[-1])
    return [(code_list(names), text) for text, names in by_help.items()]


def _other_flags():
    yield "## Other flags of Cluster Autoscaler"
    yield "A flag that is listed with a value is accepted silently with that value."
    effects = {"accept": "Accepted", "warn": "Ignored with a warning", "reject": "Rejected"}
    for action, effect in effects.items():
        rows = [(_rule_flags(rule), f"{rule.reason}.") for rule in RULES if rule.action == action]
        yield table((effect, "Reason"), rows)


def _rule_flags(rule):
    return code_list(
        f"--{flag.partition('=')[0] if rule.action == 'accept' else flag.removesuffix('=')}"
        for flag in rule.flags.split()
    )


def _options(command):
    for param in command.params:
        if not isinstance(param, click.Option) or param.hidden:
            continue
        option = displayed(param)
        flags, text = [*option.opts], option.help or ""
        if isinstance(option.type, click.Choice):
            flags[-1] += " VALUE"
            text += f" One of {code_list(getattr(option.type, 'displayed', option.type.choices))}."
        elif not option.is_flag:
            flags[-1] += " " + option.make_metavar(click.Context(command)).replace(
                "|", "/"
            ).removesuffix(" RANGE")
        if option.envvar:
            text += f" Environment: `{option.envvar}`."
        if option.required:
            text += " Required."
        if isinstance(option.show_default, str):
            text += f" Default: {option.show_default}."
        elif (
            _shows_default(option, command)
            and isinstance(option.default, int | float | str)
            and option.default != ""
        ):
            text += f" Default: `{option.default}`."
        text = re.sub(r"\[default: (.*)\]", r"Default: \1.", text)
        yield code_list(flags), " ".join([text, *_aliases(param)])


def _aliases(option):
    """Yield a sentence on each spelling that an option accepts beyond its help."""
    if aliases := getattr(option, "aliases", ()):
        yield f"Alias: {code_list(aliases)}."
    for alias, value in getattr(option.type, "aliases", {}).items():
        yield f"`{alias}` means `{value}`."


def _shows_default(option, command):
    if option.show_default is None:
        return command.context_settings.get("show_default")
    return option.show_default
