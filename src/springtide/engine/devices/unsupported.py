"""Detection of pods that request devices which this scheduler cannot allocate."""

from collections.abc import Mapping

from springtide.model.pod import Pod


def unsupported_error(pod: Pod, vendors: Mapping[str, str]) -> str:
    """Return why the pod must not be placed: kube-scheduler leaves these resources unchecked."""
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        for name, quantity in container.limits:
            if name in vendors and quantity.value():
                return (
                    f"unsupported device configuration: Springtide cannot allocate {name}, because "
                    f"it does not know {vendors[name]}; remove that section, or set schedulerName "
                    "to a scheduler that knows it"
                )
    return ""
