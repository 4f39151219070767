"""A cluster as one document that can be handed to others.

`objects` selects the objects and `trimming` removes sensitive fields. `anonymous` applies the
allowlists in `fields` and `words`, with pseudonyms from `names`, after a first pass in `survey`.
`labels`, `devices` (annotations) and `expressions` (CEL) handle text that has a format of its own.
"""

from springtide.wire.snapshot.anonymizer import anonymize_objects
from springtide.wire.snapshot.objects import Object, select_objects
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from springtide.wire.snapshot.redaction import redact_object

__all__ = ["Object", "Pseudonyms", "anonymize_objects", "redact_object", "select_objects"]
