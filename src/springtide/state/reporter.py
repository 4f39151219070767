"""Who looks on while a question is answered: how far the work is, and what is told beside the answer."""

from typing import Final

import msgspec

from springtide.base.progress import NullProgress, ProgressReporter
from springtide.base.verbosity import NullLogger, VerboseLogger
from springtide.wire.documents import DecodedInput


class Reporter(msgspec.Struct, frozen=True):
    """Whom to tell; nobody unless given."""

    progress: ProgressReporter = NullProgress()
    tell: VerboseLogger = NullLogger()


NULL_REPORTER: Final = Reporter()


def describe_input(found: DecodedInput) -> str:
    """Return how much there is to look at."""
    pods = len(found.pods) + len(found.manifests)
    return f"Looking at {len(found.nodes):,} nodes and {pods:,} pods"
