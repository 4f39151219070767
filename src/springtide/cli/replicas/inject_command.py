"""Options and help of `springtide replicas inject`."""

from typing import Any, Final

import click

from springtide.cli.help_format import SectionedCommand
from springtide.cli.options import SuggestingChoice, WholeSecondsParam
from springtide.cli.replicas.manifest_command import (
    KINDS,
    REPLICAS_MAX,
    WINDOW_S_MAX,
    given_flags,
    manifest,
)

HELP: Final = """Print manifests with a sidecar that lets a workload's pods finish their work.

With --target-load or --config, Springtide computes the count, and drains a pod before it is
deleted. --target-load needs neither Prometheus nor an HPA. Without these options, your HPA or KEDA
keeps the count: idle pods are removed first, and a deleted pod waits for its work to end.

WORKLOAD is a Deployment or StatefulSet, as NAME or KIND/NAME. By default it is the only one that
runs --server, or else the only one with an autoscaler or a known server.

\b
  helm template chat ./chart | springtide replicas inject -f - --image IMAGE --server vllm | kubectl apply -f -
  springtide replicas inject -f ollama.yaml --image IMAGE --proxy
  springtide replicas inject -f app.yaml --image IMAGE --proxy --target-load 20 --min 2 --max 10
  springtide replicas inject deploy/worker -f app.yaml --image IMAGE --metrics-url http://127.0.0.1:9000/metrics --gauge tasks_running --drain-url http://127.0.0.1:9000/drain
  springtide replicas inject -f app.yaml --image IMAGE --server vllm --config replicas.yaml --metrics-api keda --allow-scale-down

Exit codes: 0 success, 2 invalid usage or input; no object is printed then.
"""
SERVERS: Final = ("vllm", "sglang", "llama.cpp", "tgi", "nim")
DRAIN_S_MIN: Final = 10
DRAIN_S_MAX: Final = 24 * 3600
TARGET_LOAD_MAX: Final = 1e18
_FULL_MODE: Final = "--min --max --scale-down-window"
_THROUGH_HPA: Final = (
    "--metrics-api --allow-scale-down --scale-down-pods --scale-down-period "
    "--floor --kubernetes-version --tolerance-fallback --monitor-label"
)
_SHARED: Final = f"{_THROUGH_HPA} --namespace --output"


def _check_load(
    _context: click.Context, _option: click.Parameter, load: float | None
) -> float | None:
    if load is None:
        return None
    # Unlike click's FloatRange, this comparison refuses NaN.
    if not 0 < load <= TARGET_LOAD_MAX:
        raise click.BadParameter(f"{load:g} is not a load; use a number above 0, up to 1e18.")
    return int(load) if load.is_integer() else load


@click.command(
    "inject",
    help=HELP,
    short_help="Add safe scale-down to existing manifests.",
    cls=SectionedCommand,
    sections={
        "Application": "--server --proxy --metrics-url --gauge --drain-*",
        "Full mode": f"--target-load --config {_FULL_MODE}",
        "Full mode through an HPA": _THROUGH_HPA,
        "Output": "--namespace --service-account --no-deletion-cost --patch-file --without --force",
    },
)
@click.argument("workload", default="")
@click.option(
    "--image", required=True, metavar="IMAGE", help="Springtide's image, for the sidecar."
)
@click.option(
    "-f",
    "--filename",
    "paths",
    required=True,
    multiple=True,
    metavar="PATH",
    help="File or directory to read, or '-' for standard input. May be repeated.",
)
@click.option(
    "--server",
    type=SuggestingChoice(SERVERS),
    help="The server in the pods. It gives the gauges, and the URL from its container's port.",
)
@click.option(
    "--proxy",
    is_flag=True,
    help="Put HAProxy before the server. It counts HTTP and gRPC requests, so no gauge is needed, "
    "and moves clients that keep their connections off a draining pod.",
)
@click.option(
    "--metrics-url",
    multiple=True,
    metavar="URL",
    help="The application's Prometheus metrics, as seen from its pod. May be repeated.",
)
@click.option(
    "--gauge",
    multiple=True,
    metavar="NAME",
    help='A gauge of running or queued work; NAME{label="value"} selects series. May be repeated.',
)
@click.option(
    "--drain-url",
    default="",
    metavar="URL",
    help="URL that makes the application take no more work. It receives a POST when the pod stops.",
)
@click.option(
    "--drain-timeout",
    type=WholeSecondsParam(DRAIN_S_MIN, DRAIN_S_MAX),
    show_default="15m, or 30s if an update stops all pods",
    help="How long a deleted pod waits for its work. This is added to its grace period.",
)
@click.option(
    "--target-load",
    type=float,
    callback=_check_load,
    metavar="N",
    help="Load that one pod should have, in requests or the gauges' unit. The leading sidecar sets "
    "the count to the total load divided by N.",
)
@click.option(
    "--min",
    type=click.IntRange(1, REPLICAS_MAX),
    metavar="PODS",
    show_default="from --config, or 1",
    help="Lowest count.",
)
@click.option(
    "--max",
    type=click.IntRange(1, REPLICAS_MAX),
    metavar="PODS",
    help="Highest count. Required with --target-load, unless --config has it.",
)
@click.option(
    "--scale-down-window",
    type=WholeSecondsParam(0, WINDOW_S_MAX),
    default=60,
    show_default="5m, or 60s for an HPA",
    help="How long the load must stay low before the leader drains a pod. With an HPA, its "
    "stabilization window.",
)
@click.option(
    "--config",
    default="",
    metavar="FILE",
    help="ReplicasConfiguration file. The fields that it omits are derived from the input.",
)
@click.option(
    "--service-account",
    default="",
    metavar="NAME",
    show_default="the workload's, or a new one",
    help="Service account of the pods. It is printed unless the input has it or the pods already name it.",
)
@click.option(
    "--no-deletion-cost",
    is_flag=True,
    help="Only wait for work, and do not remove idle pods first. This needs no Role or account.",
)
@click.option(
    "--patch-file",
    default="",
    metavar="FILE",
    help="Patches for the sidecar, its pod and the added objects, as for resources or pull secrets.",
)
@click.option(
    "--without",
    multiple=True,
    type=SuggestingChoice((*KINDS, "Deployment", "StatefulSet")),
    help="Omit this kind of added object, or the workload itself. May be repeated.",
)
@click.option(
    "--force",
    is_flag=True,
    help="Print the objects even if a check fails, except those of the count and the token.",
)
@click.pass_context
def inject(context: click.Context, /, **flags: Any) -> None:
    given = given_flags(context)
    if flags["proxy"] and (flags["metrics_url"] or flags["gauge"]):
        raise click.UsageError(
            "--proxy counts the requests itself; omit --metrics-url and --gauge."
        )
    if not flags["config"]:
        if (
            not flags["server"]
            and not flags["proxy"]
            and not (flags["metrics_url"] and flags["gauge"])
        ):
            raise click.UsageError("Pass --proxy, --server, or both --metrics-url and --gauge.")
        if not flags["target_load"]:
            _refuse_full_mode_flags(given)
    if flags["no_deletion_cost"] and (
        flags["target_load"] or flags["config"] or flags["drain_url"]
    ):
        raise click.UsageError(
            "--target-load, --config and --drain-url need the Role that --no-deletion-cost leaves "
            "out; omit one."
        )
    if flags["image"].split() != [flags["image"]]:
        raise click.UsageError("--image is empty or has spaces; pass REGISTRY/springtide:TAG.")
    # Imported lazily to keep --help fast.
    from springtide.cli.replicas import inject_run  # noqa: PLC0415

    inject_run.run(flags, given)


def _refuse_full_mode_flags(given: list[str]) -> None:
    for flag in given:
        if flag in _FULL_MODE.split():
            needed = "--config or --target-load"
        elif flag in _THROUGH_HPA.split():
            needed = "--config"
        else:
            continue
        raise click.UsageError(
            f"{flag} needs {needed}. Without it, your own autoscaler keeps the count."
        )


inject.params += [option for option in manifest.params if set(option.opts) & set(_SHARED.split())]
