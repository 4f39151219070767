"""What the user asks `replicas inject` for."""

from typing import Final

import msgspec

from springtide.base.errors import SpringtideError
from springtide.replicas.apps.manifests.options import ManifestOptions
from springtide.replicas.wire.workloads import Manifest

INJECTED: Final = "springtide.io/injected-for"
"""On an added object: `v1/KIND/NAME` of its workload. A later run replaces these objects."""


class InjectError(SpringtideError):
    """The options do not fit the input; the message gives the remedy."""


class InjectRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Without `config`, the sidecar runs in the light mode. `workload` is NAME or KIND/NAME."""

    image: str
    drain_s: int | None = None
    workload: str = ""
    server: str = ""
    metrics_urls: tuple[str, ...] = ()
    gauges: tuple[str, ...] = ()
    drain_url: str = ""
    config: Manifest | None = None
    options: ManifestOptions = ManifestOptions()
    writes_cost: bool = True
    has_proxy: bool = False
    patches: tuple[Manifest, ...] = ()
    target_load: float | None = None
    replicas_min: int | None = None
    replicas_max: int | None = None
    down_window_s: int | None = None

    @property
    def leader_scales(self) -> bool:
        if self.config is None:
            return False
        return self.target_load is not None or self.config.value.get("scaler") == "leader"

    @property
    def needs_role(self) -> bool:
        """Whether the sidecar cannot work without it. Otherwise only the deletion cost needs it."""
        return self.config is not None or bool(self.drain_url)

    @property
    def names_page(self) -> bool:
        return bool(self.metrics_urls) or self.configures("application", "requests", "url")

    @property
    def names_gauges(self) -> bool:
        return bool(self.gauges) or self.configures("application", "requests", "gauges")

    def configures(self, *path: str) -> bool:
        """Return whether the configuration sets this field."""
        value: object = self.config and self.config.value
        for name in path:
            value = value.get(name) if isinstance(value, dict) else None
        return bool(value)
