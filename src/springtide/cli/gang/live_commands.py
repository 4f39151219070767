"""Options of `springtide gang run`, `gang volcano` and `gang status`."""

import re
from collections.abc import Callable
from typing import Any, Final

import click
from click.core import ParameterSource

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import connection_options, output_option, request_timeout_option

_Command = Callable[..., Any]
_NAME: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_SETTINGS: Final = {"show_default": True}


def _check_name(_ctx: click.Context, _param: click.Parameter, value: str) -> str:
    if not _NAME.fullmatch(value):
        raise click.BadParameter("use up to 63 lowercase letters, digits and '-'.")
    return value


def _identity(name: str = "springtide-gang", namespace: str = "kube-system") -> _Command:
    def decorate(command: _Command) -> _Command:
        for option in (
            connection_options,
            click.option(
                "-n",
                "--namespace",
                default=namespace,
                callback=_check_name,
                help="Namespace in which the scheduler keeps its state.",
            ),
            click.option(
                "--scheduler-name",
                default=name,
                callback=_check_name,
                help="The schedulerName of the pods to schedule.",
            ),
        ):
            command = option(command)
        return command

    return decorate


def setting_option(flag: str, **attributes: Any) -> _Command:
    """Return an option that overrides the setting of the same name, but only if it is passed.

    The command gets all such values as text, by key, in its argument `settings`.
    """

    def collect(ctx: click.Context, param: click.Parameter, value: object) -> None:
        settings = ctx.params.setdefault("settings", {})
        if ctx.get_parameter_source(param.name) is not ParameterSource.DEFAULT:
            text = str(value).lower() if isinstance(value, bool) else str(value)
            settings[flag.removeprefix("--")] = text

    return click.option(flag, expose_value=False, callback=collect, **attributes)


_config: Final = click.option(
    "--config",
    metavar="PATH",
    help="A volcano-scheduler.conf, or the folder of a mounted ConfigMap. Flags override it.",
)
_persist_cache: Final = setting_option(
    "--persist-cache",
    is_flag=True,
    default=True,
    help="Keep previous nodes in a ConfigMap across restarts.",
)
pre_pull_option: Final = setting_option(
    "--pre-pull-limit",
    type=click.IntRange(0, 1000),
    default=0,
    show_default=True,
    metavar="NODES",
    help="Pull the images of waiting gangs in advance, on at most so many nodes at a time.",
)
move_option: Final = setting_option(
    "--move-replicas",
    is_flag=True,
    help="Move replicas of Deployments, successor first, so that a waiting gang starts.",
)


@click.command("run", cls=SectionedCommand, context_settings=_SETTINGS)
@_identity()
@_config
@_persist_cache
@pre_pull_option
@move_option
@setting_option(
    "--preempt",
    is_flag=True,
    default=True,
    help="Evict jobs of lower priority in the same queue.",
)
@setting_option(
    "--reclaim", is_flag=True, default=True, help="Evict jobs of queues above their fair share."
)
@setting_option(
    "--enqueue",
    is_flag=True,
    help="Admit this scheduler's Volcano PodGroups and create the default Queue. Volcano Jobs need this if Volcano's scheduler is not running.",
)
@click.option(
    "--leader-elect", is_flag=True, default=True, help="Schedule only while holding a Lease."
)
@click.option("--address", default=":8086", help="Address of /metrics, /healthz and /readyz.")
def run(**options: Any) -> None:
    """Run the gang scheduler in a cluster.

    Binds the pods that name it, by whole gangs and queues, and returns evicted ranks to their
    previous nodes. Runs until SIGTERM or SIGINT.
    """
    from springtide.cli.gang import serve  # noqa: PLC0415 - keeps --help fast

    serve.run_standalone(serve.StandaloneFlags.from_options(options))


@click.command("volcano", cls=SectionedCommand, context_settings=_SETTINGS)
@_identity("volcano", "volcano-system")
@_config
@_persist_cache
@pre_pull_option
@click.option(
    "--address",
    default="127.0.0.1:8087",
    help="Address of the extender. It has no authentication, so keep it on loopback.",
)
@click.option(
    "--metrics-address",
    default="",
    help="A second address for /metrics, /healthz and /readyz only, such as :8086.",
)
def volcano(**options: Any) -> None:
    """Serve as the HTTP extender of Volcano's scheduler.

    Run it as a sidecar. It plans whole gangs, chooses chips and rejects any other allocation.
    """
    from springtide.cli.gang import serve  # noqa: PLC0415 - keeps --help fast

    serve.run_volcano(serve.VolcanoFlags.from_options(options))


@click.command("status", cls=SectionedCommand, context_settings=_SETTINGS)
@_identity()
@request_timeout_option
@output_option
@click.pass_context
def status(ctx: click.Context, /, **options: Any) -> None:
    """Show queues, waiting jobs, moves and recent evictions.

    Exits with 1 if the scheduler has written no status for five minutes.
    """
    from springtide.cli.gang.status import StatusFlags, show_status  # noqa: PLC0415 - keeps --help fast

    ctx.exit(0 if show_status(StatusFlags.from_options(options)) else 1)
