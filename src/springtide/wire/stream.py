"""Splits saved kubectl output and manifest files into JSON documents.

A source may hold JSON and YAML documents one after the other, mixed with kubectl's messages and with
the container logs of `kubectl cluster-info dump`. What is skipped is recorded, and is a blocking
problem if objects may be missing because of it.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.patterns import lazy_pattern
from springtide.model.problem import InputProblem
from springtide.wire import yaml_blocks
from springtide.wire.errors import InvalidDocumentError, MalformedDocumentError
from springtide.wire.json_errors import DECODE_ERRORS, end_of_first, malformed_json
from springtide.wire.origin import Origin
from springtide.wire.source import InputSource, is_json, list_layout, next_document, to_utf8
from springtide.wire.yaml import DEPTH_MAX, DuplicateKeys, YamlLimits

_COLLECTIONS: Final = (dict, list)
_NAMES_SHOWN: Final = 3
_LOCATED_BYTES_MAX: Final = 1 << 20
"""Errors in a larger JSON file have no line, so that its text need not be kept."""
_FLOW_START: Final = lazy_pattern(
    rb"""[\[\s]*+\{\s*+(?:"(?:apiVersion|kind)":\s*+(?!null))?[A-Za-z'#]"""
)
"""A map that opens with a bare word, a single quote or a comment, which JSON does not have."""
_YAML_NAMES: Final = (".yaml", ".yml", ".yaml.gz", ".yml.gz")
_ITEM_BYTES_MAX: Final = 16 << 20
_LIST_END: Final = b'], "kind": "List"}'
_RAW: Final = msgspec.json.Decoder(msgspec.Raw)
_LOGS: Final = re.compile(
    rb"\n==== START (logs for [^\n]* ====)(?:.*?==== END \1|(?P<truncated>.*))", re.DOTALL
)
_MESSAGE: Final = re.compile(
    rb"\n(?=\S)(?:Warning: |[IWE]\d{4} \d\d:|No resources found|\$ (?:kubectl|oc) |```"
    rb"|(?P<error>Error from server|error: (?:the server|You must)|Unable to connect to the server"
    rb"|The connection to the server))[^\r\n]*"
)
_WORKLOAD_FIELD: Final = lazy_pattern(
    rb"""(?i)\b(?:containers|spec|allocatable|maxSize)["']?\s*:"""
)
_OWN_DOCUMENT: Final = lazy_pattern(rb"apiVersion\W+springtide\.io/")
_KUSTOMIZATION: Final = re.compile(r"(?:^|/)kustomization\.ya?ml$")
_KUSTOMIZE_CHANGE: Final = lazy_pattern(
    rb"(?m)^(?:replicas|patches\w*|replacements|helmCharts|components|transformers|generators):"
    rb"""|^ *- ["']?(?:\.\./|\w+://|github\.com/|git@)"""
)


def may_hold_workload(data: bytes) -> bool:
    """Return whether text without a usable kind has fields of a workload, node or node group."""
    return _WORKLOAD_FIELD.search(data) is not None


def load(data: bytes, origin: Origin) -> object:
    """Decode a document to plain data that is shallow enough to be walked recursively."""
    value = msgspec.json.decode(data)
    level = [value] if isinstance(value, _COLLECTIONS) else []
    for _ in range(DEPTH_MAX):
        level = [
            child
            for parent in level
            for child in (parent.values() if isinstance(parent, dict) else parent)
            if isinstance(child, _COLLECTIONS)
        ]
        if not level:
            return value
    reason = f"maps and lists are nested more than {DEPTH_MAX} deep. Flatten the document."
    raise origin.error((), reason)


class DocumentReader:
    """Passes each document to `consume`, which must decode all of it before it changes any state.

    The callback lets the usual input, one large JSON list, be parsed only once. It returns the
    number of a list's items if it is to read sources that have a `rest`. A long List in YAML
    always comes in parts.
    """

    def __init__(self, consume: Callable[[bytes, Origin], int | None]) -> None:
        self._consume = consume
        self._limits = YamlLimits()
        self._skipped: set[str] = set()
        self._notes: dict[str, None] = {}
        self.problems: list[InputProblem] = []
        self.empty: list[str] = []

    def read(self, sources: Iterable[InputSource]) -> None:
        """Read all sources, or raise a DocumentError."""
        for source in sources:
            try:
                self._read(source)
            except MalformedDocumentError as error:
                if not source.is_discovered:
                    raise
                remedy = f"{error.remedy} If the file is no input, move it out of the directory."
                raise MalformedDocumentError(
                    error.source, line=error.line, reason=error.reason, remedy=remedy
                ) from error
            except MemoryError:
                reason = "it does not fit in memory. Raise the memory limit, or dump fewer kinds."
                raise InvalidDocumentError(source.name, line=0, field="", reason=reason) from None

    def read_completely(self, sources: Iterable[InputSource]) -> None:
        """Like `read`, but raise the first problem, for callers whose result cannot carry it."""
        self.read(sources)
        for problem in self.problems:
            raise InvalidDocumentError(
                problem.source, line=0, field=problem.object, reason=problem.message
            )

    def skip(self, name: str) -> None:
        """Record a file whose content is unrelated to Kubernetes."""
        self._skipped.add(name)

    def block(self, source: str, where: str, message: str, *, field: str = "") -> None:
        """Record that objects may be missing from the input."""
        self.problems.append(
            InputProblem(
                source=source, object=where, field=field, message=message, is_blocking=True
            )
        )

    @property
    def notes(self) -> tuple[str, ...]:
        """Return sentences about what was skipped."""
        if not self._skipped:
            return tuple(self._notes)
        files = "1 file" if len(self._skipped) == 1 else f"{len(self._skipped)} files"
        skipped = f"Skipped {files} without Kubernetes objects: {_abbreviate(self._skipped)}."
        return (*self._notes, skipped)

    def _read(self, source: InputSource) -> None:
        data, name = to_utf8(source.data), source.name
        origin = Origin(source=name, is_discovered=source.is_discovered)
        if source.unread_reason:
            self.block(name, "not read", source.unread_reason)
        elif _KUSTOMIZATION.search(name) and _KUSTOMIZE_CHANGE.search(data):
            message = (
                "it changes or adds objects. Pipe the output of `kubectl kustomize` into `-f -`."
            )
            self.block(name, "not applied", message)
        elif source.is_discovered and (not data or data.isspace()):
            self.skip(name)
        elif source.rest is None:
            self._read_text(data, origin)
        else:
            self._read_in_parts(data, source.rest, origin)

    def _read_in_parts(self, data: bytes, rest: Iterator[bytes], origin: Origin) -> None:
        """Consume a long List as many short ones, so that its text is never in memory at once."""
        import numpy as np  # noqa: PLC0415 - slow to import

        layout = list_layout(data)
        assert layout is not None
        start, item_end = layout
        data, size, lines = data[len(start) :], 0, 0
        # A part is valid JSON only if it was cut between two items.
        with suppress(*DECODE_ERRORS):
            while chunk := next(rest, b""):
                data += chunk
                if (end := data.rfind(item_end)) < 0:
                    if len(data) > _ITEM_BYTES_MAX:
                        break
                    continue
                items = memoryview(data)[: end + len(item_end)]
                count = self._consume(b"".join((start, items[:-1], _LIST_END)), origin)
                origin = replace(origin, first_item=origin.first_item + (count or 0))
                size += len(items)
                # Ten times as fast as `bytes.count`.
                lines += int(np.count_nonzero(np.frombuffer(items, np.uint8) == ord("\n")))
                data = data[len(items) :]
            else:
                self._consume(start + data, origin)
                return
        # Blanks stand for the consumed items, so that errors have the right line and offset.
        blanks = b" " * (size - lines), b"\n" * lines
        self._read_text(b"".join((start, *blanks, data, *rest)), origin)

    def _read_text(self, data: bytes, origin: Origin) -> None:
        try:
            self._read_documents(data, origin)
        except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
            raise malformed_json(error, data, source=origin.source) from error

    def _read_documents(self, data: bytes, origin: Origin) -> None:
        if is_json(data):
            try:
                self._consume(data, _with_lines(origin, data, 0, len(data)))
            except msgspec.ValidationError:
                raise
            except msgspec.DecodeError:
                pass
            else:
                return
        is_empty = not origin.is_discovered
        for document, location in self._split(self._strip_messages(data, origin.source), origin):
            self._consume(document, location)
            is_empty = False
        # kubectl says so if a list is empty.
        if is_empty and b"No resources found" not in data:
            self.empty.append(origin.source)

    def _split(self, data: bytes, origin: Origin) -> Iterator[tuple[bytes, Origin]]:
        start = 0
        while is_json(data, start):
            try:
                end, next_start = _json_extent(data, start, origin.source)
            except MalformedDocumentError:
                # A flow mapping starts like JSON. kubectl tries any broken JSON as YAML, but that
                # is slow, and takes the damaged parts of a dump for strings.
                if origin.source.endswith(_YAML_NAMES) or _FLOW_START.match(data, start):
                    break
                raise
            yield data[start:end], _with_lines(origin, data, start, end)
            start, origin = next_start, replace(origin, first_item=0)
        if start < len(data):
            rest = b"\n" * data.count(b"\n", 0, start) + data[start:]
            # kubectl's `LineReader` ends the last line too, which shows in a block scalar's value.
            if not rest.endswith(b"\n"):
                rest += b"\n"
            for document in self._from_yaml(rest, origin.source):
                first_item = origin.first_item + document.first_item
                yield document.json, replace(origin, document=document.lines, first_item=first_item)

    def _from_yaml(self, data: bytes, source: str) -> Iterable[yaml_blocks.ConvertedDocument]:
        repeated: DuplicateKeys = []
        try:
            documents = list(yaml_blocks.to_json(data, source, self._limits, repeated))
            # kubectl takes the last value. But two documents may lack their separator, and
            # Springtide's own are strict.
            if repeated and (_OWN_DOCUMENT.search(data) or "apiVersion" in dict(repeated)):
                return yaml_blocks.to_json(data, source, self._limits)
        except MalformedDocumentError as error:
            if not source.endswith((".json", ".json.gz")) or _FLOW_START.match(data):
                raise
            line = data.count(b"\n", 0, len(data) - len(data.lstrip())) + 1
            reason, remedy = "invalid JSON.", "Remove the text before the first brace."
            raise MalformedDocumentError(source, line=line, reason=reason, remedy=remedy) from error
        for key, line in repeated:
            message = (
                f'duplicate key "{key}"; as in kubectl, its last value counts. Remove the other.'
            )
            self.problems.append(
                InputProblem(source=f"{source}:{line}", object=source, message=message)
            )
        return documents

    def _strip_messages(self, data: bytes, source: str) -> bytes:
        """Replace logs and kubectl's messages with empty lines, so that line numbers stay right."""

        def strip_logs(match: re.Match[bytes]) -> bytes:
            if match["truncated"] is not None:
                self.block(source, "truncated", "it ends inside a container log. Dump it again.")
            note = (
                f"{source} comes from `kubectl cluster-info dump`, which lists all pods only with "
                "--all-namespaces."
            )
            self._notes[note] = None
            return b"\n" * match[0].count(b"\n")

        def strip_message(match: re.Match[bytes]) -> bytes:
            if match["error"]:
                text = match[0].strip().decode(errors="replace")
                message = f'kubectl reported "{text}". Fix that and dump the cluster again.'
                self.block(source, "incomplete", message)
            return b"\n"

        text = b"\n" + data
        stripped = _MESSAGE.sub(strip_message, _LOGS.sub(strip_logs, text))
        # A copy of a large dump would stay in memory, for the line numbers of errors.
        return data if stripped == text else stripped[1:]


def _with_lines(origin: Origin, data: bytes, start: int, end: int) -> Origin:
    """Return the origin of the JSON document between two offsets."""
    if len(data) > _LOCATED_BYTES_MAX:
        return origin
    lines = yaml_blocks.LazyLines(data[start:end], data.count(b"\n", 0, start) + 1)
    return replace(origin, json_lines=lines)


def _abbreviate(names: set[str]) -> str:
    more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    return ", ".join(sorted(names)[:_NAMES_SHOWN]) + more


def _json_extent(data: bytes, start: int, source: str) -> tuple[int, int]:
    """Return where the JSON document at `start` ends, and where the next document starts."""
    try:
        _RAW.decode(memoryview(data)[start:])
    except msgspec.DecodeError as error:
        size = end_of_first(error)
        if size is not None and (next_start := next_document(data, start + size)) is not None:
            return start + size, next_start
        line = data.count(b"\n", 0, start) + 1
        raise malformed_json(error, data[start:], source=source, first_line=line) from error
    return len(data), len(data)
