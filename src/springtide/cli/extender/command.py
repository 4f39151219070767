"""Options of `springtide extender`: HAMi's flags, as its chart passes them, and our own."""

import os
from collections.abc import Callable
from typing import Any, Final

import click

from springtide.cli.extender.device_flags import RESOURCE_FLAGS, TOPOLOGY_FLAG
from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import DurationParam, connection_options
from springtide.cli.syntax import BoolParam, option

HELP: Final = """Run the scheduler extender and admission webhook, as a replacement for HAMi's scheduler.

HAMi's device plugins, pod specs and flags work unchanged.

\b
  springtide extender --address 127.0.0.1:8080 --device-config-file device-config.yaml
  springtide extender --config extender.yaml --kubeconfig ~/.kube/config
  springtide extender --simulation-only --config simulation.yaml

Exit codes: 0 stopped by SIGTERM or SIGINT, 2 invalid usage or configuration, 3 cluster unreachable.
"""
HAMI_EXTENDER_BIND: Final = "127.0.0.1:9444"
LOCK_TIMEOUT_VARIABLE: Final = "HAMI_NODELOCK_EXPIRE"
UNLIMITED: Final = (
    "Ignored; accepted for compatibility with HAMi. API Priority and Fairness limits the request "
    "rate, and limits.requests the concurrency."
)


def _text(name: str, text: str, *, metavar: str = "TEXT", alias: str = "") -> Callable[..., Any]:
    return option(name, aliases=alias.split(), default=None, metavar=metavar, help=text)


def _duration(name: str, text: str, *, alias: str = "") -> Callable[..., Any]:
    return option(name, aliases=alias.split(), type=DurationParam(), default=None, help=text)


def _repeatable(name: str, text: str, *, metavar: str = "TEXT") -> Callable[..., Any]:
    return click.option(name, multiple=True, metavar=metavar, help=f"{text} May be repeated.")


def _switch(name: str, text: str, *, default: str = "false") -> Callable[..., Any]:
    """Return a boolean that overrides the configuration, whose own default is `default`."""
    return click.option(name, type=BoolParam(), default=None, show_default=default, help=text)


def _hidden(name: str, text: str, *, is_switch: bool = False) -> Callable[..., Any]:
    """Return a flag of HAMi that only the reference lists."""
    kind = BoolParam() if is_switch else str
    return click.option(name, type=kind, default=None, hidden=True, help=text)


SPRINGTIDE_OPTIONS: Final[tuple[Callable[..., Any], ...]] = (
    click.option(
        "--config",
        "config",
        default="",
        metavar="FILE",
        help="ExtenderConfiguration file. Flags override its fields.",
    ),
    connection_options,
    _text(
        "--client-ca-file",
        "CA bundle for verifying client certificates (mTLS). Health probes are exempt.",
        metavar="FILE",
    ),
    click.option(
        "--access-mode",
        type=click.Choice(("open", "restricted")),
        default=None,
        help="restricted accepts scheduling calls only from loopback or with a client certificate, "
        "and authorizes /v1/why. Default: open.",
    ),
)
SIMULATION_OPTIONS: Final = (
    click.option(
        "--simulation-only",
        is_flag=True,
        default=None,
        help="Run only the simulation service, which never modifies the cluster.",
    ),
    _text(
        "--simulation-address",
        "Listen address of the simulation service. Default: 0.0.0.0:9444.",
        metavar="ADDRESS",
    ),
    _text(
        "--simulation-cert-file",
        "TLS certificate of the simulation service, reloaded on change.",
        metavar="FILE",
    ),
    _text("--simulation-key-file", "Private key for --simulation-cert-file.", metavar="FILE"),
    _text(
        "--simulation-client-ca-file", "CA bundle for verifying simulation clients.", metavar="FILE"
    ),
    _repeatable(
        "--simulation-identity",
        "Allowed simulation client: a certificate's common name or SAN, or a token's user.",
    ),
    _switch(
        "--simulation-live-nodes",
        "Evaluate existing nodes with their current allocations in /filter-simulation.",
    ),
    _repeatable(
        "--profile-file",
        "Read DeviceProfiles from this file instead of the cluster.",
        metavar="FILE",
    ),
    click.option(
        "--simulation-parent",
        type=int,
        default=None,
        hidden=True,
        help="Internal: exit when the process with this ID exits.",
    ),
)
HAMI_OPTIONS: Final = (
    _text(
        "--address",
        "Listen address. Default: 127.0.0.1:8080.",
        metavar="ADDRESS",
        alias="--http_bind",
    ),
    _text(
        "--extender-bind",
        "Separate listen address for kube-scheduler's calls. Default: --address, or "
        f"{HAMI_EXTENDER_BIND} with the flags of HAMi 2.11.",
        metavar="ADDRESS",
    ),
    _hidden(
        "--device-plugin-service-account",
        "HAMi 2.11 requires it, so it selects that release's defaults: for --extender-bind, and "
        f"without --config, ${LOCK_TIMEOUT_VARIABLE} for --node-lock-timeout.",
    ),
    _text(
        "--cert-file",
        "TLS certificate, reloaded on change. Enables TLS together with --key-file.",
        metavar="FILE",
        alias="--cert_file",
    ),
    _text(
        "--key-file",
        "Private key for --cert-file, reloaded on change.",
        metavar="FILE",
        alias="--key_file",
    ),
    _text(
        "--scheduler-name", "schedulerName that the webhook sets on device pods.", metavar="NAME"
    ),
    _text(
        "--node-policy",
        "Default node policy: binpack, spread or fragmentation.",
        metavar="NAME",
        alias="--node-scheduler-policy",
    ),
    _text(
        "--device-policy",
        "Default device policy: binpack, spread, fragmentation, numa, mutex or topology-aware.",
        metavar="NAME",
        alias="--gpu-scheduler-policy",
    ),
    _text(
        "--metrics-address",
        "Plain HTTP address for metrics and probes; empty disables it. Default: :9395, or none with --simulation-only.",
        metavar="ADDRESS",
        alias="--metrics-bind-address",
    ),
    _text(
        "--node-label-selector", "Use only HAMi nodes with these labels.", metavar="K=V[,K=V]..."
    ),
    _duration("--node-lock-timeout", "Time after which a node lock expires. Default: 5m."),
    _duration(
        "--node-lock-retry-timeout",
        "How long a pod of a pod group waits for a node lock. Default: 28s.",
    ),
    _switch(
        "--force-overwrite-default-scheduler",
        "Also rewrite schedulerName on device pods that name default-scheduler.",
        default="true",
    ),
    _switch("--leader-elect", "Schedule only while the kube-scheduler in this pod is the leader."),
    _text("--leader-elect-resource-name", "Name of the leader election lease.", metavar="NAME"),
    _text(
        "--leader-elect-resource-namespace",
        "Namespace of the leader election lease.",
        metavar="NAME",
    ),
    _text("--device-config-file", "HAMi device configuration file.", metavar="FILE"),
    _switch(
        "--enable-ascend",
        "Schedule Ascend devices, which HAMi does not by default.",
        default="true",
    ),
    _switch(
        "--enable-iluvatar",
        "Schedule Iluvatar devices, which HAMi does not by default.",
        default="true",
    ),
    _switch(TOPOLOGY_FLAG, "Prefer nodes on which exclusive MetaX sGPUs share a link zone."),
    *(
        _hidden(name, "Sets a resource name, unless the device configuration has it.")
        for name in RESOURCE_FLAGS
    ),
    _switch("--legacy-metrics", "Also serve device metrics under their names before HAMi 2.9."),
    _duration(
        "--request-timeout",
        "Timeout of each API server request; 0 keeps the configured one.",
        alias="--kube-timeout",
    ),
    _hidden("--kube-qps", UNLIMITED),
    _hidden("--kube-burst", UNLIMITED),
)
IGNORED_FLAGS: Final = (
    "--enflame-vgpu-name", "--enflame-vgpu-percentage", "--vmodule", "--log_backtrace_at",
    "--log_dir", "--log_file", "--log_file_max_size", "--stderrthreshold", "--default-mem",
    "--default-cores", "--default-gpu", "--iluvatar-name", "--iluvatar-memory", "--iluvatar-cores",
    "--enflame-name", "--enflame-resource-percentage-name", "--enflame-vgcu-legacy-resource-name",
    "--enflame-vgcu-percentage-resource-name", "--device-plugin-namespace",
    "--profiling-bind-address", "--node-affinity-score-weight",
)  # fmt: skip
IGNORED_SWITCHES: Final = (
    "--profiling", "--debug", "--logtostderr", "--alsologtostderr", "--add_dir_header",
    "--one_output", "--skip_headers", "--skip_log_headers",
)  # fmt: skip


def extender_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    text = "Ignored; accepted for compatibility with HAMi."
    accepted = [_hidden(name, text) for name in IGNORED_FLAGS]
    switches = [_hidden(name, text, is_switch=True) for name in IGNORED_SWITCHES]
    for decorate in reversed(
        (*SPRINGTIDE_OPTIONS, *HAMI_OPTIONS, *SIMULATION_OPTIONS, *accepted, *switches)
    ):
        command = decorate(command)
    return command


@click.command(
    "extender",
    cls=SectionedCommand,
    sections={
        "Server": "--address --extender-bind --cert-file --key-file --client-ca-file --access-mode",
        "Scheduling": "--scheduler-name --node-* --force-* --device-* --enable-* --sgpu-*",
        "Leader election": "--leader-elect*",
        "Monitoring": "--metrics-address --legacy-metrics --v",
        "Simulation": "--simulation-* --profile-file",
    },
    help=HELP,
    short_help="Run the scheduler extender and admission webhook.",
)
@extender_options
def extender(*, config: str, **options: Any) -> None:
    # Imported late to keep --help fast.
    from springtide.cli.extender import run  # noqa: PLC0415

    flags = {name: value for name, value in options.items() if value not in (None, ())}
    if "device_plugin_service_account" in flags:
        flags.setdefault("extender_bind", HAMI_EXTENDER_BIND)
        if not config and "node_lock_timeout" not in flags:
            flags |= _lock_timeout_of_the_chart()
    run.serve(config, flags)


def _lock_timeout_of_the_chart() -> dict[str, float]:
    """Return `scheduler.nodeLockExpire` as a flag. HAMi's chart also sets it before 2.11, to no effect."""
    try:
        seconds = DurationParam().convert(os.environ.get(LOCK_TIMEOUT_VARIABLE) or 0, None, None)
    except click.BadParameter as error:
        raise click.BadParameter(error.message, param_hint=f"${LOCK_TIMEOUT_VARIABLE}") from error
    return {"node_lock_timeout": seconds} if seconds else {}
