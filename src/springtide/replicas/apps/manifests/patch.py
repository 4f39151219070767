"""What the pods of a workload need: who they are, a way to be told to stop, and time to hand over.

A strategic merge patch, for `kubectl patch --patch-file` and for kustomize. The two labels of a member are
its own to write, so neither the template nor the selector has them.
"""

from collections.abc import Iterator
from typing import Final

from springtide.replicas.apps.manifests.options import Document, ManifestOptions
from springtide.replicas.model.settings import ReplicaSettings

POLLING_MARGIN_MS: Final = 5_000
"""So long, in all, it may take until a label is looked at, an application has answered and the end is seen."""
_SECOND_MS: Final = 1000

INDEX_LABEL: Final = "apps.kubernetes.io/pod-index"
POD_NAME: Final = "POD_NAME"
POD_NAMESPACE: Final = "POD_NAMESPACE"
POD_IP: Final = "POD_IP"
POD_INDEX: Final = "POD_INDEX"
ORDINALS_START: Final = "ORDINALS_START"
PRESTOP: Final = "/hpa/prestop"


def build_patch(settings: ReplicaSettings, choices: ManifestOptions) -> Document:
    """Return the patch of a workload."""
    workload = settings.workload
    port = choices.prestop_port
    hook = _hook(settings, choices, int(port) if port.isdecimal() else port)
    container = {
        "name": choices.container,
        "env": list(environment(settings, choices)),
        # A hook can be of one kind only, and to replace another would take something away.
        **({} if choices.has_hook else hook),
    }
    # The kubelet stops containers in parallel, and a hook delays only its own container.
    applications = [
        {"name": name, **_hook(settings, choices, choices.prestop_number, "&exit=true")}
        for name in choices.app_containers
        if name not in choices.hooked_containers
    ]
    lists: dict[str, list[Document]] = {"containers": applications, "initContainers": []}
    lists["initContainers" if choices.is_native_sidecar else "containers"].insert(0, container)
    # A strategic merge puts containers in the order of the patch.
    position = {name: index for index, name in enumerate(choices.container_order)}
    lists["containers"].sort(key=lambda each: position.get(each["name"], 0))
    return {
        "apiVersion": workload.api_version,
        "kind": workload.kind,
        "metadata": {"name": workload.name, "namespace": choices.namespace},
        "spec": {
            "template": {
                "spec": {
                    "serviceAccountName": choices.service_account,
                    "terminationGracePeriodSeconds": grace_s(settings, choices),
                    **{name: each for name, each in lists.items() if each},
                }
            }
        },
    }


def environment(settings: ReplicaSettings, choices: ManifestOptions) -> Iterator[Document]:
    """Return the variables of a member; only the pods of a StatefulSet are counted."""
    yield _from_field(POD_NAME, "metadata.name")
    yield _from_field(POD_NAMESPACE, "metadata.namespace")
    yield _from_field(POD_IP, "status.podIP")
    if settings.workload.kind == "StatefulSet":
        yield _from_field(POD_INDEX, f"metadata.labels['{INDEX_LABEL}']")
        yield {"name": ORDINALS_START, "value": str(choices.ordinals_start or 0)}


def _from_field(name: str, path: str) -> Document:
    return {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}


def _hook(
    settings: ReplicaSettings, choices: ManifestOptions, port: str | int, query: str = ""
) -> Document:
    waits_s = max(drain_s(settings), grace_s(settings, choices) - choices.stop_s)
    request = {"path": f"{PRESTOP}?timeout={waits_s}{query}", "port": port}
    return {"lifecycle": {"preStop": {"httpGet": request}}}


def drain_s(settings: ReplicaSettings) -> int:
    """Return how long a member that is told to stop may take to hand over, in whole seconds.

    At its end it shows for as long as an export and a scrape take that it holds nothing any more.
    """
    schedule, pull = settings.schedule, settings.pull
    moving_ms = schedule.start_delay_ms + schedule.period_ms
    shown_ms = pull.export_interval_ms + pull.scrape_interval_ms
    return -(-(moving_ms + shown_ms + POLLING_MARGIN_MS) // _SECOND_MS)


def grace_s(settings: ReplicaSettings, choices: ManifestOptions) -> int:
    """Return the grace that pods need: to hand over, and to end after that."""
    return max(drain_s(settings) + choices.stop_s, choices.grace_s_min)
