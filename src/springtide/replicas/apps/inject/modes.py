"""What the sidecar needs in each mode: arguments in the light one, a ConfigMap in the full one."""

from collections.abc import Iterator
from hashlib import sha256
from math import ceil
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.replicas.apps.inject import container
from springtide.replicas.apps.inject.container_inputs import is_within
from springtide.replicas.apps.inject.hooks import has_own_caller
from springtide.replicas.apps.inject.pages import derive_application
from springtide.replicas.apps.inject.request import InjectError, InjectRequest
from springtide.replicas.apps.inject.scaling_options import naming_options, with_scaling_options
from springtide.replicas.apps.inject.server_checks import has_sure_page
from springtide.replicas.apps.manifests.chart import Chart, matcher
from springtide.replicas.apps.manifests.configuration import (
    ManifestInput,
    configure,
    read_input,
    require_load,
)
from springtide.replicas.apps.manifests.options import Document, ManifestOptions
from springtide.replicas.apps.manifests.patch import ACCOUNT_FOLDER
from springtide.replicas.apps.manifests.validation import validate_settings
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.limits import DRAIN_S_MAX
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.wire.config.lint import least_stop_grace_ms
from springtide.replicas.wire.config.member import (
    ApplicationEntry,
    application_from_flags,
    check_member,
)
from springtide.replicas.wire.workloads import Manifest
from springtide.wire.k8s.controllers.fields import Field, merge
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, without_nulls

DRAIN_S: Final = 900
CHECKSUM: Final = "springtide.io/configuration-checksum"
"""On the pod template: `v1/` and a hash of the sections that a sidecar reads only at its start."""
OBSERVING: Final = "springtide.io/observing"
"""On the pod template in observe mode, which a sidecar enters or leaves only by a restart.

The mode is not in the checksum, because that of an unchanged configuration must stay the same.
"""
_READ_AT_START: Final = ("store", "prometheus", "application", "process")
_CONFIG_VOLUME: Final = "springtide-config"
_CONFIG_FOLDER: Final = "/etc/springtide/replicas"
_CONFIG_FILE: Final = "configuration.json"
_PATCHED_MOUNTS: Final = "spec.template.spec.containers.*.volumeMounts.*.mountPath"


class SidecarSetup(msgspec.Struct, frozen=True, kw_only=True):
    """`options.grace_s_min` is the time for the drain alone. Its schedule needs `drain_s_min`."""

    settings: ReplicaSettings
    options: ManifestOptions
    application: ApplicationEntry
    origin: Origin
    arguments: tuple[str, ...]
    mounts: tuple[Document, ...] = ()
    volumes: tuple[Document, ...] = ()
    annotations: Document = {}
    objects: tuple[Document, ...] = ()
    warnings: tuple[str, ...] = ()
    drain_s_min: int = 0


def light_mode(chart: Chart, request: InjectRequest) -> SidecarSetup:
    if chart.pod.sidecar is not None and "--config" in chart.pod.sidecar.command_line:
        raise InjectError(
            f"{chart.name} has the sidecar in the full mode, whose labels a Service may select: "
            "pass its --config or --target-load, or remove that sidecar first."
        )
    requests: Document = {"url": [], "gauges": []}
    if not request.has_proxy:
        requests = derive_application(chart, request)["requests"]
    port, drain_s = container.free_port(chart.pod), request.drain_s or DRAIN_S
    arguments = (
        *(f"--metrics-url={url}" for url in requests["url"]),
        *(f"--gauge={gauge}" for gauge in requests["gauges"]),
        *([f"--drain-url={request.drain_url}"] if request.drain_url else []),
        *([f"--metrics-bind-address=:{port}"] if port != container.PORT else []),
        *([f"--drain-timeout={drain_s}s"] if has_own_caller(chart.pod) else []),
        *([] if request.writes_cost else ["--no-deletion-cost"]),
    )
    return SidecarSetup(
        settings=ReplicaSettings(workload=WorkloadIdentity(name=chart.name, kind=chart.kind)),
        options=replace(
            request.options,
            container=container.container_name(chart.pod),
            is_light=True,
            is_sidecar=True,
            uses_token=request.writes_cost,
            metrics_number=port,
            grace_s_min=drain_s,
        ),
        application=application_from_flags(requests["url"], requests["gauges"], request.drain_url),
        origin=chart.target.origin,
        # The kubelet expands $(NAME) in arguments.
        arguments=tuple(argument.replace("$", "$$") for argument in arguments),
    )


def full_mode(chart: Chart, request: InjectRequest, written: Manifest) -> SidecarSetup:
    # The proxy needs no page, but the old pods of an update share this configuration.
    if request.has_proxy and not has_sure_page(chart, request):
        request = replace(request, server="")
    value, origin = _complete(chart, request, written), written.origin
    with naming_options(request):
        value = with_scaling_options(value, request, origin)
        config = read_input(value, origin)
        check_member(config.document, origin)
    require_load(config, has_proxy=request.has_proxy)
    options = configure(request.options, config)
    if request.has_proxy:
        options = replace(options, is_sidecar=True)
        if config.document.application.stateful:
            reason = "the proxy's count is the stateful check; remove this, or omit --proxy."
            raise origin.error(("application", "stateful"), reason)
    validate_settings(config.settings, options, origin=origin)
    workload = config.settings.workload
    if (workload.kind, workload.name) != (chart.kind, chart.name):
        raise origin.error(
            ("workload",), f"this is not {chart.kind} {chart.name}; remove the field."
        )
    if config.grace_s_min > DRAIN_S_MAX:
        raise origin.error(("controller", "stopGrace"), "no hook waits that long; use 24h or less.")
    if not options.is_sidecar:
        reason = "the sidecar has nothing to ask; set its URLs here, or pass --server or --proxy."
        raise origin.error(("application",), reason)
    if options.metrics_number in {0, *container.taken_ports(chart.pod)}:
        reason = "the hooks need a port that no other container has; remove this field."
        raise origin.error(("process", "metricsBindAddress"), reason)
    name = f"{chart.name}-replicas-config"
    text = msgspec.json.format(msgspec.json.encode(value), indent=2).decode()
    mounts, warnings = _file_mounts(chart, value, request, origin)
    config_map = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": chart.namespace},
        "data": {_CONFIG_FILE: f"{text}\n"},
    }
    annotations = {CHECKSUM: _checksum(value)}
    if config.settings.knobs.mode is ControllerMode.OBSERVE:
        annotations[OBSERVING] = "v1"
    return SidecarSetup(
        settings=config.settings,
        options=replace(options, container=_container_name(chart, config)),
        application=config.document.application,
        origin=origin,
        arguments=(f"--config={_CONFIG_FOLDER}/{_CONFIG_FILE}",),
        mounts=({"name": _CONFIG_VOLUME, "mountPath": _CONFIG_FOLDER, "readOnly": True}, *mounts),
        volumes=({"name": _CONFIG_VOLUME, "configMap": {"name": name}},),
        annotations=annotations,
        objects=(config_map,),
        warnings=(*config.warning_lines, *warnings),
        drain_s_min=ceil(least_stop_grace_ms(config.document, origin) / 1000),
    )


def _container_name(chart: Chart, config: ManifestInput) -> str:
    pod, default = chart.pod, container.container_name(chart.pod)
    name = (config.cluster.container if config.cluster else "") or default
    is_taken = any(entry.name == name for entry in (*pod.containers, *pod.init_containers))
    if name != default and (pod.sidecar is not None or is_taken):
        reason = f"{name} is not the sidecar's container; remove this field."
        raise config.origin.error(("store", "kubernetes", "container"), reason)
    return name


def _complete(chart: Chart, request: InjectRequest, written: Manifest) -> Document:
    """Return the configuration with the fields that it leaves out and the input tells."""
    derived: Document = {
        "workload": {"name": chart.name, "kind": chart.kind},
        "controller": {"enabled": True, "stopGrace": f"{DRAIN_S}s"},
        "metrics": {"enabled": True},
        "application": derive_application(chart, request),
        "process": {
            "prestopOnMetrics": True,
            "metricsBindAddress": f":{container.free_port(chart.pod)}",
        },
    }
    if chart.kind == "Deployment":
        derived["deployment"] = {"coordination": True}
    store = written.value.get("store")
    if not (isinstance(store, dict) and store.get("etcd")):
        selector = matcher(chart.target.value.spec.selector, chart.target.origin)
        name = container.container_name(chart.pod)
        derived["store"] = {"kubernetes": {"selector": str(selector), "container": name}}
    # An option overrides the file, but what `--server` implies does not.
    options: Document = {
        "application": derive_application(chart, replace(request, server="")) or None
    }
    if request.drain_s:
        options["controller"] = {"stopGrace": f"{request.drain_s}s"}
    completed: Document = merge(merge(derived, without_nulls(written.value)), options)
    return completed


def _checksum(config: Document) -> str:
    sections = [config.get(name) for name in _READ_AT_START]
    # The default adds nothing, so that an unchanged configuration keeps its checksum and its pods.
    if config.get("scaler") == "leader":
        sections.append("leader")
    return f"v1/{sha256(msgspec.json.encode(sections, order='sorted')).hexdigest()[:16]}"


def _file_mounts(
    chart: Chart, config: Document, request: InjectRequest, origin: Origin
) -> tuple[list[Document], list[str]]:
    """Return the application's mounts that hold the configured files, and warnings for the rest."""
    pod = chart.pod
    own = pod.sidecar.volume_mounts if pod.sidecar else ()
    others = [mount for entry in pod.containers for mount in entry.volume_mounts]
    candidates = [*own, *sorted(others, key=lambda mount: -len(mount.mount_path))]
    patched = [
        str(path.value)
        for patch in request.patches
        for path in Field(patch.value).select(_PATCHED_MOUNTS)
    ]
    mounts: dict[str, Document] = {}
    warnings = []
    for field, file in _files(config, ()):
        if any(is_within(file, folder) for folder in patched):
            continue
        mount = next((m for m in candidates if is_within(file, m.mount_path)), None)
        if mount is None and not is_within(file, ACCOUNT_FOLDER):
            reason = f"no container mounts {file}; mount it in the sidecar with --patch-file."
            warnings.append(str(origin.error(field, reason)))
        elif mount is not None and mount not in own:
            fields = {"name": mount.name, "mountPath": mount.mount_path, "readOnly": True}
            mounts[mount.mount_path] = fields | (
                {"subPath": mount.sub_path} if mount.sub_path else {}
            )
    return [*mounts.values()], warnings


def _files(section: Document, path: FieldPath) -> Iterator[tuple[FieldPath, str]]:
    for name, value in section.items():
        if isinstance(value, dict):
            yield from _files(value, (*path, name))
        elif value and isinstance(value, str) and name.endswith(("File", "kubeconfig")):
            yield (*path, name), value
