"""What the user asks `replicas inject` for."""

import msgspec

from springtide.base.errors import SpringtideError
from springtide.replicas.apps.manifests.options import ManifestOptions
from springtide.replicas.wire.workloads import Manifest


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
