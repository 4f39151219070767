"""The device families, profiles, policies and limits that simulations use.

They come from the same device configuration as the extender's, and have no access to a cluster.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.engine.simulation.evaluator import DeviceEvaluator, DeviceOnlyPolicies
from springtide.engine.simulation.inventory import InventoryResolver
from springtide.engine.simulation.stateless import NodeInspector
from springtide.model.device_profile import DeviceProfile, unknown_vendor_error
from springtide.state.devices.config_keys import unsupported_resources
from springtide.state.registry import POLICIES, DeviceConfig, PlacementPolicies, build_families
from springtide.wire.hami import register
from springtide.wire.k8s import DecodeCache
from springtide.wire.simulation import read_simulated_pods

DEFAULT_BOUNDS: Final = SimulationBounds()
DEFAULT_POLICIES: Final = PlacementPolicies()
"""HAMi's default policies."""


class SimulationContext(msgspec.Struct, frozen=True, kw_only=True):
    """Configuration and caches shared by simulations.

    `resets` reads copied registrations as those of new nodes; `keeps` reads them unchanged.
    `left_out` are profiles with an unknown vendor, which are ignored entirely.
    """

    families: Mapping[str, DeviceFamily]
    profiles: tuple[DeviceProfile, ...]
    left_out: tuple[DeviceProfile, ...]
    judge: DeviceEvaluator
    resets: NodeInspector
    keeps: NodeInspector
    bounds: SimulationBounds

    def inspector(self, *, keeps_dynamic: bool) -> NodeInspector:
        """Return the node inspector. With `keeps_dynamic`, registrations are used unchanged."""
        return self.keeps if keeps_dynamic else self.resets


def build_context(
    config: DeviceConfig | None = None,
    policies: PlacementPolicies = DEFAULT_POLICIES,
    *,
    profiles: Sequence[DeviceProfile] = (),
    node_selector: Mapping[str, str] | None = None,
    bounds: SimulationBounds = DEFAULT_BOUNDS,
) -> SimulationContext:
    """Build the context. Raises an error for an invalid device configuration."""
    families = build_families(config, policies)
    # Workload-aware policies are fed no pods, so results never depend on earlier requests.
    evaluator = DeviceEvaluator(
        families,
        DeviceOnlyPolicies({name: factory(families) for name, factory in POLICIES.items()}),
        unsupported=unsupported_resources(config),
    )
    usable = tuple(profile for profile in profiles if not unknown_vendor_error(profile, families))

    def build_inspector(*, keeps_dynamic: bool) -> NodeInspector:
        resolver = InventoryResolver(
            families,
            usable,
            node_selector=node_selector,
            keeps_dynamic=keeps_dynamic,
            splitter=register.split_ids,
        )
        return NodeInspector(
            resolver, evaluator, lambda text: read_simulated_pods(text, DecodeCache())
        )

    return SimulationContext(
        families=families,
        profiles=usable,
        left_out=tuple(profile for profile in profiles if profile not in usable),
        judge=evaluator,
        resets=build_inspector(keeps_dynamic=False),
        keeps=build_inspector(keeps_dynamic=True),
        bounds=bounds,
    )
