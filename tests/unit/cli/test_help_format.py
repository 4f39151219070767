"""Option sections in `--help`."""

import re

import click

from springtide.cli.help_format import SectionedCommand


def test_each_visible_option_is_listed_once_under_its_heading():
    flags = ("--max-nodes", "--output", "--seed", "--max-cores", "--context", "--svg", "--svg-size")
    command = SectionedCommand(
        "example",
        params=[
            *(click.Option([flag]) for flag in flags),
            click.Option(["--filename"], hidden=True),
        ],
        sections={"Limit": "--max-* --context", "Output": "--svg"},
    )

    text = command.get_help(click.Context(command))

    assert re.findall(r"(?m)^.*:$|--[\w-]+", text) == [
        *("Options:", "--seed", "--svg-size", "--help"),
        *("Limit options:", "--max-nodes", "--max-cores", "--context"),
        *("Output options:", "--output", "--svg"),
    ]
