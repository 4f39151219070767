"""Decides from the text of a file that does not parse whether a result could depend on it."""

import re
from typing import Final

from springtide.wire.configurations import SCHEDULER_GROUP, SCHEDULER_KIND
from springtide.wire.k8s.kinds import API_KINDS, group_of
from springtide.wire.k8s.pool_kinds import is_pool_kind
from springtide.wire.k8s.unknown_workloads import misspelling

_USED: Final = {kind.key for kind in API_KINDS} | {(SCHEDULER_GROUP, SCHEDULER_KIND)}
_USED_CUSTOM_GROUPS: Final = frozenset(group for group, _ in _USED if "." in group)
_REFERENCE: Final = rb"(?:ownerReferences|involvedObject|regarding|related|subjects|[a-z]\w*Ref)"
_REFERENCES: Final = re.compile(
    rb"""(?m)\b%s"?: *+(?:\[[^\[\]]*+\]|\{[^{}]*+\})|^( *+)%s:\r?(?>\n\1(?: |- ).*)++"""
    % (_REFERENCE, _REFERENCE)
)
# A template can produce any kind, and the others are fields of workloads, nodes and node groups.
_SUSPECT: Final = re.compile(rb"""\{\{|\{%|\b(?:containers?|allocatable|maxSize)["']?\s*:""")
_SEPARATOR: Final = re.compile(rb"(?m)^---")
_CONTENT: Final = re.compile(rb"(?m)^\s*+[^#]")


def unused_kinds(data: bytes) -> set[str]:
    """Return the kinds in a file if it holds nothing but objects that no command reads."""
    if _SUSPECT.search(data):
        return set()
    documents = filter(_CONTENT.search, _SEPARATOR.split(_REFERENCES.sub(b"", data)))
    unused: set[str] = set()
    for document in documents:
        kinds = _document_kinds(document)
        if not kinds:
            return set()
        unused |= kinds
    return unused


def _document_kinds(document: bytes) -> set[str]:
    kinds = _values(document, b"kind")
    groups = {group_of(version) for version in _values(document, b"apiVersion")}
    is_typed_list = any(kind.endswith("List") and kind != "List" for kind in kinds)
    # What is cut off from a list of mixed kinds is unknown.
    if "List" in kinds or (_values(document, b"items") and not is_typed_list):
        return set()
    kinds = {kind.removesuffix("List") for kind in kinds}
    if not groups or any(_is_used(group, kind) for group in groups for kind in kinds):
        return set()
    # The operator of a custom resource that is yet to be created may start pods for it.
    is_custom = any("." in group and not group.endswith(".k8s.io") for group in groups)
    is_manifest = _values(document, b"spec") and not _values(document, b"uid|resourceVersion")
    return set() if is_custom and is_manifest else kinds


def _values(document: bytes, field: bytes) -> set[str]:
    """Return the first word after each occurrence of a field."""
    pattern = rb"""\b(?:%s)["']?[ \t]*:[ \t]*["']?([\w./-]{0,200})""" % field
    return {value.decode() for value in re.findall(pattern, document)}


def _is_used(group: str, kind: str) -> bool:
    return (
        not kind[:1].isupper()
        or (group, kind) in _USED
        or group in _USED_CUSTOM_GROUPS
        or is_pool_kind(group, kind)
        or misspelling(group, kind) is not None
    )
