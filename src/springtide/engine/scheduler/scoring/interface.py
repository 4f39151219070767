"""The score plugin interface.

A plugin returns scores, skips the pod (PreScore's Skip status), or fails, which aborts the attempt.
"""

from typing import Final, Protocol, TypeAlias

import msgspec

from springtide.engine.scheduler.framework.interface import PluginFailure, RowSelection
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Int64
from springtide.model.ledger import Ledger

SCORE_MAX: Final = 100


class RowScores(msgspec.Struct, frozen=True):
    """Raw and normalized scores, in the order of the selected rows."""

    raw: Int64
    normalized: Int64


class ScoreSkip(msgspec.Struct, frozen=True):
    """The plugin does not apply to this pod."""


UNSCORED: Final = ScoreSkip()

ScoreResult: TypeAlias = RowScores | ScoreSkip | PluginFailure


class ScorePlugin(Protocol):
    @property
    def name(self) -> str:
        """Return the upstream plugin name."""
        ...

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        """Score the selected rows, which must be feasible."""
        ...


def unnormalized(raw: Int64) -> RowScores:
    """Wrap scores that are already between 0 and 100."""
    return RowScores(raw, raw)


def normalize(raw: Int64, *, reverse: bool = False) -> RowScores:
    """Scale scores so that the highest is 100, or 0 with `reverse`."""
    highest = int(raw.max(initial=0))
    if highest == 0:
        return RowScores(raw, raw + SCORE_MAX if reverse else raw)
    scaled = SCORE_MAX * raw // highest
    return RowScores(raw, SCORE_MAX - scaled if reverse else scaled)
