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
from springtide.replicas.wire.config.adapter import seconds
from springtide.replicas.wire.config.executor import (
    ExecutorDocument,
    KubeScaleEntry,
    ProcessExecutorEntry,
    WebhookEntry,
    read_executor,
)
from springtide.runtime.service import open_listeners, shutdown_event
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
        chosen = _executor_config(document, settings, origin)
        # Members would inherit a raised open file limit.
        run_server(partial(_serve, document, origin, settings, chosen), open_files=0)
    except InvalidDocumentError as error:
        raise CommandError(str(error), USAGE) from error
    except (StateDirectoryError, GenerationFileError, ListenError) as error:
        raise CommandError(str(error), USAGE) from error


async def _serve(
    document: ExecutorDocument,
    origin: Origin,
    settings: ExecutorSettings,
    chosen: ExecutorConfig,
    log: Log,
) -> None:
    calendar, clock = MachineWallClock(), MachineClock()
    folder = Path(document.state_directory)
    async with AsyncExitStack() as stack:
        stack.enter_context(lock_state_directory(folder))
        listeners = stack.enter_context(open_listeners(document.bind_address))
        wishes = await _open_source(document, stack, origin, clock=clock, calendar=calendar)
        process = ExecutorServer(
            await _open_executor(chosen, stack, settings),
            wishes,
            settings=settings,
            applied=GenerationFile(folder),
            clock=clock,
            log=log,
        )
        await process.run(listeners.calls, shutdown_event())


async def _open_source(
    document: ExecutorDocument,
    stack: AsyncExitStack,
    origin: Origin,
    *,
    clock: MachineClock,
    calendar: MachineWallClock,
) -> DesiredStateSource:
    source = document.source
    if source.prometheus is not None:
        access = prometheus_config(source.prometheus, origin=origin, path=SOURCE)
        prometheus = await stack.enter_async_context(PrometheusClient(access))
        wanted = series_selection(document, source.prometheus, origin=origin)
        return PrometheusSource(prometheus, wanted, clock=clock, calendar=calendar)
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
    wishes = StoreSource(
        await stack.enter_async_context(store),
        document.workload,
        clock=clock,
        calendar=calendar,
        age_s_max=seconds(source.etcd.max_age, (*path, "maxAge"), origin=origin),
    )
    watch_task = asyncio.create_task(_watch_store(wishes, JsonLogger(calendar)))
    stack.callback(watch_task.cancel)
    return wishes


async def _watch_store(wishes: StoreSource, log: Log) -> None:
    """Watch the store until cancelled, restarting the watch after an unexpected exception."""
    while True:
        try:
            await wishes.follow()
        except Exception as error:  # noqa: BLE001 - without the watch the executor would hold forever
            log_exception(log, "store", error)
        await asyncio.sleep(1)


async def _open_executor(
    chosen: ExecutorConfig, stack: AsyncExitStack, settings: ExecutorSettings
) -> Executor:
    match chosen:
        case ProcessExecutorConfig():
            return ProcessExecutor(chosen)
        case SystemdExecutorConfig():
            return SystemdExecutor(chosen)
        case CommandExecutorConfig():
            return CommandExecutor(chosen)
        case WebhookExecutorConfig():
            return await stack.enter_async_context(WebhookExecutor(chosen))
        case KubeScaleEntry():
            access = kube.ConnectionOptions(
                kubeconfig=chosen.kubeconfig, context=chosen.context, timeout_s=settings.timeout_s
            )
            connection = await stack.enter_async_context(await kube.connect(access))
            return KubeScaleExecutor(
                connection, ScaleTargetRef(namespace=chosen.namespace, name=chosen.name)
            )
        case _:
            assert_never(chosen)


def _executor_config(
    document: ExecutorDocument, settings: ExecutorSettings, origin: Origin
) -> ExecutorConfig:
    given, timeout_s = document.executor, settings.timeout_s
    if given.process is not None:
        folder = Path(document.state_directory) / "members"
        return _process_config(given.process, folder, timeout_s)
    if given.systemd is not None:
        unit = given.systemd
        return SystemdExecutorConfig(
            template=unit.template, is_of_user=unit.user, timeout_s=timeout_s
        )
    if given.exec is not None:
        return CommandExecutorConfig(
            workload=document.workload,
            command=given.exec.command,
            observe=given.exec.observe,
            timeout_s=timeout_s,
        )
    if given.webhook is not None:
        return _webhook_config(given.webhook, document.workload, timeout_s, origin)
    assert given.k8s_scale is not None
    return given.k8s_scale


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
    url = next((each for each in urls if each.startswith("https")), entry.url)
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
