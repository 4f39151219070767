"""HPA cases shared by the fake and the real controller.

E is the expected replica count and S the highest stateful index, in milli-units; None is a missing
metric. Each case is one sync without history.
"""

from typing import Final, Literal

import msgspec

from tests.support.fakes.kubernetes.hpa import Autoscaler
from tests.support.fakes.kubernetes.hpa_behavior import DOWN, UP, Behavior, Bounds, Policy, Rules
from tests.support.fakes.kubernetes.hpa_calculator import EXACT, Items, Metric, Scale, Tolerance

Kind = Literal["AverageValue", "Value"]
IMMEDIATE: Final = Rules(window_s=0.0, policies=(Policy(kind="Pods", value=100, period_s=1.0),))
UNLIMITED: Final = Behavior(up=IMMEDIATE, down=IMMEDIATE)
STABILIZED: Final = Behavior(up=IMMEDIATE, down=Rules(window_s=300.0, policies=IMMEDIATE.policies))
NO_SCALE_DOWN: Final = Behavior(
    up=IMMEDIATE, down=Rules(window_s=0.0, select="Disabled", policies=IMMEDIATE.policies)
)
DEFAULT_TOLERANCE: Final = Tolerance()


class HpaCase(msgspec.Struct, frozen=True, kw_only=True):
    """The input and expected result of one sync.

    `reason` is that of ScalingActive, or empty if the condition is not updated.
    """

    scale: Scale
    values: tuple[Items | None, ...]
    replicas: int
    reason: str = "ValidMetricFound"
    kind: Kind = "AverageValue"
    tolerance: Tolerance = EXACT
    bounds: Bounds = Bounds(minimum=1, maximum=50)
    behavior: Behavior = UNLIMITED


def scale_of(desired: int, current: int | None = None, *, ready: int = 0) -> Scale:
    """Return a scale; current replicas default to desired."""
    return Scale(desired=desired, current=desired if current is None else current, ready=ready)


def items_of(replicas: float) -> Items:
    """Return the items of a metric that has a single value."""
    return (round(replicas * 1000),)


FAILED: Final = "FailedGetExternalMetric"

ROWS: Final = {
    "H-1 an absolute number": HpaCase(scale=scale_of(4), values=(items_of(12),), replicas=12),
    "H-2 a value is multiplied by ready pods": HpaCase(
        scale=scale_of(4, ready=4), values=(items_of(12),), kind="Value", replicas=48
    ),
    "H-3 two items are summed": HpaCase(scale=scale_of(8), values=((8000, 8000),), replicas=16),
    "H-4 a fraction rounds up": HpaCase(scale=scale_of(8), values=((10_001,),), replicas=11),
    "H-5 a tenth swallows one of ten": HpaCase(
        scale=scale_of(10), values=(items_of(11),), tolerance=DEFAULT_TOLERANCE, replicas=10
    ),
    "H-5 two of ten are reached": HpaCase(
        scale=scale_of(10), values=(items_of(12),), tolerance=DEFAULT_TOLERANCE, replicas=12
    ),
    "H-6 a pod that starts is scaled in": HpaCase(
        scale=scale_of(14, 13), values=(items_of(14),), tolerance=DEFAULT_TOLERANCE, replicas=13
    ),
    "H-6 a window keeps it": HpaCase(
        scale=scale_of(14, 13),
        values=(items_of(14),),
        tolerance=DEFAULT_TOLERANCE,
        behavior=STABILIZED,
        replicas=14,
    ),
    "H-6 exactness keeps it": HpaCase(scale=scale_of(14, 13), values=(items_of(14),), replicas=14),
    "H-7 a pod that goes is replaced": HpaCase(
        scale=scale_of(10, 11), values=(items_of(10),), tolerance=DEFAULT_TOLERANCE, replicas=11
    ),
    "H-7 exactness lets it go": HpaCase(
        scale=scale_of(10, 11), values=(items_of(10),), replicas=10
    ),
    "H-8 the highest that holds state is the floor": HpaCase(
        scale=scale_of(12), values=(items_of(10), items_of(12)), replicas=12
    ),
    "H-9 a fault keeps it from shrinking": HpaCase(
        scale=scale_of(12), values=(None, items_of(8)), replicas=12, reason=FAILED
    ),
    "H-9 it grows in spite of a fault": HpaCase(
        scale=scale_of(12), values=(None, items_of(14)), replicas=14
    ),
    "H-9 two faults keep it": HpaCase(
        scale=scale_of(12), values=(None, None), replicas=12, reason=FAILED
    ),
    "H-10 a zero is a number like any other": HpaCase(
        scale=scale_of(6),
        values=(items_of(0), items_of(0)),
        bounds=Bounds(minimum=2, maximum=50),
        replicas=2,
    ),
    "H-11 somebody has switched it off": HpaCase(
        scale=scale_of(0), values=(items_of(5),), replicas=0, reason="ScalingDisabled"
    ),
    "H-12 a maximum that is lowered counts at once": HpaCase(
        scale=scale_of(12),
        values=(items_of(12), items_of(12)),
        bounds=Bounds(minimum=1, maximum=8),
        behavior=STABILIZED,
        replicas=8,
        reason="",
    ),
    "H-13 it grows by four or doubles": HpaCase(
        scale=scale_of(2), values=(items_of(20),), behavior=Behavior(up=UP, down=DOWN), replicas=6
    ),
    "H-14 it shrinks by one": HpaCase(
        scale=scale_of(12),
        values=(items_of(10),),
        behavior=Behavior(
            up=IMMEDIATE,
            down=Rules(window_s=0.0, policies=(Policy(kind="Pods", value=1, period_s=30.0),)),
        ),
        replicas=11,
    ),
    "H-15 nothing runs yet": HpaCase(scale=scale_of(1, 0), values=(items_of(5),), replicas=5),
    "H-16 a fraction more reaches past a tenth": HpaCase(
        scale=scale_of(12), values=(items_of(10.001),), tolerance=DEFAULT_TOLERANCE, replicas=11
    ),
    "H-17 one more reaches past a tenth": HpaCase(
        scale=scale_of(10), values=(items_of(12),), tolerance=DEFAULT_TOLERANCE, replicas=12
    ),
    "H-17 or it is held": HpaCase(
        scale=scale_of(10), values=(items_of(10),), tolerance=DEFAULT_TOLERANCE, replicas=10
    ),
    "R-45 shrinking is off until asked for": HpaCase(
        scale=scale_of(12), values=(items_of(4),), behavior=NO_SCALE_DOWN, replicas=12
    ),
}


def autoscaler_of(case: HpaCase) -> Autoscaler:
    names = ("E", "S")
    return Autoscaler(
        metrics=tuple(
            Metric(name=name, kind=case.kind) for name, _ in zip(names, case.values, strict=False)
        ),
        bounds=case.bounds,
        behavior=case.behavior,
        tolerance=case.tolerance,
    )
