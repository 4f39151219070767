"""Classification of resource names.

kube-scheduler tracks cpu, memory, ephemeral-storage and pods natively. It tracks scalar resources
(extended resources, huge pages, other kubernetes.io names and attachable volumes) by name, and
ignores all others.
"""

from functools import lru_cache
from typing import Final

from springtide.base.labels import label_key_errors

CPU: Final = "cpu"
MEMORY: Final = "memory"
EPHEMERAL_STORAGE: Final = "ephemeral-storage"
PODS: Final = "pods"
NATIVE_NAMES: Final = frozenset({CPU, MEMORY, EPHEMERAL_STORAGE, PODS})
IMPLICIT_PREFIX: Final = "deviceclass.resource.kubernetes.io/"
"""With the name of a DeviceClass, a resource that requests its devices."""

NAME_CACHE_ENTRIES: Final = 4096

_NATIVE_DOMAIN: Final = "kubernetes.io/"
_QUOTA_PREFIX: Final = "requests."
_HUGE_PAGES_PREFIX: Final = "hugepages-"
_ATTACHABLE_PREFIX: Final = "attachable-volumes-"


def short_name(resource: str) -> str:
    """Return a resource's name without its domain."""
    return resource.rpartition("/")[2]


@lru_cache(maxsize=NAME_CACHE_ENTRIES)
def is_extended_resource(name: str) -> bool:
    """Return whether the name is an extended resource such as `nvidia.com/gpu`."""
    if "/" not in name or _NATIVE_DOMAIN in name or name.startswith(_QUOTA_PREFIX):
        return False
    # Quotas prefix the name, so it must stay valid with the prefix.
    return not label_key_errors(_QUOTA_PREFIX + name)


@lru_cache(maxsize=NAME_CACHE_ENTRIES)
def is_scalar_resource(name: str) -> bool:
    """Return whether kube-scheduler tracks this resource by name."""
    return (
        name.startswith((_HUGE_PAGES_PREFIX, _ATTACHABLE_PREFIX))
        or _NATIVE_DOMAIN in name
        or is_extended_resource(name)
    )
