"""Runs `springtide snapshot` and writes its output."""

import gzip
import os
import sys
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.snapshot import SnapshotOptions, SnapshotResult, run
from springtide.base.escaping import escape_lines
from springtide.base.formatting import pluralize
from springtide.cli.flags import Flags
from springtide.cli.input import InputFlags, read_files
from springtide.cli.options import STDIN
from springtide.cli.output.formats import as_documents
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.stderr import write_error
from springtide.edge.files import read, write
from springtide.edge.machine import random_bytes
from springtide.state.present import present_s
from springtide.wire import snapshot_marker
from springtide.wire.documents import InputDecoder, decode
from springtide.wire.k8s.api_resources import RESOURCES
from springtide.wire.source import InputSource

KEY_VARIABLE: Final = "SPRINGTIDE_ANONYMISE_KEY"
"""Set it to get the same pseudonyms in later snapshots."""

KEY_BYTES: Final = 32


class SnapshotFlags(Flags, frozen=True):
    input: InputFlags
    output: str
    output_file: str
    anonymise: bool
    keep_arguments: bool
    verbosity: int


def save(flags: SnapshotFlags) -> None:
    """Write the snapshot, and print a summary to standard error."""
    sources, is_partial = _sources(flags)
    snapshot = run(
        sources,
        SnapshotOptions(
            keeps_arguments=flags.keep_arguments,
            key=_key() if flags.anonymise else None,
            # A fixed key promises the same names in later snapshots, which ranks would break.
            keeps_order=not os.environ.get(KEY_VARIABLE),
            is_partial=is_partial,
        ),
    )
    data, path = snapshot.data, flags.output_file
    if flags.output == "yaml":
        data = f"{as_documents([msgspec.json.decode(data)], 'yaml')}\n".encode()
    if path == STDIN:
        sys.stdout.buffer.write(escape_lines(data.decode()).encode())
    else:
        # Omit the timestamp, so that the output is reproducible.
        write(path, gzip.compress(data, mtime=0) if path.endswith(".gz") else data)
    for note in snapshot.notes:
        write_error(note)
    write_error(_summary(snapshot, path))


def _sources(flags: SnapshotFlags) -> tuple[list[InputSource], bool]:
    """Return the sources, and whether objects that could not be listed may be pending."""
    paths, cluster = flags.input.resolve()
    load = partial(read, stdin=sys.stdin.buffer)
    if cluster is not None and cluster.fallback_for:
        files, cluster = read_files(paths, cluster, InputDecoder(), load)
    else:
        files = load(paths)
    if cluster is None:
        return [*files, *_time_of_files(files)], False
    # Imported late: the Kubernetes client is slow to load.
    from springtide.cli import cluster_input  # noqa: PLC0415

    with open_reporter(flags.verbosity) as reporter:
        dump = cluster_input.read(cluster, RESOURCES, reporter=reporter, with_events=True)
    sources, warnings = cluster_input.published_sources(files, dump, cluster)
    for note in (*cluster_input.notes(dump), *warnings):
        write_error(f"Warning: {note}")
    marker = _time_source(dump.read_at_s, dump.forbidden_kinds)
    return [*sources, marker], any(cluster_input.problems(dump))


def _time_of_files(files: Sequence[InputSource]) -> list[InputSource]:
    """Return the present of a dump if its events set it, because a snapshot drops some or all."""
    try:
        decoded = decode(files)
    except Exception:  # noqa: BLE001 - a snapshot is how users report a crash
        return []
    now_s = present_s(decoded)
    return [] if now_s == present_s(replace(decoded, events={})) else [_time_source(now_s)]


def _time_source(unix_s: float, forbidden_kinds: Collection[str] = ()) -> InputSource:
    marker = snapshot_marker.time_object(unix_s, forbidden_kinds)
    return InputSource("time", msgspec.json.encode(marker))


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
