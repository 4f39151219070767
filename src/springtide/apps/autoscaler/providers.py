"""Builds the provider that `--cloud-provider` names.

Each `_configure_` function validates its flags and files without any request, and returns the
function that opens the provider.
"""

import asyncio
import re
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Mapping,
    Sequence,
)
from contextlib import AsyncExitStack, asynccontextmanager, closing
from functools import lru_cache
from importlib.util import find_spec
from io import BytesIO
from typing import Final

import msgspec

from springtide.apps.autoscaler.companion.listed_groups import listed_groups
from springtide.apps.autoscaler.companion.placeholder_config import placeholder_config
from springtide.apps.autoscaler.dry_run import read_only_cluster
from springtide.apps.autoscaler.simulated_plugins import (
    SimulatedDevices,
    SimulatedPlugins,
    encode_registration,
)
from springtide.base.labels import is_subdomain, label_key_errors, label_value_errors
from springtide.edge import kube
from springtide.edge.cluster import (
    WatchScope,
)
from springtide.edge.files import read_one_document
from springtide.edge.json_log import Log
from springtide.edge.kube import KubeCluster
from springtide.edge.providers.cluster_api import ClusterApiProvider, DiscoverySpec
from springtide.edge.providers.karpenter import KarpenterProvider
from springtide.edge.providers.kwok import GROUP_LABEL, KwokProvider
from springtide.edge.providers.placeholder import PlaceholderProvider
from springtide.edge.providers.port import NodeGroupProvider
from springtide.engine.templates.device_profiles import profile_of
from springtide.model.node_group import NodeGroup
from springtide.model.rejection import Rejection
from springtide.state.inputs import InvalidInputError, families_of
from springtide.state.registry import PlacementPolicies
from springtide.wire import strict
from springtide.wire.documents import DecodedInput
from springtide.wire.origin import Origin
from springtide.wire.providers.config import GrpcConfig, KwokConfig, KwokFaults
from springtide.wire.providers.groups import parse_seconds

_WARNINGS_MAX: Final = 1024
_KWOK_NAME_MAX: Final = 54
"""With its suffix, the name of a node must fit the hostname label."""


class ProviderSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The flags that select and configure a provider."""

    name: str
    cloud_config: str = ""
    nodes: tuple[str, ...] = ()
    auto_discovery: tuple[str, ...] = ()
    namespace: str = "kube-system"
    placeholder_defaults: str = ""
    is_dry_run: bool = False
    is_management_in_cluster: bool = False
    """Without `cloud_config`, Cluster API is in the pod's cluster and not in the one that is scaled."""


class _Session(msgspec.Struct, frozen=True, kw_only=True):
    """What an open provider may use. `warn` logs each message once."""

    cluster: KubeCluster
    stack: AsyncExitStack
    log: Log
    warn: Callable[[str], None]


_Open = Callable[[_Session], Awaitable[NodeGroupProvider]]


def check_provider(settings: ProviderSettings, files: DecodedInput) -> None:
    """Raise a `SpringtideError` if the provider is misconfigured."""
    _configure(settings, files)


@asynccontextmanager
async def open_provider(
    settings: ProviderSettings, cluster: KubeCluster, files: DecodedInput, log: Log
) -> AsyncIterator[NodeGroupProvider]:
    """Yield the provider. Its connections and background tasks end with the block."""

    @lru_cache(_WARNINGS_MAX)
    def warn(message: str) -> None:
        log("configuration", level="warning", message=message)

    if settings.is_dry_run:
        cluster = read_only_cluster(cluster)
    async with AsyncExitStack() as stack:
        start = _configure(settings, files)
        yield await start(_Session(cluster=cluster, stack=stack, log=log, warn=warn))


def _configure(settings: ProviderSettings, files: DecodedInput) -> _Open:
    if settings.name not in _PROVIDERS:
        raise InvalidInputError(
            f'--cloud-provider must be one of {", ".join(_PROVIDERS)}; got "{settings.name}". '
            "For other clouds, use placeholder next to their own autoscaler."
        )
    configure, supported = _PROVIDERS[settings.name]
    flags = {
        "--cloud-config": settings.cloud_config,
        "--nodes": settings.nodes,
        "--node-group-auto-discovery": settings.auto_discovery,
    }
    for flag, value in flags.items():
        if value and flag not in supported:
            raise InvalidInputError(f"The {settings.name} provider does not use {flag}. Remove it.")
    return configure(settings, files)


def _configure_aws(settings: ProviderSettings, _files: DecodedInput) -> _Open:
    sizes = {}
    for text in settings.nodes:
        parts = re.fullmatch(r"([0-9]{1,9}):([0-9]{1,9}):(.+)", text)
        if parts is None or int(parts[1]) > int(parts[2]) or parts[3] in sizes:
            raise InvalidInputError(
                f"--nodes {text}: use MIN:MAX:NAME once per group, with MIN at most MAX."
            )
        sizes[parts[3]] = int(parts[1]), int(parts[2])
    tags = [_discovery_pairs(text, "asg:tag=") for text in settings.auto_discovery]
    if not (sizes or tags):
        raise InvalidInputError(
            "Select Auto Scaling groups with --nodes=MIN:MAX:NAME or --node-group-auto-discovery=asg:tag=KEY."
        )
    _require_extra("aws", "boto3")
    from springtide.edge.providers import aws  # noqa: PLC0415 - optional dependency

    account = aws.create_session()

    async def start(session: _Session) -> NodeGroupProvider:
        provider = aws.AwsProvider(account, aws.GroupSelection(sizes, tags), session.warn)
        return session.stack.enter_context(closing(provider))

    return start


def _configure_cluster_api(settings: ProviderSettings, _files: DecodedInput) -> _Open:
    specs = []
    for text in settings.auto_discovery:
        pairs = _discovery_pairs(text, "clusterapi:")
        for key, value in pairs.items():
            if not value or label_key_errors(key) or label_value_errors(value):
                raise InvalidInputError(
                    f"--node-group-auto-discovery {text}: {key}={value} is invalid. "
                    "Use namespace=NAME, clusterName=NAME or LABEL=VALUE."
                )
        namespace, name = pairs.pop("namespace", ""), pairs.pop("clusterName", "")
        labels = ",".join(map("=".join, pairs.items()))
        specs.append(DiscoverySpec(WatchScope(namespace=namespace, labels=labels), name))
    _read_config(settings, dict)

    async def start(session: _Session) -> NodeGroupProvider:
        cluster = session.cluster
        if settings.cloud_config or settings.is_management_in_cluster:
            options = kube.ConnectionOptions(
                kubeconfig=settings.cloud_config, is_in_cluster=not settings.cloud_config
            )
            cluster = await session.stack.enter_async_context(kube.open_cluster(options))
        return ClusterApiProvider(cluster, specs or [DiscoverySpec()], session.warn)

    return start


def _configure_grpc(settings: ProviderSettings, _files: DecodedInput) -> _Open:
    config, origin = _read_config(settings, GrpcConfig)
    if not re.fullmatch(r"(\[[^]\s]+\]|[\w.-]+):[0-9]{1,5}", config.address):
        raise origin.error(("address",), f'"{config.address}" is invalid; use HOST:PORT.')
    paths = {"cert": config.cert, "key": config.key, "cacert": config.cacert}
    for field, path in paths.items():
        if not path and any(paths.values()):
            raise origin.error((field,), "is missing; mTLS needs cert, key and cacert.")
    if not (timeout_s := _seconds(config.grpc_timeout, origin, "grpc_timeout")):
        raise origin.error(("grpc_timeout",), "must be positive, such as 5s.")
    _require_extra("grpc", "grpc", "google", "google.protobuf")
    from springtide.edge.providers import externalgrpc  # noqa: PLC0415 - optional dependency

    externalgrpc.load_credentials(config)

    async def start(session: _Session) -> NodeGroupProvider:
        if not config.cert:
            session.warn(f"{config.address} is called without TLS. Set cert, key and cacert.")
        provider = externalgrpc.GrpcProvider(config, timeout_s, session.warn)
        session.stack.push_async_callback(provider.aclose)
        return provider

    return start


def _configure_kwok(settings: ProviderSettings, files: DecodedInput) -> _Open:
    config, origin = _read_config(settings, KwokConfig)
    groups, families = _file_groups(settings, files), families_of(files, PlacementPolicies())
    names = [group.name for group in groups]
    for name in config.groups.keys() - names:
        raise origin.error(("groups", name), f"no such group; {strict.suggest_name(name, names)}")
    _seconds(config.registration_delay, origin, "registrationDelay")
    devices = {}
    for group in groups:
        if group.template is None:
            raise _group_error(group, "kwok needs a template or an instanceType.")
        if not is_subdomain(group.name) or len(group.name) > _KWOK_NAME_MAX:
            raise _group_error(group, f"use a DNS name of at most {_KWOK_NAME_MAX} characters.")
        faults = config.groups.get(group.name, KwokFaults())
        delay = faults.registration_delay or config.registration_delay
        delay_s = _seconds(delay, origin, "groups", group.name, "registrationDelay")
        profile = profile_of(
            group.template, files.profiles, group_profile=faults.profile or group.profile
        )
        if isinstance(profile, Rejection):
            raise _group_error(group, f"{profile.text}. Pass its DeviceProfile with --filename.")
        if profile is not None:
            encode_registration(group.name, profile, families)
            devices[group.name] = SimulatedDevices(profile, delay_s)

    async def start(session: _Session) -> NodeGroupProvider:
        if not settings.is_dry_run:
            plugins = SimulatedPlugins(
                session.cluster, GROUP_LABEL, devices, families=families, log=session.log
            )
            tasks = await session.stack.enter_async_context(asyncio.TaskGroup())
            session.stack.callback(tasks.create_task(plugins.run()).cancel)
        sold_out = {name for name, faults in config.groups.items() if faults.out_of_stock}
        stock = {name: f.stock for name, f in config.groups.items() if f.stock is not None}
        return KwokProvider(session.cluster, groups, sold_out, stock)

    return start


def _configure_karpenter(_settings: ProviderSettings, files: DecodedInput) -> _Open:
    groups, warnings = listed_groups(files, for_karpenter=True)

    async def start(session: _Session) -> NodeGroupProvider:
        for warning in warnings:
            session.warn(warning)
        return KarpenterProvider(session.cluster, groups, session.warn)

    return start


def _configure_placeholder(settings: ProviderSettings, files: DecodedInput) -> _Open:
    config = placeholder_config(settings.placeholder_defaults, settings.cloud_config)
    groups, warnings = listed_groups(files, for_karpenter=False)

    async def start(session: _Session) -> NodeGroupProvider:
        for warning in warnings:
            session.warn(warning)
        return PlaceholderProvider(
            session.cluster, groups, settings.namespace, config, session.warn
        )

    return start


_PROVIDERS: Final[
    Mapping[str, tuple[Callable[[ProviderSettings, DecodedInput], _Open], tuple[str, ...]]]
] = {
    "aws": (_configure_aws, ("--nodes", "--node-group-auto-discovery")),
    "clusterapi": (_configure_cluster_api, ("--cloud-config", "--node-group-auto-discovery")),
    "externalgrpc": (_configure_grpc, ("--cloud-config",)),
    "karpenter": (_configure_karpenter, ()),
    "kwok": (_configure_kwok, ("--cloud-config",)),
    "placeholder": (_configure_placeholder, ("--cloud-config",)),
}


def _file_groups(settings: ProviderSettings, files: DecodedInput) -> Sequence[NodeGroup]:
    if not files.groups:
        raise InvalidInputError(
            f"The {settings.name} provider needs a NodeGroups document. Pass one with --filename; "
            "'springtide groups' prints a starting point."
        )
    return files.groups


def _group_error(group: NodeGroup, remedy: str) -> InvalidInputError:
    return InvalidInputError(f"NodeGroup/{group.name}: {remedy}")


def _discovery_pairs(text: str, prefix: str) -> dict[str, str]:
    parts = (pair.partition("=") for pair in text.removeprefix(prefix).split(","))
    pairs = {key: value for key, _, value in parts}
    if not text.startswith(prefix) or "" in pairs:
        raise InvalidInputError(f"--node-group-auto-discovery {text}: use {prefix}KEY=VALUE,...")
    return pairs


def _read_config[T](settings: ProviderSettings, schema: type[T]) -> tuple[T, Origin]:
    if not settings.cloud_config:
        origin = Origin(source="--cloud-config")
        return strict.read({}, schema, origin=origin), origin
    origin, value = read_one_document(settings.cloud_config, BytesIO())
    return strict.read(value, schema, origin=origin), origin


def _seconds(text: str, origin: Origin, *path: str) -> float:
    try:
        return parse_seconds(text)
    except ValueError as error:
        raise origin.error(path, f'"{text}" is invalid; use a duration such as 5s.') from error


def _require_extra(extra: str, *modules: str) -> None:
    if not all(map(find_spec, modules)):
        raise InvalidInputError(f"This provider needs an extra: pip install 'springtide[{extra}]'.")
