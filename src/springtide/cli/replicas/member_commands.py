"""Commands that run or call one member. Their implementations are imported lazily."""

from typing import Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import (
    DurationParam,
    SuggestingChoice,
    WholeSecondsParam,
    format_option,
    output_option,
)
from springtide.cli.replicas.inject_command import DRAIN_S_MAX, DRAIN_S_MIN
from springtide.cli.replicas.options import MemberConnection, member_options

LIGHT_ADDRESS: Final = ":9399"
RUN_HELP: Final = """Run a member as a sidecar, for applications that cannot embed the library.

In full mode, with --config, it calls the application's ready and stateful checks over HTTP, and
sends it events. In light mode, with --metrics-url, your HPA or KEDA keeps the count: the sidecar has
idle pods deleted first, and its preStop hook waits for the work to end.

\b
  springtide replicas run --config replicas.yaml --name chat-0
  springtide replicas run --config replicas.yaml          (in a pod, by POD_NAME and POD_INDEX)
  springtide replicas run --metrics-url http://127.0.0.1:8000/metrics --gauge running_tasks

In full mode, SIGTERM drains the member before it exits; a second signal exits immediately. In light
mode, it only waits for open hooks.

Exit codes: 0 drained, 1 exited before draining, 2 invalid usage or configuration, 3 store
unreachable, 4 permission denied.
"""
STATUS_HELP: Final = """Show a member's labels, the current round, the metric inputs and its peers.

\b
  springtide replicas status
  springtide replicas status -w
  springtide replicas status --url http://10.0.0.7:9398 -o json

Exit codes: 0 success, 2 invalid usage, 3 member unreachable, 4 missing or invalid token.
"""
MEMBERS_HELP: Final = "List all members, or only the Ready or Target ones."
CONFIGURATION_HELP: Final = "Show a member's active configuration."
OVERRIDE_HELP: Final = """Override the desired replica count, or clear the override with "none".

Only the leader accepts overrides; a follower names it. Replica bounds always apply.

\b
  springtide replicas override 6
  springtide replicas override 6 --force
  springtide replicas override none

Exit codes: 0 success, 1 not the leader, 2 invalid usage, 3 member unreachable, 4 missing or
invalid token.
"""
POSTPONE_HELP: Final = "Postpone the current round. Its times never move earlier."
SHUTDOWN_HELP: Final = "Drain a member as in a scale-down."
RELEASE_HELP: Final = """Remove scale-down protection from a member index.

Use this when the index's state is lost or has moved. The floor can then drop and the pod can be
deleted. The operator's name is logged.
"""
RECOVERED_HELP: Final = "Declare whether a restarted member recovered its previous state."
RESUME_HELP: Final = "Resume scale-down of a Deployment after a serving pod was deleted."
PRESTOP_HELP: Final = """Drain a member and wait for completion. Intended for preStop hooks.

Exit codes: 0 drained, 1 timed out, 2 invalid usage, 3 member unreachable, 4 missing or invalid
token.
"""


@click.command("run", cls=SectionedCommand, help=RUN_HELP, short_help="Run a member as a sidecar.")
@click.option("--config", metavar="FILE", help="ReplicasConfiguration file, for the full mode.")
@click.option(
    "--proxy-socket",
    default="",
    metavar="PATH",
    help="Count and drain with the proxy of `inject --proxy`, which sets this.",
)
@click.option(
    "--metrics-url",
    "metrics_urls",
    multiple=True,
    metavar="URL",
    help="Light mode: the server's Prometheus metrics. Repeatable.",
)
@click.option(
    "--gauge",
    "gauges",
    multiple=True,
    metavar="NAME",
    help="Light mode: a gauge of running or queued work. Repeatable.",
)
@click.option(
    "--drain-url",
    default="",
    metavar="URL",
    help="Light mode: receives a POST when the pod is deleted.",
)
@click.option(
    "--drain-timeout",
    type=WholeSecondsParam(DRAIN_S_MIN, DRAIN_S_MAX),
    show_default="60s",
    help="Light mode: the timeout of a hook that names none.",
)
@click.option(
    "--no-deletion-cost",
    is_flag=True,
    help="Light mode: set no deletion cost, and never contact the API server.",
)
@click.option(
    "--metrics-bind-address",
    default="",
    metavar="ADDRESS",
    help=f"Light mode: address of the hook and the metrics. Defaults to {LIGHT_ADDRESS}.",
)
@click.option(
    "--name", default="", envvar="POD_NAME", help="Member name. Defaults to the hostname."
)
@click.option("-n", "--namespace", default="", envvar="POD_NAMESPACE", help="Namespace of the pod.")
@click.option("--pod-index", default="", envvar="POD_INDEX", help="The pod's ordinal.")
@click.option(
    "--ordinals-start",
    default=None,
    envvar="ORDINALS_START",
    type=click.IntRange(min=0),
    help="First pod ordinal of the StatefulSet.",
)
@click.option(
    "--pod-ip", default="", envvar="POD_IP", help="Address at which peers reach the application."
)
@click.option("--id", "number", default=0, help="Member ID, for ordering members without ordinals.")
def run(
    *,
    config: str | None,
    proxy_socket: str,
    metrics_urls: tuple[str, ...],
    gauges: tuple[str, ...],
    drain_url: str,
    drain_timeout: int | None,
    no_deletion_cost: bool,
    metrics_bind_address: str,
    name: str,
    namespace: str,
    pod_index: str,
    ordinals_start: int | None,
    pod_ip: str,
    number: int,
) -> None:
    if proxy_socket and (metrics_urls or gauges):
        raise click.UsageError("--proxy-socket excludes --metrics-url and --gauge; omit them.")
    if config is None:
        if not metrics_urls and not proxy_socket:
            raise click.UsageError(
                "Pass --config for the full mode, or --metrics-url and --gauge for the light mode."
            )
        from springtide.cli.replicas import light_sidecar  # noqa: PLC0415

        address = metrics_bind_address or LIGHT_ADDRESS
        light_sidecar.run(
            metrics_urls,
            gauges,
            drain_url,
            address=address,
            name=name,
            namespace=namespace,
            drain_timeout_s=drain_timeout,
            sets_cost=not no_deletion_cost,
            proxy_socket=proxy_socket,
        )
        return
    if metrics_urls or gauges or drain_url or metrics_bind_address:
        raise click.UsageError(
            "--config excludes --metrics-url, --gauge, --drain-url and --metrics-bind-address; "
            "use the file's application and process sections."
        )
    if drain_timeout is not None or no_deletion_cost:
        raise click.UsageError(
            "--drain-timeout and --no-deletion-cost are for the light mode; remove them. With "
            "--config, controller.stopGrace sets the timeout."
        )
    from springtide.cli.replicas import sidecar  # noqa: PLC0415
    from springtide.replicas.member.factory import PodEnvironment  # noqa: PLC0415

    environment = PodEnvironment(
        name=name,
        namespace=namespace,
        pod_index=pod_index,
        ordinals_start=ordinals_start,
        pod_ip=pod_ip,
        id=number,
    )
    sidecar.run(config, environment, proxy_socket)


@click.command(
    "status", cls=SectionedCommand, help=STATUS_HELP, short_help="Show labels, round and inputs."
)
@member_options
@click.option("-w", "--watch", is_flag=True, help="Watch for changes.")
@output_option
def status(*, url: str, token_file: str, request_timeout: float, watch: bool, output: str) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    connection = MemberConnection(url, token_file, request_timeout)
    member_client.show_status(connection, output=output, watch=watch)


@click.command("members", cls=SectionedCommand, help=MEMBERS_HELP, short_help="List members.")
@member_options
@click.option("--service", default="", help="Only members of this service.")
@click.option(
    "--mode",
    type=SuggestingChoice(("ready", "target", "all")),
    default="all",
    show_default=True,
    help="Filter members by label.",
)
@output_option
def members(
    *, url: str, token_file: str, request_timeout: float, service: str, mode: str, output: str
) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    connection = MemberConnection(url, token_file, request_timeout)
    member_client.show_members(connection, output=output, service=service, mode=mode)


@click.command(
    "configuration",
    cls=SectionedCommand,
    help=CONFIGURATION_HELP,
    short_help="Show the active configuration.",
)
@member_options
@format_option(("json", "yaml"))
def configuration(*, url: str, token_file: str, request_timeout: float, output: str) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    member_client.show_configuration(
        MemberConnection(url, token_file, request_timeout), output=output
    )


@click.command(
    "override",
    cls=SectionedCommand,
    help=OVERRIDE_HELP,
    short_help="Override the replica count.",
)
@click.argument("number", metavar="N|none")
@member_options
@click.option(
    "--force",
    is_flag=True,
    help="Skip stabilization windows and the rules that delay a scale-down.",
)
def override(
    *, number: str, url: str, token_file: str, request_timeout: float, force: bool
) -> None:
    if number != "none" and not number.isdecimal():
        raise click.UsageError(f'Invalid replica count "{number}"; pass a number or none.')
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    replicas = None if number == "none" else int(number)
    member_client.override(
        MemberConnection(url, token_file, request_timeout), replicas, is_forced=force
    )


@click.command(
    "postpone",
    cls=SectionedCommand,
    help=POSTPONE_HELP,
    short_help="Postpone the current round.",
)
@member_options
@click.option(
    "--start",
    default=0.0,
    type=DurationParam(),
    help="Minimum delay until the round starts.",
)
@click.option(
    "--end",
    default=0.0,
    type=DurationParam(),
    help="Minimum delay from the round's start to its end.",
)
@click.option(
    "--scaling",
    default=0.0,
    type=DurationParam(),
    help="Minimum delay from the round's end to scaling.",
)
def postpone(
    *,
    url: str,
    token_file: str,
    request_timeout: float,
    start: float,
    end: float,
    scaling: float,
) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    connection = MemberConnection(url, token_file, request_timeout)
    member_client.postpone(connection, start_s=start, end_s=end, scaling_s=scaling)


@click.command("shutdown", cls=SectionedCommand, help=SHUTDOWN_HELP, short_help="Drain a member.")
@member_options
@click.option(
    "--in",
    "in_s",
    default=0.0,
    type=DurationParam(),
    help="Delay before the drain starts.",
)
def shutdown(*, url: str, token_file: str, request_timeout: float, in_s: float) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    member_client.shutdown(MemberConnection(url, token_file, request_timeout), in_s=in_s)


@click.command(
    "release-protection",
    cls=SectionedCommand,
    help=RELEASE_HELP,
    short_help="Remove scale-down protection from an index.",
)
@click.argument("index", type=click.IntRange(min=1))
@member_options
@click.option(
    "--operator", default="", help="Name for the audit log. Defaults to the current user."
)
def release_protection(
    *, index: int, url: str, token_file: str, request_timeout: float, operator: str
) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    member_client.release(
        MemberConnection(url, token_file, request_timeout), index, operator=operator
    )


@click.command(
    "resume",
    cls=SectionedCommand,
    help=RESUME_HELP,
    short_help="Resume scale-down.",
)
@member_options
@click.option(
    "--operator", default="", help="Name for the audit log. Defaults to the current user."
)
def resume(*, url: str, token_file: str, request_timeout: float, operator: str) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    member_client.resume(MemberConnection(url, token_file, request_timeout), operator=operator)


@click.command(
    "recovered",
    cls=SectionedCommand,
    help=RECOVERED_HELP,
    short_help="Declare the result of state recovery.",
)
@member_options
@click.option(
    "--holds-state",
    is_flag=True,
    required=True,
    help="Whether the member recovered any state: pass --holds-state or --holds-state=false.",
)
def recovered(*, url: str, token_file: str, request_timeout: float, holds_state: bool) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    member_client.recovered(
        MemberConnection(url, token_file, request_timeout), holds_state=holds_state
    )


@click.command(
    "prestop", cls=SectionedCommand, help=PRESTOP_HELP, short_help="Drain a member and wait."
)
@member_options
@click.option(
    "--timeout",
    default=60.0,
    type=DurationParam(),
    show_default=True,
    help="Maximum time to wait for the drain.",
)
def prestop(*, url: str, token_file: str, request_timeout: float, timeout: float) -> None:
    from springtide.cli.replicas import member_client  # noqa: PLC0415

    member_client.prestop(MemberConnection(url, token_file, request_timeout), timeout_s=timeout)


MEMBER_COMMANDS: Final = (
    run,
    status,
    members,
    configuration,
    override,
    postpone,
    shutdown,
    release_protection,
    resume,
    recovered,
    prestop,
)
