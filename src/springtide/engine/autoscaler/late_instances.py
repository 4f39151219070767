"""Decides how far a group's target is raised for instances that started after their cancellation.

Such an instance cannot be told from one that the cloud has launched ahead of a replacement, for
which a higher target buys another. The limits of a scale-up therefore apply. A backoff does not:
the group is in one because of the launch that was cancelled.
"""

from collections.abc import Mapping

import msgspec
from msgspec.structs import replace

from springtide.engine.scaleup.inputs import ScaleUpOptions
from springtide.engine.scaleup.plan_types import PlanInput, SizedGroup
from springtide.engine.scaleup.planner import plan


class Correction(msgspec.Struct, frozen=True, kw_only=True):
    """A group's target is raised by `count`. If that is 0, `limit` says why."""

    group: str
    count: int
    limit: str = ""


def plan_corrections(inputs: PlanInput, late: Mapping[str, int]) -> list[Correction]:
    """Return a correction for each group that has `late` instances. `inputs` has no pods."""
    # The planner applies every limit when it raises groups to their minimum.
    groups = [_with_minimum(sized, late.get(sized.group.name, 0)) for sized in inputs.groups]
    options = ScaleUpOptions(raises_to_minimum=True)
    result = plan(replace(inputs, groups=groups, options=options), ())
    limits = {name: rejection.text for name, rejection in result.below_min}
    return [
        Correction(group=name, count=after - before, limit=limits.get(name, ""))
        for name, before, after in result.sizes
        if name in late
    ]


def _with_minimum(sized: SizedGroup, late: int) -> SizedGroup:
    minimum = 0
    if late:
        # A full group still asks for one node, so that the planner names its limit.
        minimum = sized.size + max(1, min(late, sized.group.max_size - sized.size))
    group = replace(sized.group, min_size=minimum, is_zero_or_max=False)
    return replace(sized, group=group, blocked_by=None)
