"""Implementation of `springtide replicas keep-count`."""

import asyncio
import os
from typing import Final

import click

from springtide.base.labels import is_subdomain
from springtide.cli.cluster_input import translate_errors
from springtide.cli.exit_codes import INCOMPLETE, USAGE, CommandError
from springtide.cli.flags import ConnectionFlags, Flags
from springtide.cli.output.verbosity import verbose_logger
from springtide.edge import kube
from springtide.edge.cluster.errors import NotFoundError
from springtide.edge.cluster.kinds import DEPLOYMENTS, STATEFUL_SETS, ObjectRef
from springtide.replicas.apps.inject.choice import split_reference
from springtide.replicas.apps.keep_count import CountNotKeptError, keep_count

_RESOURCES: Final = {"deployment": DEPLOYMENTS, "statefulset": STATEFUL_SETS}


class KeepCountFlags(Flags, frozen=True):
    connection: ConnectionFlags
    workload: str
    namespace: str


def run(flags: KeepCountFlags) -> None:
    target = _target(flags)
    with translate_errors():
        try:
            asyncio.run(_keep_count(flags.connection, target))
        except NotFoundError as error:
            message = f"{error} Check the name and --namespace. A new workload needs no such step."
            raise CommandError(message, USAGE) from error
        except CountNotKeptError as error:
            raise CommandError(str(error), INCOMPLETE) from error
    click.echo(f"{target} keeps its count when you apply a manifest without spec.replicas.")


def _target(flags: KeepCountFlags) -> ObjectRef:
    kind, name = split_reference(flags.workload)
    if kind not in _RESOURCES or not is_subdomain(name):
        message = f"{flags.workload!r} is not a workload; use deployment/NAME or statefulset/NAME."
        raise CommandError(message, USAGE)
    path, context = flags.connection.kubeconfig, flags.connection.context
    namespace = flags.namespace or kube.context_namespace(path, context, os.environ) or "default"
    if not is_subdomain(namespace):
        message = f"{namespace!r} is not a valid name; use lowercase letters, digits and hyphens."
        raise CommandError(f"--namespace: {message}", USAGE)
    return ObjectRef(resource=_RESOURCES[kind], namespace=namespace, name=name)


async def _keep_count(connection: ConnectionFlags, target: ObjectRef) -> None:
    async with kube.open_cluster(connection.to_options(verbose_logger)) as cluster:
        async for change in keep_count(cluster, target):
            click.echo(change)
