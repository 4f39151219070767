"""Where a document came from: bytes with a name that people recognise."""

import msgspec


class Source(msgspec.Struct, frozen=True, gc=False):
    """One file, or standard input, in memory.

    `is_discovered` marks a file that was found in a directory, so it may be unrelated to Kubernetes.
    `unread_reason` is set for a directory entry that was not read although it may hold objects.
    """

    name: str
    data: bytes
    is_discovered: bool = False
    unread_reason: str = ""
