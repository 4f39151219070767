"""Implementation of `springtide replicas execute`."""

import asyncio
import signal
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import assert_never

from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.serving import read_config_document, run_server
from springtide.edge import kube
from springtide.edge.http.tls_config import client_tls
from springtide.edge.json_log import JsonLogger, Log, log_exception
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng, random_seed
from springtide.edge.serving import ListenError
from springtide.replicas.apps.executor.driver import DesiredStateSource
from springtide.replicas.apps.executor.generation_file import GenerationFile, GenerationFileError
from springtide.replicas.apps.executor.prometheus_source import PrometheusSource
from springtide.replicas.apps.executor.server import ExecutorServer, ExecutorSettings
from springtide.replicas.apps.executor.settings import executor_settings, series_selection
from springtide.replicas.apps.executor.store_source import StoreSource
from springtide.replicas.executors import (
    CommandExecutor,
    CommandExecutorConfig,
    Executor,
    KubeScaleExecutor,
    ProcessExecutor,
    ProcessExecutorConfig,
    ScaleTargetRef,
    StateDirectoryError,
    SystemdExecutor,
    SystemdExecutorConfig,
    WebhookExecutor,
    WebhookExecutorConfig,
    lock_state_directory,
)
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.prometheus import PrometheusClient
from springtide.replicas.prometheus.client import prometheus_config
from springtide.replicas.store.etcd.store import etcd_store
from springtide.replicas.wire.config.executor import (
    ExecutorDocument,
    KubeScaleEntry,
    ProcessExecutorEntry,
    WebhookEntry,
    read_executor,
)
from springtide.runtime.service import open_listeners, shutdown_event
from springtide.wire.config.sections import seconds
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

SOURCE = ("source", "prometheus")
ExecutorConfig = (
    ProcessExecutorConfig
    | SystemdExecutorConfig
    | CommandExecutorConfig
    | WebhookExecutorConfig
    | KubeScaleEntry
)


def serve(config: str) -> None:
    origin, value = read_config_document(config)
    try:
        document = read_executor(value, origin=origin)
        settings = executor_settings(document, origin=origin)
        executor_config = _executor_config(document, settings, origin)
        # Members would inherit a raised open file limit.
        run_server(partial(_serve, document, origin, settings, executor_config), open_files=0)
    except InvalidDocumentError as error:
        raise CommandError(str(error), USAGE) from error
    except (StateDirectoryError, GenerationFileError, ListenError) as error:
        raise CommandError(str(error), USAGE) from error


async def _serve(
    document: ExecutorDocument,
    origin: Origin,
    settings: ExecutorSettings,
    config: ExecutorConfig,
    log: Log,
) -> None:
    wall_clock, clock = MachineWallClock(), MachineClock()
    folder = Path(document.state_directory)
    async with AsyncExitStack() as stack:
        stack.enter_context(lock_state_directory(folder))
        listeners = stack.enter_context(open_listeners(document.bind_address))
        source = await _open_source(document, stack, origin, clock=clock, wall_clock=wall_clock)
        server = ExecutorServer(
            await _open_executor(config, stack, settings),
            source,
            settings=settings,
            applied=GenerationFile(folder),
            clock=clock,
            log=log,
        )
        await server.run(listeners.calls, shutdown_event())


async def _open_source(
    document: ExecutorDocument,
    stack: AsyncExitStack,
    origin: Origin,
    *,
    clock: MachineClock,
    wall_clock: MachineWallClock,
) -> DesiredStateSource:
    source = document.source
    if source.prometheus is not None:
        config = prometheus_config(source.prometheus, origin=origin, path=SOURCE)
        prometheus = await stack.enter_async_context(PrometheusClient(config))
        selection = series_selection(document, source.prometheus, origin=origin)
        return PrometheusSource(prometheus, selection, clock=clock, wall_clock=wall_clock)
    assert source.etcd is not None, "the document was checked"
    path = ("source", "etcd")
    workload = WorkloadIdentity(
        name=document.workload,
        kind=source.etcd.kind,
        api_version=source.etcd.api_version,
        environment=source.etcd.environment,
    )
    store = etcd_store(
        source.etcd, workload, origin=origin, rng=SeededRng(random_seed()), path=path
    )
    store_source = StoreSource(
        await stack.enter_async_context(store),
        document.workload,
        clock=clock,
        wall_clock=wall_clock,
        age_s_max=seconds(source.etcd.max_age, (*path, "maxAge"), origin=origin),
    )
    watch_task = asyncio.create_task(_watch_store(store_source, JsonLogger(wall_clock)))
    stack.callback(watch_task.cancel)
    return store_source


async def _watch_store(source: StoreSource, log: Log) -> None:
    """Watch the store until cancelled, restarting the watch after an unexpected exception."""
    while True:
        try:
            await source.watch()
        except Exception as error:  # noqa: BLE001 - without the watch the executor would hold forever
            log_exception(log, "store", error)
        await asyncio.sleep(1)


async def _open_executor(
    config: ExecutorConfig, stack: AsyncExitStack, settings: ExecutorSettings
) -> Executor:
    match config:
        case ProcessExecutorConfig():
            return ProcessExecutor(config)
        case SystemdExecutorConfig():
            return SystemdExecutor(config)
        case CommandExecutorConfig():
            return CommandExecutor(config)
        case WebhookExecutorConfig():
            return await stack.enter_async_context(WebhookExecutor(config))
        case KubeScaleEntry():
            options = kube.ConnectionOptions(
                kubeconfig=config.kubeconfig, context=config.context, timeout_s=settings.timeout_s
            )
            connection = await stack.enter_async_context(await kube.connect(options))
            return KubeScaleExecutor(
                connection, ScaleTargetRef(namespace=config.namespace, name=config.name)
            )
        case _:
            assert_never(config)


def _executor_config(
    document: ExecutorDocument, settings: ExecutorSettings, origin: Origin
) -> ExecutorConfig:
    entry, timeout_s = document.executor, settings.timeout_s
    if entry.process is not None:
        folder = Path(document.state_directory) / "members"
        return _process_config(entry.process, folder, timeout_s)
    if entry.systemd is not None:
        unit = entry.systemd
        return SystemdExecutorConfig(
            template=unit.template, is_of_user=unit.user, timeout_s=timeout_s
        )
    if entry.exec is not None:
        return CommandExecutorConfig(
            workload=document.workload,
            command=entry.exec.command,
            observe=entry.exec.observe,
            timeout_s=timeout_s,
        )
    if entry.webhook is not None:
        return _webhook_config(entry.webhook, document.workload, timeout_s, origin)
    assert entry.k8s_scale is not None
    return entry.k8s_scale


def _process_config(
    entry: ProcessExecutorEntry, folder: Path, timeout_s: float
) -> ProcessExecutorConfig:
    return ProcessExecutorConfig(
        command=entry.command,
        folder=folder,
        environ=entry.environment,
        directory=entry.directory,
        log=entry.log,
        stop_signal=signal.Signals[entry.stop_signal],
        timeout_s=timeout_s,
    )


def _webhook_config(
    entry: WebhookEntry, workload: str, timeout_s: float, origin: Origin
) -> WebhookExecutorConfig:
    path = ("executor", "webhook", "tls")
    urls = (entry.url, entry.observe_url)
    url = next((candidate for candidate in urls if candidate.startswith("https")), entry.url)
    return WebhookExecutorConfig(
        workload=workload,
        url=entry.url,
        observe_url=entry.observe_url,
        timeout_s=timeout_s,
        token_file=entry.token_file,
        headers=entry.headers,
        server_name=entry.tls.server_name,
        tls=client_tls(url, entry.tls, path, origin=origin),
    )
