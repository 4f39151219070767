"""The CLI reference: one page per top-level command, from its help."""

import inspect
from collections import Counter

import click

from springtide.cli.autoscaler.compatibility import ALIASES, RULES
from springtide.cli.main import springtide
from tools.pages.common import code_list, table

HEADINGS = ("Option", "Description")
COMMON_USES_MIN = 5
"""An option that this many commands share is described once, on the index page."""


def pages(root=springtide):
    uses = Counter(row for command in leaves(root).values() for row in _options(command))
    common = [row for row, count in uses.items() if count >= COMMON_USES_MIN]
    by_path, links = {}, []
    for path, command in _walk(root, ()):
        name = " ".join((root.name, *path))
        blocks = by_path.setdefault(f"reference/cli/{path[0]}.md", [f"# {root.name} {path[0]}"])
        if len(path) > 1:
            blocks.append(f"## {name}")
        blocks += _describe(name, command, common)
        if path == ("autoscaler",):
            blocks += _other_flags()
        link = f"[`{name}`]({path[0]}.md#{name.replace(' ', '-')})"
        links.append((link, command.get_short_help_str(limit=1000)))
    by_path["reference/cli/index.md"] = [
        "# Commands",
        table(("Command", "Description"), links),
        "## Common options",
        table(HEADINGS, common),
    ]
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
        child = command.get_command(context, name)
        if not child.hidden:
            yield from _walk(child, (*path, name))


def _describe(name, command, common):
    usage = " ".join([name, *command.collect_usage_pieces(click.Context(command))])
    yield f"```\n{usage}\n```"
    for block in inspect.cleandoc(command.help or "").split("\n\n"):
        yield f"```\n{inspect.cleandoc(block[1:])}\n```" if block.startswith("\b") else block
    rows = list(_options(command))
    yield table(HEADINGS, [row for row in rows if row not in common])
    if shared := [row[0].rpartition(", ")[2] for row in rows if row in common]:
        yield f"[Common options](index.md#common-options): {', '.join(shared)}."


def _other_flags():
    yield "## Other flags of Cluster Autoscaler"
    yield "A flag that is listed with a value is accepted silently with that value."
    effects = {"accept": "Accepted", "warn": "Ignored with a warning", "reject": "Rejected"}
    rows = [
        (
            code_list(
                f"--{flag.partition('=')[0] if rule.action == 'accept' else flag.removesuffix('=')}"
                for flag in rule.flags.split()
            ),
            f"{effects[rule.action]}. {rule.reason}.",
        )
        for rule in RULES
    ]
    rows += [(code_list([alias]), f"Same as `{name}`.") for alias, name in ALIASES.items()]
    yield table(("Flags", "Effect"), rows)


def _options(command):
    for option in command.params:
        if not isinstance(option, click.Option) or option.hidden:
            continue
        flags, text = [*option.opts, *option.secondary_opts], option.help or ""
        if isinstance(option.type, click.Choice):
            flags[-1] += " VALUE"
            text += f" One of {code_list(option.type.choices)}."
        elif not option.is_flag:
            flags[-1] += " " + option.make_metavar(click.Context(command)).replace("|", "/")
        if option.required:
            text += " Required."
        if isinstance(option.show_default, str):
            text += f" Default: {option.show_default}."
        elif option.show_default and option.default not in (None, ""):
            text += f" Default: `{option.default}`."
        yield code_list(flags), text
