"""Connection options shared by the commands that call a member."""

from collections.abc import Callable
from typing import NamedTuple, TypeVar

import click

ResultT = TypeVar("ResultT")


class MemberConnection(NamedTuple):
    url: str
    token_file: str = ""
    timeout_s: float = 10.0


def member_options(command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    for option in (
        click.option(
            "--request-timeout",
            default=10.0,
            show_default=True,
            metavar="SECONDS",
            help="For how long the member is waited for.",
        ),
        click.option(
            "--token-file",
            default="",
            metavar="FILE",
            envvar="SPRINGTIDE_REPLICAS_TOKEN_FILE",
            help="The token that the member asks for.",
        ),
        click.option(
            "--url",
            default="http://127.0.0.1:9398",
            show_default=True,
            envvar="SPRINGTIDE_REPLICAS_URL",
            help="The member.",
        ),
    ):
        command = option(command)
    return command
