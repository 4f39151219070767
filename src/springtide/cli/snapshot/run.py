"""Runs `springtide snapshot` and writes its output."""

import gzip
import io
import os
import sys
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from itertools import batched
from typing import Final

import msgspec

from springtide.apps.snapshot import SnapshotOptions, SnapshotResult, run
from springtide.base.escaping import escape_lines
from springtide.base.formatting import pluralize
from springtide.cli.flags import Flags
from springtide.cli.input import InputFlags, read_files
from springtide.cli.options import STDIN
from springtide.cli.output.formats import as_documents
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.stderr import write_error
from springtide.edge.files import read, read_lazily, write, write_parts
from springtide.edge.machine import random_bytes
from springtide.wire import snapshot_marker
from springtide.wire.documents import InputDecoder
from springtide.wire.k8s.api_resources import RESOURCES
from springtide.wire.source import InputSource

KEY_VARIABLE: Final = "SPRINGTIDE_ANONYMISE_KEY"
"""Set it to get the same pseudonyms in later snapshots."""

KEY_BYTES: Final = 32
_YAML_PART_OBJECTS: Final = 100


class SnapshotFlags(Flags, frozen=True):
    input: InputFlags
    output: str
    output_file: str
    anonymise: bool
    keep_arguments: bool
    verbosity: int


class _List(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    api_version: str
    kind: str
    items: list[msgspec.Raw]


def save(flags: SnapshotFlags) -> None:
    """Write the snapshot, and print a summary to standard error."""
    sources, is_partial = _sources(flags)
    snapshot = run(
        _drain(sources),
        SnapshotOptions(
            keeps_arguments=flags.keep_arguments,
            key=_key() if flags.anonymise else None,
            # A fixed key promises the same names in later snapshots, which ranks would break.
            keeps_order=not os.environ.get(KEY_VARIABLE),
            is_partial=is_partial,
        ),
    )
    path = flags.output_file
    _write(
        _yaml_parts(snapshot.data) if flags.output == "yaml" else io.BytesIO(snapshot.data), path
    )
    for note in snapshot.notes:
        write_error(note)
    write_error(_summary(snapshot, path))


def _drain(sources: deque[InputSource]) -> Iterator[InputSource]:
    """Hand over the sources, so that each is freed once it has been read."""
    while sources:
        yield sources.popleft()


def _yaml_parts(data: bytes) -> Iterator[bytes]:
    """Convert a few objects at a time, because PyYAML needs many times the memory of its text."""
    document = msgspec.json.decode(data, type=_List)
    head = {"apiVersion": document.api_version, "kind": document.kind}
    if not document.items:
        yield f"{as_documents([{**head, 'items': []}], 'yaml')}\n".encode()
    for number, items in enumerate(batched(document.items, _YAML_PART_OBJECTS, strict=False)):
        text = as_documents([{**head, "items": list(map(msgspec.json.decode, items))}], "yaml")
        if number > 0:
            _, _, text = text.partition("\nitems:\n")
        yield f"{text}\n".encode()


def _write(parts: Iterable[bytes], path: str) -> None:
    """Write text that comes in whole lines."""
    if path == STDIN:
        for part in parts:
            sys.stdout.buffer.write(escape_lines(part.decode()).encode())
    elif path.endswith(".gz"):
        compressed = io.BytesIO()
        # Omit the timestamp, so that the output is reproducible.
        with gzip.GzipFile(fileobj=compressed, mode="wb", mtime=0) as file:
            file.writelines(parts)
        write(path, compressed.getvalue())
    else:
        write_parts(path, parts)


def _sources(flags: SnapshotFlags) -> tuple[deque[InputSource], bool]:
    """Return the sources, and whether objects that could not be listed may be pending."""
    paths, cluster = flags.input.resolve()
    if cluster is None:
        return deque(read_lazily(paths, sys.stdin.buffer)), False
    # These files may be decoded more than once, so none is left to be read in parts.
    load = partial(read, stdin=sys.stdin.buffer)
    if cluster.fallback_for:
        files, cluster = read_files(paths, cluster, InputDecoder(), load)
    else:
        files = load(paths)
    if cluster is None:
        return deque(files), False
    # Imported late: the Kubernetes client is slow to load.
    from springtide.cli import cluster_input  # noqa: PLC0415

    with open_reporter(flags.verbosity) as reporter:
        dump = cluster_input.read(cluster, RESOURCES, reporter=reporter, with_events=True)
    sources, warnings = cluster_input.published_sources(files, dump, cluster)
    for note in (*cluster_input.notes(dump), *warnings):
        write_error(f"Warning: {note}")
    marker = snapshot_marker.time_object(dump.read_at_s, dump.forbidden_kinds)
    time = InputSource("time", msgspec.json.encode(marker))
    return deque([*sources, time]), any(cluster_input.problems(dump))


def _key() -> bytes:
    key = os.environ.get(KEY_VARIABLE, "")
    return key.encode() or random_bytes(KEY_BYTES)


def _summary(snapshot: SnapshotResult, output: str) -> str:
    destination = "" if output == STDIN else f" to {output}"
    saved = f"Saved {pluralize(snapshot.objects, 'object')}{destination}."
    if not snapshot.left_out:
        return saved
    return f"{saved} Omitted as irrelevant to scheduling: {_kinds(snapshot.left_out)}."


def _kinds(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{count} {kind}" for kind, count in counts.items())
