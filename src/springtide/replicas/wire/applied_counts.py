"""Removes `spec.replicas` from the copies that kubectl and Helm keep of an applied manifest.

Both tools delete a field that their copy has and the next manifest lacks, and the API server then
sets the count to 1. The functions raise `ValueError` for a copy that they cannot read.
"""

import gzip
import re
import zlib
from base64 import b64decode, b64encode
from copy import deepcopy
from typing import Any, Final, NamedTuple

import msgspec

from springtide.wire import yaml
from springtide.wire.errors import MalformedDocumentError

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_SEPARATOR: Final = re.compile(r"(?m)^(---(?:\s.*)??\n)")
_COUNT_LINE: Final = re.compile(r"(?m)^ +replicas:.*\n?")


class WorkloadName(NamedTuple):
    kind: str
    namespace: str
    name: str


def last_applied_without_count(annotation: str, workload: WorkloadName) -> str:
    """Return kubectl's annotation, unchanged if it has no count."""
    document = _decode(annotation.encode())
    if not _remove_count(document, workload):
        return annotation
    return f"{msgspec.json.encode(document).decode()}\n"


def release_without_count(data: str, workload: WorkloadName) -> str:
    """Return the key `release` of a Helm Secret, unchanged if it has no count.

    As in Helm's `encodeRelease`, it is compressed JSON in base64. The Secret encodes that again.
    """
    try:
        release = _decode(gzip.decompress(b64decode(b64decode(data))))
    except (OSError, EOFError, zlib.error) as error:
        raise ValueError(error) from error
    manifest = str(release.get("manifest", ""))
    parts = [_text_without_count(part, workload) for part in _SEPARATOR.split(manifest)]
    if "".join(parts) == manifest:
        return data
    release["manifest"] = "".join(parts)
    return b64encode(b64encode(gzip.compress(msgspec.json.encode(release), mtime=0))).decode()


def _text_without_count(text: str, workload: WorkloadName) -> str:
    """Return one YAML document. If the count has a line of its own, only that line goes."""
    if "replicas" not in text or workload.name not in text:
        return text
    wanted = deepcopy(_load(text))
    if not _remove_count(wanted, workload):
        return text
    for line in _COUNT_LINE.finditer(text):
        shorter = text[: line.start()] + text[line.end() :]
        try:
            if _load(shorter) == wanted:
                return shorter
        except ValueError:
            continue
    return f"{msgspec.json.format(msgspec.json.encode(wanted)).decode()}\n"


def _remove_count(document: object, workload: WorkloadName) -> bool:
    """Return whether the document is the workload, or a list with it, and had a count."""
    match document:
        case {"items": list(items)}:
            return any(_remove_count(item, workload) for item in items)
        case {"kind": workload.kind, "metadata": dict(metadata), "spec": dict(spec)}:
            namespace = metadata.get("namespace") or workload.namespace
            is_meant = (namespace, metadata.get("name")) == (workload.namespace, workload.name)
            if not is_meant or "replicas" not in spec:
                return False
            del spec["replicas"]
            return True
        case _:
            return False


def _decode(data: bytes) -> dict[str, Any]:
    try:
        return msgspec.json.decode(data, type=dict[str, Any])
    except msgspec.DecodeError as error:
        raise ValueError(error) from error


def _load(text: str) -> object:
    try:
        documents = yaml.load_documents(text.encode(), "the manifest", repeated=[])
    except MalformedDocumentError as error:
        raise ValueError(error) from error
    return documents[0].value if documents else None
