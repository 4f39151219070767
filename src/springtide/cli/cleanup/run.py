"""Runs `springtide cleanup`, and prints each change as it is made."""

import asyncio

import click

from springtide.apps.cleanup.run import clean_up
from springtide.apps.cleanup.servers import Installation
from springtide.base.escaping import escape_controls
from springtide.base.formatting import pluralize
from springtide.cli.cluster_input import translate_errors
from springtide.cli.exit_codes import INCOMPLETE, CommandError
from springtide.cli.flags import ConnectionFlags, Flags
from springtide.cli.output.stderr import write_error
from springtide.cli.output.verbosity import verbose_logger
from springtide.edge import kube


class CleanupFlags(Flags, frozen=True):
    connection: ConnectionFlags
    namespace: str
    scheduler_name: str
    status_config_map_name: str


def execute(flags: CleanupFlags) -> None:
    with translate_errors():
        errors = asyncio.run(_clean_up(flags))
    for error in errors:
        write_error(escape_controls(error))
    if errors:
        count = pluralize(len(errors), "step")
        raise CommandError(f"{count} failed. Correct that, and run springtide cleanup.", INCOMPLETE)
    click.echo("Done.")


async def _clean_up(flags: CleanupFlags) -> list[str]:
    installation = Installation(
        namespace=flags.namespace,
        scheduler_name=flags.scheduler_name,
        status_config_map_name=flags.status_config_map_name,
    )
    async with kube.open_cluster(flags.connection.to_options(verbose_logger)) as cluster:
        click.echo("Checking which servers are gone.")
        return await clean_up(cluster, installation, lambda text: click.echo(escape_controls(text)))
