"""Abbreviates lists of pod names for tables; JSON output has every name.

Pods are counted by workload. Without one, `train-0 … train-7` becomes `train-[0-7]`, and generated
names become `web-7d9f-*`.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Final

import msgspec

from springtide.base.formatting import pluralize

PATTERNS_MAX: Final = 3
COLLAPSED_MIN: Final = 3
RANGES_MAX: Final = 6
# The alphabet of Kubernetes' generated name suffixes.
_GENERATED: Final = re.compile(r"(?P<stem>.+)-[bcdfghjklmnpqrstvwxz2456789]{5}")
_NUMBERED: Final = re.compile(r"(?P<stem>.+)-(?P<digits>[0-9]{1,9})")


class _Name(msgspec.Struct, frozen=True, kw_only=True):
    """A name split into stem, ordinal digits and the presence of a generated suffix."""

    stem: str
    digits: str = ""
    has_generated_suffix: bool = False


class NamePattern(msgspec.Struct, frozen=True, kw_only=True):
    """A name or pattern, and the number of names that it covers."""

    text: str
    count: int


def workload(name: str) -> str:
    """Strip the ordinal and generated suffix from a name."""
    return _parse(name).stem


def workloads(names: Iterable[str]) -> str:
    """Count pods by workload: `2 of team/train, 1 of team/web`."""
    counts = Counter(workload(name) for name in names)
    return ", ".join(f"{count} of {name}" for name, count in counts.items())


def count_pods(names: Iterable[str], workload_of: Mapping[str, str]) -> str:
    """Format pods as `team/train (8 pods), team/debug`. One without a workload keeps its name."""
    counts, others = Counter[str](), []
    for name in names:
        if name in workload_of:
            counts[workload_of[name].partition("/")[2]] += 1
        else:
            others.append(name)
    patterns = [
        NamePattern(text=f"{name} ({pluralize(count, 'pod')})", count=count)
        for name, count in counts.most_common()
    ]
    return _join([*patterns, *collapse_names(others)], PATTERNS_MAX, ", " if counts else " ")


def abbreviate(names: Sequence[str], *, patterns_max: int | None = PATTERNS_MAX) -> str:
    """Format names as patterns, truncating with `and N more`."""
    return _join(collapse_names(names), patterns_max, " ")


def _join(patterns: Sequence[NamePattern], patterns_max: int | None, separator: str) -> str:
    if patterns_max is None or len(patterns) <= patterns_max + 1:
        return separator.join(pattern.text for pattern in patterns)
    omitted = sum(pattern.count for pattern in patterns[patterns_max:])
    return f"{_join(patterns[:patterns_max], None, separator)} and {omitted} more"


def collapse_names(names: Sequence[str]) -> list[NamePattern]:
    """Return the patterns that cover these names, in order of first appearance."""
    groups: dict[tuple[str, bool, bool], list[str]] = {}
    for name in names:
        parsed = _parse(name)
        key = (parsed.stem, bool(parsed.digits), parsed.has_generated_suffix)
        groups.setdefault(key, []).append(name)
    return [pattern for group in groups.values() for pattern in _patterns(group)]


def _patterns(names: Sequence[str]) -> list[NamePattern]:
    first = _parse(names[0])
    if len(names) < COLLAPSED_MIN or not (first.digits or first.has_generated_suffix):
        return [NamePattern(text=name, count=1) for name in names]
    ranges = _ranges([_parse(name).digits for name in names]) if first.digits else []
    if 0 < len(ranges) <= RANGES_MAX:
        suffix = "-*" if first.has_generated_suffix else ""
        text = f"{first.stem}-[{','.join(ranges)}]{suffix}"
    else:
        text = f"{first.stem}-* ({len(names)})"
    return [NamePattern(text=text, count=len(names))]


def _ranges(numbers: Sequence[str]) -> list[str]:
    """Return the numbers as ranges, or nothing if their zero padding is inconsistent."""
    width = len(numbers[0]) if any(digits[0] == "0" != digits for digits in numbers) else 0
    if width and any(len(digits) != width for digits in numbers):
        return []
    ordered = sorted({int(digits) for digits in numbers})
    gaps = [pair for pair in pairwise(ordered) if pair[1] != pair[0] + 1]
    starts = [ordered[0], *(after for _, after in gaps)]
    ends = [*(before for before, _ in gaps), ordered[-1]]
    return [
        f"{start:0{width}}" if start == end else f"{start:0{width}}-{end:0{width}}"
        for start, end in zip(starts, ends, strict=True)
    ]


def _parse(name: str) -> _Name:
    numbered = _NUMBERED.fullmatch(name)
    if numbered is not None:
        return _Name(stem=numbered["stem"], digits=numbered["digits"])
    generated = _GENERATED.fullmatch(name)
    if generated is None:
        return _Name(stem=name)
    inner = _NUMBERED.fullmatch(generated["stem"])
    if inner is not None:
        return _Name(stem=inner["stem"], digits=inner["digits"], has_generated_suffix=True)
    return _Name(stem=generated["stem"], has_generated_suffix=True)
