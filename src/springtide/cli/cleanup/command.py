"""Options of `springtide cleanup`."""

from typing import Any

import click

from springtide.base.labels import is_subdomain
from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import connection_options


def _check_name(_ctx: click.Context, param: click.Parameter, value: str) -> str:
    if value != param.default and not is_subdomain(value):
        raise click.BadParameter("use a Kubernetes name of lowercase letters, digits, '-' and '.'.")
    return value


@click.command(cls=SectionedCommand, short_help="Remove what uninstalled servers have left.")
@connection_options
@click.option(
    "-n",
    "--namespace",
    default="kube-system",
    show_default=True,
    metavar="NAME",
    callback=_check_name,
    help="Namespace in which the servers kept their state.",
)
@click.option(
    "--scheduler-name",
    default="springtide-gang",
    show_default=True,
    metavar="NAME",
    callback=_check_name,
    help="The name that the gang scheduler had.",
)
@click.option(
    "--status-config-map-name",
    default="",
    metavar="NAME",
    callback=_check_name,
    help="The autoscaler's status ConfigMap, if it had another name than the default.",
)
def cleanup(**options: Any) -> None:
    """Remove the marks, pods, Leases and ConfigMaps that uninstalled servers have left.

    The chart runs this when you uninstall it or turn a component off. It leaves a server alone that
    has a Deployment or still writes its state, which takes up to 90 seconds to find out. It names
    your own taints for a gang scheduler that is gone, and leaves them to you.

    Exit codes: 0 done, 1 something could not be removed, 2 invalid usage, 3 cluster unreachable, 4
    access denied.
    """
    from springtide.cli.cleanup import run  # noqa: PLC0415 - keeps --help fast

    run.execute(run.CleanupFlags.from_options(options))
