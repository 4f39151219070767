"""Short display names for resources, devices and workloads."""

from typing import Final

from springtide.base.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY, short_name
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.pod import Pod, PodSpec
from springtide.model.resources import format_amount

_LAST: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)


def requests_of(spec: PodSpec) -> dict[str, str]:
    """Return a pod's effective requests as quantities, devices first."""
    requested = {name: amount for name, amount in pod_requests(spec).items() if amount}
    return {name: format_amount(name, requested[name]) for name in sorted(requested, key=_sort_key)}


def format_requests(requests: dict[str, str]) -> str:
    """Format requests like `--requests`, with spaces instead of commas."""
    return (
        " ".join(f"{short_name(name)}={amount}" for name, amount in requests.items()) or "nothing"
    )


def slug(text: str) -> str:
    """Reduce text to lowercase letters, digits and dashes."""
    words = "".join(char if char.isalnum() else " " for char in text.lower())
    return "-".join(words.split())


def workload(pod: Pod) -> str:
    """Return `namespace/name` of the pod's workload, or of the pod if it has no owner."""
    if pod.owner is None:
        return pod.key
    # Strip the template hash to get from the ReplicaSet to its Deployment.
    template_hash = pod.labels.get("pod-template-hash", "")
    return f"{pod.namespace}/{pod.owner.name.removesuffix(f'-{template_hash}')}"


def _sort_key(name: str) -> tuple[int, str]:
    return (_LAST.index(name) + 1 if name in _LAST else 0, name)
