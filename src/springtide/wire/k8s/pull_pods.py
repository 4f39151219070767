"""Pods that only make a kubelet pull the images of another pod."""

import hashlib
from collections.abc import Mapping
from typing import Any, Final

from springtide.model.gang_job import PULL_S_MAX
from springtide.model.pod import Pod

PULL_LABEL: Final = "springtide.io/pre-pull"
"""Its value is the name of the scheduler that created the pod."""
_PREFIX: Final = "springtide-pull-"
_PULL_ERRORS: Final = frozenset(
    {
        "ErrImagePull",
        "ImagePullBackOff",
        "ErrImageNeverPull",
        "InvalidImageName",
        "ImageInspectError",
        "RegistryUnavailable",
        "SignatureValidationFailed",
    }
)


def pull_pod(source: Mapping[str, Any], node: str, scheduler_name: str) -> dict[str, Any]:
    """Return the pod for a node, which passes the restricted Pod Security level.

    Its command does not exist, so it fails once the images are there, and none of their code runs.
    It goes with its `source` pod even if no scheduler is left to delete it.
    """
    metadata, spec = source["metadata"], source["spec"]
    containers = (*(spec.get("initContainers") or ()), *spec["containers"])
    images = dict.fromkeys(container["image"] for container in containers)
    local = {item["image"] for item in containers if item.get("imagePullPolicy") == "Never"}
    owner = {"apiVersion": "v1", "kind": "Pod", "name": metadata["name"], "uid": metadata["uid"]}
    inherited = ("imagePullSecrets", "serviceAccountName", "tolerations")
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": _PREFIX + hashlib.sha256(f"{scheduler_name}/{node}".encode()).hexdigest()[:16],
            "labels": {PULL_LABEL: scheduler_name, "sidecar.istio.io/inject": "false"},
            "annotations": {"linkerd.io/inject": "disabled"},
            "ownerReferences": [owner],
        },
        "spec": {
            **{field: spec[field] for field in inherited if spec.get(field)},
            "nodeName": node,
            "os": {"name": "linux"},
            "restartPolicy": "Never",
            "activeDeadlineSeconds": PULL_S_MAX,
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "securityContext": {
                "runAsNonRoot": True,
                "runAsUser": 65534,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [
                _container(index, image, is_local=image in local)
                for index, image in enumerate(images)
            ],
        },
    }


def is_pull_pod(pod: Pod, scheduler_name: str) -> bool:
    """Return whether this scheduler created the pod."""
    return pod.name.startswith(_PREFIX) and pod.labels.get(PULL_LABEL) == scheduler_name


def pull_error(pod: Pod) -> str:
    """Return why the kubelet cannot pull an image, or has rejected or ended the pod."""
    status = pod.status_reason
    if status and (status.reason in _PULL_ERRORS or (pod.is_finished and not status.container)):
        return f"{status.reason}: {status.message}"
    return ""


def _container(index: int, image: str, *, is_local: bool) -> dict[str, Any]:
    return {
        "name": f"image-{index}",
        "image": image,
        "imagePullPolicy": "Never" if is_local else "IfNotPresent",
        # No image can have a file in /proc. The chart's admission policy allows only this command.
        "command": ["/proc/springtide-pre-pull"],
        # CUDA images ask for every GPU of the node.
        "env": [{"name": "NVIDIA_VISIBLE_DEVICES", "value": "void"}],
        # Requests would keep a pod that needs the whole node from starting.
        "resources": {
            "requests": {"cpu": "0", "memory": "0"},
            "limits": {"cpu": "100m", "memory": "64Mi"},
        },
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        },
    }
