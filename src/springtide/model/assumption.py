"""Tells the notes that an answer may not depend on from those that are always printed."""

from collections.abc import Mapping

import msgspec


class Assumption(msgspec.Struct, frozen=True):
    """What a note assumes of new nodes or pods. Only an answer that relies on them uses it.

    `subjects` has, for each group or pod key that it concerns, the name by which the note refers to
    it, such as that of its pool. Without subjects, the note is background that no answer depends on.
    """

    statement: str = ""
    subjects: Mapping[str, str] = {}
