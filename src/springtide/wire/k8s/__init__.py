"""Kubernetes API objects: from their JSON to model records.

`schema` mirrors the few fields that count, `parts` converts equal parts once, `nodes`, `pods`,
`specs`, `between`, `preferences`, `resize` and `workloads` make the model records, `kinds` lists what is read,
and `objects` gathers whole lists and keeps the broken from harming the rest. `decode_node` and `decode_pod` read
a single object.
"""

from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.decoders import decode_node, decode_pod
from springtide.wire.k8s.objects import ObjectCollector

__all__ = ["DecodeCache", "ObjectCollector", "decode_node", "decode_pod"]
