"""How much each request shape counts in a node's score.

A shape's pod count is adjusted for its size, and for the scarcity of the devices that it can use.
The exponents were tuned on the public trace, with other seeds than the reported results.
"""

from typing import Final

import numpy as np

from springtide.model.columns import Float64, Int64
from springtide.policies.fragmentation.device_utility import MILLI, DeviceUtility

SHARE_MIN_MILLI: Final = 100
"""Smaller shares count as this one, so that a few tiny pods do not outweigh all others."""
DEVICE_COUNT_EXPONENT: Final = 0.25
"""A higher value keeps more nodes empty for multi-device pods, but packs a full cluster worse."""
SCARCITY_EXPONENT: Final = 1.5
SCARCITY_MAX: Final = 256
RESOLUTION: Final = 256
"""Weights are multiples of 1/RESOLUTION, so that floating-point sums are exact."""


def shape_weights(utility: DeviceUtility, supply: Int64) -> tuple[Float64, Float64]:
    """Return each shape's weight and scarcity factor, given the device count per kind.

    The weights add up to about the pod count. Scarcity is 1 for a shape that fits all useful
    devices. It is a power of two, so that adding a node rarely invalidates cached scores.
    """
    fits, counts, needs = utility.on_idle_devices(len(supply))
    fits &= supply[:, None] > 0
    eligible = supply @ fits
    count = (counts * fits).max(axis=0, initial=1).astype(np.float64)
    share = np.where(eligible, (needs * fits).max(axis=0) / count, MILLI)
    # The same free capacity serves more pods of a smaller share.
    weights = utility.weights * count**DEVICE_COUNT_EXPONENT / np.maximum(share, SHARE_MIN_MILLI)
    weights = np.rint(weights / weights.sum() * utility.weight * RESOLUTION) / RESOLUTION
    ratio = np.where(eligible, supply @ fits.any(axis=1) / np.maximum(eligible, 1), 1)
    scarcity = np.exp2(np.rint(SCARCITY_EXPONENT * np.log2(ratio)))
    return weights, np.minimum(scarcity, SCARCITY_MAX)
