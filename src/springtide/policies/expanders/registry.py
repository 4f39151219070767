"""Builds expander chains from their names."""

from collections.abc import Sequence

from springtide.base.clock import Rng
from springtide.base.errors import SpringtideError
from springtide.engine.scaleup.expander import Expander
from springtide.policies.expanders.basic import (
    LeastNodesExpander,
    MostPodsExpander,
    PriorityExpander,
    RandomExpander,
)
from springtide.policies.expanders.price import PriceExpander, PriceModel
from springtide.policies.expanders.waste import LeastWasteExpander

EXPANDER_NAMES = (
    LeastWasteExpander.name,
    PriceExpander.name,
    PriorityExpander.name,
    MostPodsExpander.name,
    LeastNodesExpander.name,
    RandomExpander.name,
)


class InvalidExpanderError(SpringtideError):
    """An expander is unknown, duplicated, or listed after `random`."""


def build_expanders(names: Sequence[str], *, prices: PriceModel, rng: Rng) -> tuple[Expander, ...]:
    """Return the named expanders in order, or raise InvalidExpanderError."""
    expanders: dict[str, Expander] = {
        LeastWasteExpander.name: LeastWasteExpander(),
        PriceExpander.name: PriceExpander(prices),
        PriorityExpander.name: PriorityExpander(),
        MostPodsExpander.name: MostPodsExpander(),
        LeastNodesExpander.name: LeastNodesExpander(),
        RandomExpander.name: RandomExpander(rng),
    }
    for position, name in enumerate(names):
        if name not in expanders:
            raise InvalidExpanderError(
                f"expander {name!r} does not exist: use {', '.join(EXPANDER_NAMES)}"
            )
        if name in names[:position]:
            raise InvalidExpanderError(f"expander {name!r} is listed twice: remove the duplicate")
        if name == RandomExpander.name and position != len(names) - 1:
            raise InvalidExpanderError("expander 'random' leaves one option: put it last")
    return tuple(expanders[name] for name in names)
