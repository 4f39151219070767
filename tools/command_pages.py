"""Generate the command reference sections of docs/*.md.

A section lies between `<!-- made by tools/command_pages.py: plan options -->` and `<!-- end -->`.
`text` is a command's help, `options` its option table and `all commands` the index. `make pages`
writes them; --check only reports stale or missing sections.
"""

import argparse
import inspect
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Final

import click

from springtide.cli.main import springtide

DOCS: Final = Path(__file__).resolve().parent.parent / "docs"
PROGRAM: Final = "springtide"
LIST: Final = "commands.md"
REGION: Final = re.compile(
    r"(?P<start><!-- made by tools/command_pages\.py: (?P<command>[\w-]+(?: [\w-]+)?) (?P<part>\w+) -->\n)"
    r".*?"
    r"(?P<end><!-- end -->)",
    re.DOTALL,
)
VERBATIM: Final = "\b\n"
STALE: Final = "The section for {} is out of date: run `make pages`."
UNKNOWN: Final = "No command matches the section `{}`: remove it or correct its name."
MISSING_REGION: Final = (
    "The {part} of `springtide {command}` is missing from the docs: add the lines "
    "`<!-- made by tools/command_pages.py: {command} {part} -->` and `<!-- end -->`, "
    "and run `make pages`."
)


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="report stale pages without writing")
    if not parser.parse_args(arguments).check:
        for page in pages(DOCS):
            page.write_text(regenerate(page.read_text("utf-8")), "utf-8")
    findings = list(find_problems({page: page.read_text("utf-8") for page in pages(DOCS)}))
    for page, sentence in findings:
        print(f"docs/{page.name}\t{sentence}")
    return 1 if findings else 0


def pages(folder: Path) -> list[Path]:
    return sorted(folder.glob("*.md"))


def regenerate(page: str) -> str:
    """Return the page with all generated sections updated."""
    return REGION.sub(lambda hit: f"{hit['start']}{render_region(hit)}{hit['end']}", page)


def render_region(hit: re.Match[str]) -> str:
    """Return a section's content, or an empty string for an unknown section."""
    maker = parts().get((hit["command"], hit["part"]))
    return "" if maker is None else f"\n{maker()}\n\n"


def find_problems(texts: Mapping[Path, str]) -> Iterator[tuple[Path, str]]:
    """Yield stale, unknown and missing sections."""
    placed = set()
    for page, text in texts.items():
        for hit in REGION.finditer(text):
            named = (hit["command"], hit["part"])
            placed.add(named)
            if named not in parts():
                yield page, UNKNOWN.format(" ".join(named))
            elif hit[0] != f"{hit['start']}{render_region(hit)}{hit['end']}":
                yield page, STALE.format(" ".join(named))
    for command, part in parts():
        if (command, part) not in placed:
            yield (
                Path(f"{command.partition(' ')[0]}.md"),
                MISSING_REGION.format(command=command, part=part),
            )


def parts() -> dict[tuple[str, str], Callable[[], str]]:
    """Return the renderer of every required section."""
    found: dict[tuple[str, str], Callable[[], str]] = {("all", "commands"): commands}
    for name, command in leaves().items():
        found[name, "text"] = partial(described, command, name)
        if any(isinstance(each, click.Option) for each in command.params):
            found[name, "options"] = partial(options, command)
    return found


def leaves() -> dict[str, click.Command]:
    """Return the leaf commands by full name."""
    found: dict[str, click.Command] = {}
    for name, command in springtide.commands.items():
        if isinstance(command, click.Group):
            found |= {f"{name} {inner}": each for inner, each in command.commands.items()}
        else:
            found[name] = command
    return found


def commands() -> str:
    """Render the command index."""
    rows = [
        f"| {linked(name)} | {command.get_short_help_str(limit=1000)} |"
        for name, command in sorted(leaves().items())
    ]
    return "\n".join(["| command | what it does |", "| --- | --- |", *rows])


def linked(name: str) -> str:
    """Render a link to a command's documentation."""
    mark = f"command_pages.py: {name} text -->"
    page = next((page for page in pages(DOCS) if mark in page.read_text("utf-8")), None)
    place = f"#{PROGRAM}-{name}" if page is None or page == DOCS / LIST else page.name
    return f"[`{PROGRAM} {name}`]({place})"


def described(command: click.Command, name: str) -> str:
    """Render a command's usage and help."""
    context = contextual(command)
    usage = " ".join([f"{PROGRAM} {name}", *command.collect_usage_pieces(context)])
    blocks = inspect.cleandoc(command.help or "").split("\n\n")
    return "\n\n".join([f"```\n{usage}\n```", *map(block, blocks)])


def block(text: str) -> str:
    """Render a paragraph or a verbatim block."""
    if not text.startswith(VERBATIM):
        return text.strip()
    lines = inspect.cleandoc("\n" + text.removeprefix(VERBATIM))
    return f"```\n{lines}\n```"


def options(command: click.Command) -> str:
    """Render a command's option table."""
    context = contextual(command)
    rows = [
        f"| {names(each, context)} | {meaning(each)} |"
        for each in command.params
        if isinstance(each, click.Option)
    ]
    return "\n".join(["| option | meaning |", "| --- | --- |", *rows])


def names(option: click.Option, context: click.Context) -> str:
    """Render an option's flags and metavar."""
    *short, longest = option.opts
    if option.is_flag:
        value = ""
    elif isinstance(option.type, click.Choice):
        value = " WORD"
    else:
        value = f" {option.make_metavar(context)}"
    return ", ".join([*(f"`{name}`" for name in short), f"`{longest}{value}`"])


def meaning(option: click.Option) -> str:
    """Render an option's help, choices and default."""
    sentences = [plain(option.help or "")]
    if isinstance(option.type, click.Choice):
        sentences.append(f"One of {', '.join(f'`{word}`' for word in option.type.choices)}.")
    if isinstance(option.show_default, str):
        sentences.append(f"Default: {plain(option.show_default)}.")
    elif option.show_default and not option.is_flag:
        sentences.append(f"Default: `{option.default}`.")
    return " ".join(sentences)


def plain(text: str) -> str:
    """Escape text for a Markdown table cell."""
    return " ".join(text.split()).replace("|", "\\|")


def contextual(command: click.Command) -> click.Context:
    root = click.Context(springtide, info_name=PROGRAM, **springtide.context_settings)
    return click.Context(command, info_name=command.name, parent=root)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
