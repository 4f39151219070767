"""Prints a tide for a terminal of 80 columns."""

# ruff: noqa: T201

import textwrap
from collections.abc import Mapping, Sequence

from tests.e2e.support.tide.history import Kind, Record

COLUMNS = 80
SENTENCES = {
    Kind.NODE_ADDED: "node {name} is bought",
    Kind.NODE_READY: "node {name} is ready",
    Kind.NODE_REMOVED: "node {name} is removed",
    Kind.POD_WAITS: "{name} waits: {text}",
    Kind.POD_NOMINATED: "{name} reserves {node}",
    Kind.POD_BOUND: "{name} starts on {node}",
    Kind.POD_DRAINS: "{name} drains",
    Kind.POD_EVICTED: "{name} is evicted from {node}",
    Kind.POD_GONE: "{name} has exited",
    Kind.STREAM_CUT: "a stream of {name} is cut",
    Kind.SERVER_KILLED: "springtide-{name} is killed",
    Kind.SERVER_READY: "springtide-{name} runs again",
    Kind.PHASE: "{text}",
    Kind.ANSWER: "{name}: {text}",
}


def print_record(record: Record) -> None:
    if record.kind not in SENTENCES or (record.kind is Kind.POD_NOMINATED and not record.node):
        return
    if record.kind is Kind.PHASE:
        print()
    minutes, seconds = divmod(int(record.time_s), 60)
    sentence = SENTENCES[record.kind].format(name=record.name, node=record.node, text=record.text)
    _print(f"{minutes}:{seconds:02}", sentence)


def print_result(result: Mapping[str, Sequence[str]]) -> None:
    print()
    for promise, violations in result.items():
        _print("FAIL" if violations else "ok", promise)
        for violation in violations:
            _print("", violation)


def _print(margin: str, text: str) -> None:
    lines = textwrap.fill(text, COLUMNS, initial_indent=f"{margin:6}", subsequent_indent=" " * 8)
    print(lines, flush=True)
