"""The `springtide replicas` group. Implementations are imported lazily for a fast --help."""

from typing import Final

import click

from springtide.cli.options import SuggestingGroup, connection_options
from springtide.cli.replicas.inject_command import inject
from springtide.cli.replicas.manifest_command import manifest
from springtide.cli.replicas.member_commands import MEMBER_COMMANDS

HELP: Final = "Scale stateful services safely."
ADAPTER_HELP: Final = """Serve replica metrics from Prometheus to HorizontalPodAutoscalers.

Serves the desired count and the highest index that holds state. An uncertain value is an error,
which makes the HPA keep its count.

\b
  springtide replicas adapter --config adapter.yaml
  springtide replicas adapter --config adapter.yaml --kubeconfig ~/.kube/config

Exit codes: 0 stopped by a signal, 2 invalid usage or configuration, 3 cluster unreachable.
"""
EXECUTE_HELP: Final = """Start and stop members to match the desired count, without an HPA.

Manages local processes or systemd units by index, or passes the count to a command, a webhook or
a workload's scale subresource. It never stops a member that is Ready or whose state is unknown.

\b
  springtide replicas execute --config executor.yaml

Exit codes: 0 stopped by a signal, 2 invalid usage or configuration, 3 cluster unreachable.
"""


GUARD_HELP: Final = """Run a validating webhook that blocks manual scale-down of replicas with state.

Rejects lowering a guarded workload's replicas, or its HPA's maxReplicas, below the highest index
that holds state. If that index is unknown, every decrease is rejected.

\b
  springtide replicas guard --config guard.yaml
  springtide replicas guard --config guard.yaml --kubeconfig ~/.kube/config

Exit codes: 0 stopped by a signal, 2 invalid usage or configuration, 3 cluster unreachable.
"""


@click.group(
    "replicas",
    cls=SuggestingGroup,
    command_sections={
        "Setup": "inject manifest",
        "Servers": "run adapter guard execute",
        "Inspect a member": "status members configuration",
        "Operate a member": "override postpone resume shutdown prestop recovered release-protection",
    },
    help=HELP,
    short_help="Scale stateful services safely.",
)
def replicas() -> None:
    """Group the commands."""


@replicas.command("adapter", help=ADAPTER_HELP, short_help="Serve replica metrics to HPAs.")
@click.option("--config", required=True, metavar="FILE", help="ReplicasAdapterConfiguration file.")
@connection_options
def adapter(*, config: str, kubeconfig: str, context: str, verbosity: int) -> None:
    from springtide.cli.replicas.adapter import serve  # noqa: PLC0415

    serve(config, kubeconfig=kubeconfig, context=context, verbosity=verbosity)


replicas.add_command(inject)
replicas.add_command(manifest)
for _command in MEMBER_COMMANDS:
    replicas.add_command(_command)


@replicas.command("execute", help=EXECUTE_HELP, short_help="Start and stop members without an HPA.")
@click.option("--config", required=True, metavar="FILE", help="ReplicasExecutorConfiguration file.")
def execute(*, config: str) -> None:
    from springtide.cli.replicas import executor  # noqa: PLC0415

    executor.serve(config)


@replicas.command("guard", help=GUARD_HELP, short_help="Block unsafe manual scale-down.")
@click.option("--config", required=True, metavar="FILE", help="ReplicasGuardConfiguration file.")
@connection_options
def guard(*, config: str, kubeconfig: str, context: str, verbosity: int) -> None:
    from springtide.cli.replicas.guard import serve  # noqa: PLC0415

    serve(config, kubeconfig=kubeconfig, context=context, verbosity=verbosity)
