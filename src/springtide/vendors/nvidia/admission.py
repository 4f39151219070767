"""HAMi's admission defaults for NVIDIA pods.

Existing pods have already been admitted. Manifests need this step to request what the created pods
would.
"""

from collections.abc import Iterator
from functools import lru_cache, partial
from typing import Final

from springtide.engine.devices.family import AdmissionAdditions
from springtide.engine.devices.requests import admit_containers, effective_quantity, with_amount
from springtide.engine.devices.trial import PERCENT
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resources import lookup
from springtide.vendors.nvidia.config import FAMILY_NAME, NvidiaConfig

_SPECS_MAX: Final = 16384


@lru_cache(maxsize=_SPECS_MAX)
def admit_spec(spec: PodSpec, config: NvidiaConfig) -> PodSpec | Rejection:
    """Return the spec with defaults filled in (the same object if none is missing), or a denial."""
    return admit_containers(spec, partial(_admit_container, config=config))


def additions_of(pod: Pod, config: NvidiaConfig) -> AdmissionAdditions:
    """Return the environment variables and runtime class to add to an admitted pod."""
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    uses_cards = [_has_cards(container, config) for container in containers]
    pairs = zip(containers, uses_cards, strict=True)
    return AdmissionAdditions(
        environment=tuple(
            (container.name, name, value)
            for container, has_cards in pairs
            for name, value in _variables(container, config, has_cards=has_cards)
        ),
        runtime_class=config.runtime_class if any(uses_cards) else "",
        is_claimed=any(uses_cards),
    )


def _variables(
    container: Container, config: NvidiaConfig, *, has_cards: bool
) -> Iterator[tuple[str, str]]:
    priority = lookup(container.limits, config.priority_name) if config.priority_name else None
    if priority is not None:
        yield "CUDA_TASK_PRIORITY", str(priority.value())
    if config.core_policy not in {"", "default"}:
        yield "GPU_CORE_UTILIZATION_POLICY", config.core_policy
    if config.hides_cards and not has_cards:
        yield "NVIDIA_VISIBLE_DEVICES", "none"


def _has_cards(container: Container, config: NvidiaConfig) -> bool:
    """Return whether the container has a GPU limit, or a GPU request with a core limit."""
    if not config.count_name or effective_quantity(container, config.count_name) is None:
        return False
    names = (config.count_name, config.cores_name)
    return any(name and lookup(container.limits, name) is not None for name in names)


def _admit_container(container: Container, config: NvidiaConfig) -> Container | Rejection:
    pct = effective_quantity(container, config.percentage_name)
    if pct is not None and not 0 <= pct.value() <= PERCENT:
        return Rejection(
            rule=FAMILY_NAME,
            reasons=(_denial(container.name, config.percentage_name, pct.value()),),
            is_unresolvable=True,
        )
    if _lacks_count(container, config):
        container = with_amount(container, config.count_name, config.default_count)
    if _is_exclusive(container, config):
        container = with_amount(container, config.cores_name, PERCENT)
    return container


def _denial(container: str, name: str, value: int) -> str:
    return (
        f"invalid {name} value {value} in container {container}: "
        f"must be an integer between 0 and {PERCENT}"
    )


def _lacks_count(container: Container, config: NvidiaConfig) -> bool:
    others = (config.cores_name, config.memory_name, config.percentage_name)
    return (
        config.default_count > 0
        and bool(config.count_name)
        and lookup(container.limits, config.count_name) is None
        and any(name and lookup(container.limits, name) is not None for name in others)
    )


def _is_exclusive(container: Container, config: NvidiaConfig) -> bool:
    """Return whether whole cards are requested without cores, which implies all cores."""
    if effective_quantity(container, config.count_name) is None or not config.cores_name:
        return False
    if effective_quantity(container, config.cores_name) is not None:
        return False
    pct = effective_quantity(container, config.percentage_name)
    if pct is not None:
        return pct.value() == PERCENT
    return effective_quantity(container, config.memory_name) is None
