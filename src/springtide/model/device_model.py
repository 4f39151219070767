"""Whether a pod's accelerators are allocated by HAMi or counted as extended resources."""

from typing import Final, Literal

import msgspec

DeviceModelOption = Literal["auto", "hami", "plain"]


class DeviceModel(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """How the device requests of one pod are evaluated.

    Device families do not evaluate a pod that `is_plain`. NodeResourcesFit checks the `counted`
    resources even if its profile leaves them to an extender. `per_node` pairs resources with their
    device family: HAMi's rules apply on that family's HAMi nodes, and all other nodes only count.
    With `needs_plugin`, those must advertise the resource: an extender does not see DRA devices.

    One scheduler allocates the devices of a node. So the gang scheduler's pods stay off the HAMi
    nodes of the `foreign` families, and one that `lacks_hami` asks for what only HAMi provides.
    A privileged pod, whose model `needs_plugin`, stays off the `foreign` families' nodes too.
    """

    is_plain: bool = False
    counted: frozenset[str] = frozenset()
    per_node: tuple[tuple[str, str], ...] = ()
    needs_plugin: bool = False
    foreign: tuple[str, ...] = ()
    lacks_hami: bool = False

    @property
    def requires_hami(self) -> bool:
        """Return whether HAMi's rules apply on every node."""
        return not self.is_plain and not self.per_node


HAMI_MODEL: Final = DeviceModel()
