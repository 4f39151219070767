"""Progress and verbose logging for a running command."""

from typing import Final

import msgspec

from springtide.base.progress import NullProgress, ProgressReporter
from springtide.base.verbosity import NullLogger, VerboseLogger
from springtide.wire.documents import DecodedInput


class Reporter(msgspec.Struct, frozen=True):
    """A progress indicator and a verbose logger (`tell`); both default to no-ops."""

    progress: ProgressReporter = NullProgress()
    tell: VerboseLogger = NullLogger()


NULL_REPORTER: Final = Reporter()


def describe_input(decoded: DecodedInput) -> str:
    """Return the progress message for an input."""
    pods = len(decoded.pods) + len(decoded.manifests)
    return f"Evaluating {len(decoded.nodes):,} nodes and {pods:,} pods"
