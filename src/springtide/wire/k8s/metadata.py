"""Reads the metadata that objects of all kinds share."""

from functools import lru_cache
from typing import Final

from springtide.model.pod import Owner
from springtide.wire.k8s import schema

DEFAULT_NAMESPACE: Final = "default"


def to_owner(metadata: schema.Metadata) -> Owner | None:
    """Return the controller of an object, None if it has none."""
    for reference in metadata.owner_references:
        if reference.controller:
            return _interned_owner(reference.kind, reference.name, reference.uid)
    return None


@lru_cache(maxsize=1024)
def _interned_owner(kind: str, name: str, uid: str) -> Owner:
    return Owner(kind=kind, name=name, uid=uid)
