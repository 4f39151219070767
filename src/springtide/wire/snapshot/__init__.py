"""Shareable cluster snapshots.

`objects` selects the objects and `redaction` removes sensitive fields. `anonymizer` applies the
allowlists in `fields` and `words`, using `pseudonyms`, after a first pass in `survey`.
`annotation_rules` and `expressions` (CEL) handle text that has its own format.
Between these steps, the objects are text in an `object_list`.
"""

from springtide.wire.snapshot.anonymizer import anonymize_objects
from springtide.wire.snapshot.object_list import ObjectList
from springtide.wire.snapshot.objects import Object, ObjectSelector, Selection
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from springtide.wire.snapshot.redaction import redact_object

__all__ = [
    "Object",
    "ObjectList",
    "ObjectSelector",
    "Pseudonyms",
    "Selection",
    "anonymize_objects",
    "redact_object",
]
