"""The PodDisruptionBudget record."""

import msgspec

from springtide.base.selectors import LabelSelector


class DisruptionBudget(msgspec.Struct, frozen=True, kw_only=True):
    """A budget: `allowed` is its disruptionsAllowed, `going` its disruptedPods."""

    namespace: str
    name: str
    selector: LabelSelector | None = None
    allowed: int = 0
    going: frozenset[str] = frozenset()

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"
