"""Settings of the extender server, as opposed to those of the scheduler inside it."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.state.registry import PlacementPolicies

MIB: Final = 1 << 20


class ExtenderDeadlines(msgspec.Struct, frozen=True, kw_only=True):
    """Timeouts in seconds.

    - `request_s`: one API request
    - `bind_s`: a bind, including the wait for the node lock
    - `ready_s`: a request's wait for cache sync
    - `body_s`: receiving a request body
    - `leave_s`: continued service at shutdown, while the failed readiness propagates
    - `drain_s`: finishing in-flight requests after that
    """

    request_s: float = 10.0
    bind_s: float = 29.0
    ready_s: float = 20.0
    body_s: float = 60.0
    leave_s: float = 0.0
    drain_s: float = 25.0


class ExtenderLimits(msgspec.Struct, frozen=True, kw_only=True):
    """Size and concurrency limits.

    `body_bytes` limits one filter body, `bodies_bytes` all bodies in flight, and `requests`
    concurrent API requests.
    """

    body_bytes: int = 128 * MIB
    review_bytes: int = 7 * MIB
    bodies_bytes: int = 384 * MIB
    requests: int = 64
    commands: int = 100_000


class PlacementSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The policies and device configuration, which `/v1/why` also needs."""

    policies: PlacementPolicies = PlacementPolicies()
    device_config: Mapping[str, object] | None = None


class ExtenderSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Settings of one extender.

    `component` is the event source. `pod_name` and `pod_namespace` identify this pod and enable
    role labels. `needs_client_certificate` requires mTLS except for probes. `keeps_profiles`
    enables the DeviceProfile controller.
    """

    component: str = "springtide"
    pod_name: str = ""
    pod_namespace: str = ""
    replica_labels: str = "app.kubernetes.io/component=hami-scheduler"
    needs_client_certificate: bool = False
    keeps_profiles: bool = False
    legacy_metrics: bool = False
    deadlines: ExtenderDeadlines = ExtenderDeadlines()
    sizes: ExtenderLimits = ExtenderLimits()
    choosing: PlacementSettings = PlacementSettings()
