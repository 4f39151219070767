"""A cluster as one document that can be handed to others.

`objects` selects the objects and `trimming` removes sensitive fields. `anonymous` applies the
allowlists in `fields` and `words`, with pseudonyms from `names`, after a first pass in `survey`.
`labels`, `devices` (annotations) and `expressions` (CEL) handle text that has a format of its own.
"""

from springtide.wire.snapshot.anonymous import anonymised
from springtide.wire.snapshot.names import Names
from springtide.wire.snapshot.objects import Found, Object, found
from springtide.wire.snapshot.trimming import trimmed

__all__ = ["Found", "Names", "Object", "anonymised", "found", "trimmed"]
