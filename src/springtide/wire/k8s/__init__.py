"""Decodes Kubernetes API objects into model records.

`schema` declares the fields in use, `decode_cache` converts repeated fragments once, and `kinds`
is the table of API kinds. `objects` collects whole lists and isolates invalid items. `decode_node`
and `decode_pod` decode a single object.
"""

from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.decoders import decode_node, decode_pod
from springtide.wire.k8s.objects import ObjectCollector

__all__ = ["DecodeCache", "ObjectCollector", "decode_node", "decode_pod"]
