"""The result of `springtide doctor`."""

from typing import Literal

import msgspec

Check = Literal[
    "versions", "availability", "permissions", "webhook", "certificates", "autoscaler",
    "metrics-adapter", "configuration", "registration", "vendors", "managed-resources", "locks",
    "allocations", "pending-pods", "incomplete", "schedulers", "marks", "kueue",
]  # fmt: skip


class Finding(msgspec.Struct, frozen=True, order=True):
    """A problem with one object, and how to fix it."""

    check: Check
    object: str
    message: str
    remedy: str


class DoctorReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`notes` need no action. `used_notes` are those that the text shows.

    The others say how a component that is not installed would get along with the cluster, which
    matters only before the first installation.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["DoctorReport"] = "DoctorReport"
    kubernetes_version: str
    nodes: int
    components: tuple[str, ...]
    findings: tuple[Finding, ...]
    notes: tuple[str, ...]
    used_notes: tuple[str, ...] = ()
