"""Vendor-independent codecs for HAMi's annotations.

`containers` handles pod allocations, `register` and `colon` node registrations, `links` topology
scores, and `mig` MIG reservations. Decoders raise `MalformedAnnotationError` with HAMi's messages.
"""

from springtide.wire.hami.errors import MalformedAnnotationError

__all__ = ["MalformedAnnotationError"]
