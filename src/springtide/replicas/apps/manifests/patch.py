"""Builds the workload's strategic merge patch: identity, probe, preStop hooks and grace period.

It works with `kubectl patch --patch-file` and kustomize. Members set their own Target and Ready
labels, so neither the template nor the selector contains them.
"""

from collections.abc import Iterator
from typing import Final

from springtide.base.annotations import REPLICA
from springtide.replicas.apps.manifests.options import Document, ManifestOptions, object_name
from springtide.replicas.model.limits import DRAIN_S_MAX
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.sidecar_api import ADMIN_FOLDER

POLLING_MARGIN_MS: Final = 5_000
"""Total allowance for label polling, the application's checks and detecting the drain."""
_SECOND_MS: Final = 1000

INDEX_LABEL: Final = "apps.kubernetes.io/pod-index"
POD_NAME: Final = "POD_NAME"
POD_NAMESPACE: Final = "POD_NAMESPACE"
POD_IP: Final = "POD_IP"
POD_INDEX: Final = "POD_INDEX"
ORDINALS_START: Final = "ORDINALS_START"
PRESTOP: Final = "/hpa/prestop"
STARTED: Final = "/hpa/started"
ACCOUNT_FOLDER: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
TOKEN_VOLUME: Final[Document] = {
    "name": "springtide-token",
    "projected": {
        "sources": [
            {"serviceAccountToken": {"path": "token"}},
            {"configMap": {"name": "kube-root-ca.crt"}},
            {
                "downwardAPI": {
                    "items": [
                        {"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}
                    ]
                }
            },
        ]
    },
}
# Node autoscalers evict no pod with an emptyDir on disk.
ADMIN_VOLUME: Final[Document] = {
    "name": "springtide-admin",
    "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"},
}


def build_patch(settings: ReplicaSettings, choices: ManifestOptions) -> Document:
    workload = settings.workload
    own_query = "&own=true" + choices.hook_queries.get(choices.container, "")
    hook = _hook(settings, choices, _port(choices.prestop_port), own_query)
    container = {
        "name": choices.container,
        "env": list(environment(settings, choices)),
        # A container has only one preStop handler; keep an existing one.
        **({} if choices.has_hook else hook),
    }
    if choices.needs_probe:
        container["readinessProbe"] = _probe(choices)
    # The kubelet stops containers in parallel, and a hook delays only its own container.
    applications = [
        {"name": name}
        | _hook(settings, choices, choices.prestop_number, choices.hook_queries.get(name, ""))
        for name in choices.app_containers
        if name not in choices.hooked_containers
    ]
    lists: dict[str, list[Document]] = {
        "containers": applications,
        "initContainers": [],
        "volumes": [],
    }
    lists["initContainers" if choices.is_native_sidecar else "containers"].insert(0, container)
    # Only the member mounts these, so the other containers stay without a credential.
    mounts: list[Document] = []
    if choices.mounts_token:
        mounts.append({"name": TOKEN_VOLUME["name"], "mountPath": ACCOUNT_FOLDER, "readOnly": True})
        lists["volumes"].append(TOKEN_VOLUME)
    if choices.is_sidecar and not choices.is_light:
        mounts.append({"name": ADMIN_VOLUME["name"], "mountPath": ADMIN_FOLDER})
        lists["volumes"].append(ADMIN_VOLUME)
    if mounts:
        container["volumeMounts"] = mounts
    # A strategic merge puts containers in the order of the patch.
    position = {name: index for index, name in enumerate(choices.container_order)}
    lists["containers"].sort(key=lambda entry: position.get(entry["name"], 0))
    return {
        "apiVersion": workload.api_version,
        "kind": workload.kind,
        "metadata": object_name(workload.name, choices),
        "spec": {
            "template": {
                # The node autoscaler evicts no pod with this annotation.
                **({"metadata": {"annotations": {REPLICA: ""}}} if choices.uses_etcd else {}),
                "spec": {
                    "serviceAccountName": choices.service_account,
                    "terminationGracePeriodSeconds": grace_s(settings, choices),
                    **{name: entries for name, entries in lists.items() if entries},
                },
            }
        },
    }


def environment(settings: ReplicaSettings, options: ManifestOptions) -> Iterator[Document]:
    """Yield the member's environment variables. Only StatefulSet pods have ordinals."""
    yield _from_field(POD_NAME, "metadata.name")
    yield _from_field(POD_NAMESPACE, "metadata.namespace")
    if options.is_light:
        return
    yield _from_field(POD_IP, "status.podIP")
    if settings.workload.kind == "StatefulSet":
        yield _from_field(POD_INDEX, f"metadata.labels['{INDEX_LABEL}']")
        yield {"name": ORDINALS_START, "value": str(options.ordinals_start or 0)}


def _from_field(name: str, path: str) -> Document:
    return {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}


def _port(text: str) -> str | int:
    return int(text) if text.isdecimal() else text


def _probe(options: ManifestOptions) -> Document:
    """An update deletes an old pod once a new one is ready, which must then have its labels."""
    return {
        "httpGet": {"path": STARTED, "port": _port(options.probe_port)},
        "periodSeconds": 1,
        "timeoutSeconds": 5,
        # Only the first success matters. A sidecar that is short of CPU later must not take its
        # pod out of service.
        "failureThreshold": 3600,
    }


def _hook(
    settings: ReplicaSettings, options: ManifestOptions, port: str | int, query: str
) -> Document:
    timeout_s = min(grace_s(settings, options) - options.stop_s, int(DRAIN_S_MAX))
    request = {"path": f"{PRESTOP}?timeout={timeout_s}{query}", "port": port}
    return {"lifecycle": {"preStop": {"httpGet": request}}}


def drain_s(settings: ReplicaSettings) -> int:
    """Return the time a drain needs, including one export and scrape of the final index."""
    schedule, pull = settings.schedule, settings.pull
    migration_ms = schedule.start_delay_ms + schedule.period_ms
    export_ms = pull.export_interval_ms + pull.scrape_interval_ms
    return -(-(migration_ms + export_ms + POLLING_MARGIN_MS) // _SECOND_MS)


def grace_s(settings: ReplicaSettings, options: ManifestOptions) -> int:
    """Return the termination grace period: the drain plus the time to exit."""
    round_s = 0 if options.is_light else drain_s(settings)
    return max(round_s + options.stop_s, options.grace_s_min)
