"""Shareable cluster snapshots.

`objects` selects the objects and `redaction` removes sensitive fields. `anonymizer` applies the
allowlists in `fields` and `words`, using `pseudonyms`, after a first pass in `survey`.
`annotation_rules` and `expressions` (CEL) handle text that has its own format.
"""

from springtide.wire.snapshot.anonymizer import anonymize_objects
from springtide.wire.snapshot.objects import Object, select_objects
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from springtide.wire.snapshot.redaction import redact_object

__all__ = ["Object", "Pseudonyms", "anonymize_objects", "redact_object", "select_objects"]
