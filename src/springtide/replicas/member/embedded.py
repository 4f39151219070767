"""Starts a member inside an application from a configuration file."""

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

from springtide.edge.json_log import JsonLogger, Log
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng, random_seed
from springtide.edge.serving import Route
from springtide.replicas.member.callbacks import CheckFunction
from springtide.replicas.member.collector import registry_of
from springtide.replicas.member.configuration import (
    MemberConfiguration,
    read_configuration,
    watch_configuration,
)
from springtide.replicas.member.controller import ReplicaController
from springtide.replicas.member.events import Kind
from springtide.replicas.member.exporter import MemberExporter, MetricNaming, built_in_load
from springtide.replicas.member.factory import PodEnvironment, SystemServices, open_controller
from springtide.replicas.member.observers import Observe, Observers
from springtide.replicas.member.pod_reader import pod_reader
from springtide.replicas.member.prestop import PreStopHook
from springtide.replicas.member.shutdown import run_with_hook
from springtide.replicas.wire.config.entries import ReplicasDocument
from springtide.runtime.health import metrics_route
from springtide.runtime.service import Service, open_listeners, serve_http
from springtide.wire.openapi import Endpoint
from springtide.wire.origin import Origin


class EmbeddedMember:
    """A running member: its `controller`, its metric `observers` and its Prometheus `registry`."""

    def __init__(
        self, controller: ReplicaController, config: MemberConfiguration, machine: SystemServices
    ) -> None:
        self.controller = controller
        self.observers = Observers(machine.clock)
        load = built_in_load(machine.clock, config.settings)
        self.tasks = load.tasks
        self.exporter = MemberExporter(
            controller.snapshot,
            config.settings,
            observers=self.observers,
            load=load,
            calendar=machine.calendar,
            naming=MetricNaming(service=controller.identity.service),
        )
        self.registry = registry_of(self.exporter)
        self._grace_s = config.grace_s
        read_pod = pod_reader(config.document, controller.identity, machine.log)
        self._hook = PreStopHook(controller, read_pod, log=machine.log)

    async def run_until_stopped(self, stop: asyncio.Event | None = None) -> bool:
        """Wait for SIGTERM or SIGINT, or for `stop` if given; then drain and close.

        Returns whether the member drained within `controller.stopGrace`.
        """
        return await run_with_hook(self.controller, self._hook, grace_s=self._grace_s, stop=stop)


@asynccontextmanager
async def start_member(
    path: str | os.PathLike[str],
    *,
    ready: CheckFunction | None = None,
    stateful: CheckFunction | None = None,
    metrics: Mapping[str, Observe] | None = None,
    listeners: Mapping[Kind, Callable[[Any], Awaitable[None] | None]] | None = None,
    name: str = "",
    address: str = "",
    log: Log | None = None,
) -> AsyncIterator[EmbeddedMember]:
    """Run a member from a ReplicasConfiguration file for the duration of the block.

    The member joins its store, serves `/metrics` and reloads the file. `metrics` maps policy names to
    functions that return this member's load, and `listeners` event kinds to their functions. `name`
    defaults to POD_NAME, then the host name, and `address` to POD_IP; `application.address` overrides
    it. `log` is called as `log(event, is_fault=False, **fields)`, and by default writes JSON lines.
    Raises SpringtideError for an invalid configuration. Leaving the block closes without draining.
    """
    file = os.fspath(path)
    config = read_configuration(file)
    log = log or JsonLogger(MachineWallClock())
    config.log_warnings(log)
    _check_callbacks(
        config, metrics or {}, {"ready": ready, "stateful": stateful, "events": listeners}
    )
    system = SystemServices(
        clock=MachineClock(), calendar=MachineWallClock(), rng=SeededRng(random_seed()), log=log
    )
    pod = _pod_identity(name, address)
    async with AsyncExitStack() as stack:
        controller = await stack.enter_async_context(
            open_controller(
                config.document, config.settings, pod, machine=system, origin=config.origin
            )
        )
        controller.set_ready_check(ready)
        controller.set_stateful_check(stateful)
        for kind, listener in (listeners or {}).items():
            controller.subscribe(kind, listener)
        member = EmbeddedMember(controller, config, system)
        for policy, observe in (metrics or {}).items():
            member.observers.add(policy, observe)
        if config.document.process.metrics_bind_address:
            await stack.enter_async_context(_serve(member, config.document, log))
        await controller.start()
        stack.push_async_callback(controller.close)
        watch = watch_configuration(
            file,
            config,
            controller,
            on_reload=lambda new: member.exporter.reload(new.settings),
            log=log,
        )
        stack.callback(asyncio.create_task(watch).cancel)
        yield member


def _check_callbacks(
    config: MemberConfiguration, metrics: Mapping[str, Observe], callbacks: Mapping[str, object]
) -> None:
    """Raise InvalidDocumentError if a check or a metric would have no effect."""
    if config.settings.leader_scales:
        reason = "only the sidecar may set the count; remove this field, and set prometheus."
        raise config.origin.error(("scaler",), reason)
    if config.document.application.requests is not None:
        reason = (
            "only the sidecar reads a server's metrics; pass stateful and metrics to start_member."
        )
        raise config.origin.error(("application", "requests"), reason)
    for field, callback in callbacks.items():
        if getattr(config.document.application, field) and callback is None:
            reason = "an embedded member calls no URLs; pass a function to start_member instead."
            raise config.origin.error(("application", field), reason)
    policies = {policy.name for policy in (*config.settings.built_in, *config.settings.custom)}
    if unknown := sorted(metrics.keys() - policies):
        reason = f"start_member got the metric {unknown[0]}, which has no policy; add one or correct the name."
        raise config.origin.error(("policies",), reason)


def _pod_identity(name: str, address: str) -> PodEnvironment:
    variables = os.environ
    start = variables.get("ORDINALS_START", "")
    if start and not start.isdecimal():
        raise Origin(source="ORDINALS_START").error(
            (), f'"{start}" is not an ordinal; set it to 0 or more.'
        )
    return PodEnvironment(
        name=name or variables.get("POD_NAME", ""),
        namespace=variables.get("POD_NAMESPACE", ""),
        pod_index=variables.get("POD_INDEX", ""),
        ordinals_start=int(start) if start else None,
        pod_ip=address or variables.get("POD_IP", ""),
    )


@asynccontextmanager
async def _serve(
    member: EmbeddedMember, document: ReplicasDocument, log: Log
) -> AsyncIterator[None]:
    entry, hook = document.process, member._hook  # noqa: SLF001 - it is no part of the library's API
    routes = [metrics_route(member.registry)]
    if entry.prestop_on_metrics:
        prestop = Endpoint(method="GET", path="/hpa/prestop", summary="Drain", responses={})
        routes.append(Route(endpoint=prestop, answer=hook.answer))
    stop = asyncio.Event()
    with open_listeners(entry.metrics_bind_address) as listeners:
        # A task group would wrap the application's exceptions in an ExceptionGroup.
        serving = asyncio.create_task(serve_http(Service(routes=routes), listeners, stop, log=log))
        try:
            yield
        finally:
            stop.set()
            await serving
