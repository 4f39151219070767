"""Released names that nothing in the package uses any more."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Final

from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.unschedulable import LIMIT, GroupEvaluation, GroupRejections
from springtide.model.rejection import Rejection

HEADROOM_CLAIMS: Final = "it claims devices (resourceClaims), which headroom does not evaluate"
LAYOUT_WORD_MIN: Final = 16
TLS_SHUTDOWN_S: Final = 0.25
UNLIMITED_GROUP: Final = Rejection(rule=LIMIT, reasons=())


def count_rejections(
    evaluated: Sequence[tuple[PodBatch, Sequence[GroupEvaluation]]],
) -> GroupRejections:
    """Return each group's rejections with the number of pods affected."""
    counts: dict[str, Counter[Rejection]] = defaultdict(Counter)
    for batch, results in evaluated:
        for result in results:
            own = counts[result.name]
            if result.rejection is not None:
                own[result.rejection] += len(batch.pods)
    return tuple((name, tuple(own.most_common())) for name, own in counts.items())
