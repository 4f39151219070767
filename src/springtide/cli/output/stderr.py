"""Messages on standard error. Separate from `terminal` so that `--help` does not load msgspec."""

import click

from springtide.base.escaping import escape_lines


def write_error(text: str) -> None:
    """Print an error, a warning or a log line with its control characters escaped."""
    click.echo(escape_lines(text), err=True)
