"""Detection of pods that request devices which this scheduler cannot allocate."""

from collections.abc import Container, Iterator, Mapping

from springtide.model.pod import Pod


def configured_resources(
    config: Mapping[str, object] | None, known_sections: Container[str]
) -> dict[str, str]:
    """Return the section of each resource that the device configuration has for unknown vendors."""
    return {
        name: section
        for section, body in (config or {}).items()
        if section not in known_sections
        for name in _resource_names(body)
    }


def _resource_names(section: object) -> Iterator[str]:
    for entry in section if isinstance(section, list) else [section]:
        if isinstance(entry, Mapping):
            for key, value in entry.items():
                if str(key).startswith("resource") and isinstance(value, str):
                    yield value


def unsupported_error(pod: Pod, vendors: Mapping[str, str]) -> str:
    """Return why the pod must not be placed: kube-scheduler leaves these resources unchecked."""
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        for name, quantity in container.limits:
            if name in vendors and quantity.value():
                return (
                    f"unsupported device vendor: Springtide cannot allocate {name} ({vendors[name]}); "
                    "set schedulerName to a scheduler that can"
                )
    return ""
