"""What the autoscaler has learned from new nodes that did not serve their pods.

These records are stored in the status ConfigMap, so their fields are a format.
"""

from typing import Annotated

import msgspec

from springtide.base.taints import Taint

Seconds = Annotated[float, msgspec.Meta(ge=0, le=1e11)]


class TemplateCorrection(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What a real node had instead: labels (None if absent), more taints, and less of a resource."""

    labels: dict[str, str | None] = {}
    taints: tuple[Taint, ...] = ()
    allocatable_milli: dict[str, Annotated[int, msgspec.Meta(ge=0)]] = {}


class TemplateMismatch(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Until `until`, the group's template is corrected and the group adds no node for `workloads`.

    `source` is a digest of what described the group. `is_unexplained` means that the pods seem to
    fit `nodes`, but the scheduler has left them pending. Times are Unix seconds.
    """

    group: str
    nodes: Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]
    workloads: tuple[str, ...]
    message: str
    correction: TemplateCorrection = TemplateCorrection()
    is_unexplained: bool = False
    source: str
    since: Seconds
    until: Seconds


class ScaleUpChecks(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`expected` has, by group and workload, the time since which new nodes are meant for it."""

    expected: dict[str, dict[str, Seconds]] = {}
    mismatches: tuple[TemplateMismatch, ...] = ()
