"""Compares the keys that a server writes in any test with the list in `springtide.state.marks`."""

from fnmatch import fnmatchcase
from functools import cache

from springtide.state.marks import CREATED_PODS, LASTING_KEYS, MARKS

UNLISTED = set()
"""A fixture checks this after each test, because a server would log an exception and go on."""


@cache
def is_listed(server, kind, key):
    marks = (mark for mark in MARKS if mark.server == server and kind in mark.kinds)
    lasting = (item for item in LASTING_KEYS if (item.writer, item.kind) == (server, kind))
    return any(key in {mark.key, *mark.covers} for mark in marks) or any(
        fnmatchcase(key, pattern) for item in lasting for pattern in item.patterns.split()
    )


def note_keys(server, target, *patches):
    if server:
        keys = (key for patch in patches for key, text in (patch or {}).items() if text is not None)
        writes = ((server, target.resource.kind, key) for key in keys)
        UNLISTED.update(write for write in writes if not is_listed(*write))


def note_own_pod(server, metadata):
    name, labels = metadata["name"], metadata.get("labels", {})
    is_marked = any(is_listed(server, "Pod", key) for key in metadata.get("annotations", ()))
    if server and not is_marked and not any(own.include(name, labels) for own in CREATED_PODS):
        UNLISTED.add((server, "Pod", name))
