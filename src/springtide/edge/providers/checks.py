"""The preconditions of every provider's writes. Each function raises `ProviderError`."""

from collections.abc import Sequence

from springtide.edge.providers.port import ProviderError
from springtide.model.provider import ProviderGroup


def check_increase(group: ProviderGroup, count: int) -> None:
    """Reject an increase beyond the maximum size."""
    if not 0 < count <= group.group.max_size - group.target:
        raise ProviderError(
            f"Cannot add {count} nodes to {group.name}: "
            f"it has {group.target} of at most {group.group.max_size}."
        )


def check_decrease(group: ProviderGroup, count: int) -> None:
    """Reject a decrease that would make the cloud choose an instance to delete."""
    alive = len(group.alive)
    if not 0 < count <= group.target - alive:
        raise ProviderError(
            f"Cannot lower the target of {group.name} by {count}: "
            f"{alive} of its {group.target} instances exist."
        )


def check_delete(group: ProviderGroup, ids: Sequence[str]) -> None:
    """Reject the deletion of unknown instances, a repeated one, and one below the minimum size."""
    if unknown := set(ids) - group.alive:
        raise ProviderError(f"{min(unknown)} is not an active instance of {group.name}.")
    if group.target - len(ids) < group.group.min_size:
        raise ProviderError(
            f"Cannot remove {len(ids)} nodes from {group.name}: "
            f"it has {group.target} and needs {group.group.min_size}."
        )
