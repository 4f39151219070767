"""Connection options shared by the commands that call a member."""

from collections.abc import Callable
from typing import Final, NamedTuple

import click

from springtide.cli.options import DurationParam

DEFAULT_URL: Final = "http://127.0.0.1:9398"


class MemberConnection(NamedTuple):
    url: str
    token_file: str = ""
    timeout_s: float = 10.0


def member_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    for option in (
        click.option(
            "--request-timeout",
            default=10.0,
            show_default=True,
            type=DurationParam(),
            help="Timeout of each request.",
        ),
        click.option(
            "--token-file",
            default="",
            metavar="FILE",
            envvar="SPRINGTIDE_REPLICAS_TOKEN_FILE",
            help="File with the member's bearer token.",
        ),
        click.option(
            "--url",
            default=DEFAULT_URL,
            show_default=True,
            envvar="SPRINGTIDE_REPLICAS_URL",
            help="URL of the member's admin API. In the sidecar's container, the default leads to its socket.",
        ),
    ):
        command = option(command)
    return command
