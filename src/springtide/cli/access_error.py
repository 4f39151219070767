"""The error after which `why` falls back to the user's own namespace."""

from collections.abc import Sequence

from springtide.cli.exit_codes import DENIED, CommandError
from springtide.wire.source import InputSource


class ClusterWideError(CommandError):
    """Nodes or pods may not be listed in the whole cluster. `files` can be decoded again."""

    def __init__(self, message: str, files: Sequence[InputSource]) -> None:
        super().__init__(message, DENIED)
        self.files = files
