"""Cost limits for an expression, in addition to the library's 10,000 iterations.

The library does not limit strings or lists: doubling a string thirty times takes gigabytes. An
upper bound on allocated data is therefore estimated before evaluation. Kubernetes sums the cost of
all steps instead; most loops that it rejects fail here at run time.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.wire.cel import tree
from springtide.wire.cel.rewriter import RANGE_MAX
from springtide.wire.cel.serialization import CheckedExpression
from springtide.wire.cel.tree import Call, Node

LENGTH_MAX: Final = 10 * 1024
BUILT_MAX: Final = 10_000_000
ITERATIONS_MAX: Final = 10_000

# A device has at most 32 attributes and capacities, and a value at most 64 characters.
_ATTRIBUTES_MAX: Final = 32
_ATTRIBUTE_LENGTH_MAX: Final = 64

_SCALARS: Final = frozenset(
    ("bool", "int", "uint", "double", "null", "timestamp", "duration", "type", "bytes")
)
_LOOKUPS: Final = ("_[_]", "_[?_]", "_?._")


class _Size(msgspec.Struct, frozen=True):
    """An upper bound on a value's length, and on the characters per element."""

    length: int = 1
    element: int = 1

    @property
    def total(self) -> int:
        return max(1, self.length) * self.element

    def __add__(self, other: _Size) -> _Size:
        return _Size(self.length + other.length, max(self.element, other.element))

    def union(self, other: _Size) -> _Size:
        return _Size(max(self.length, other.length), max(self.element, other.element))


_Scope = Mapping[str, _Size]
_EMPTY: Final = _Size(0)
_ATTRIBUTE: Final = _Size(_ATTRIBUTE_LENGTH_MAX)
_ATTRIBUTES: Final = _Size(_ATTRIBUTES_MAX, _ATTRIBUTE_LENGTH_MAX)
_DOMAINS: Final = _Size(_ATTRIBUTES_MAX, _ATTRIBUTES.total)


def length_error(expression: str) -> str | None:
    """Return an error if the source is too long or not valid Unicode."""
    try:
        length = len(expression.encode())
    except UnicodeEncodeError:
        return "it is not valid Unicode"
    return f"it is longer than {LENGTH_MAX} bytes" if length > LENGTH_MAX else None


def cost_error(expression: CheckedExpression) -> str | None:
    estimate = _CostEstimator(expression)
    estimate.size(expression.root, {}, repeats=1)
    if estimate.built > BUILT_MAX:
        return f"it is too expensive: it may build more than {BUILT_MAX} characters"
    return None


class _CostEstimator:
    """Sums the sizes of all values that an expression may build."""

    def __init__(self, expression: CheckedExpression) -> None:
        self._expression = expression
        self.built = 0

    def size(self, node: Node, scope: _Scope, *, repeats: int) -> _Size:
        size = self._size(node, scope, repeats)
        if self._expression.kind(node) in _SCALARS:
            size = _Size()
        self.built += repeats * (1 if _is_reference(node) else size.total)
        return size

    def _size(self, node: Node, scope: _Scope, repeats: int) -> _Size:
        match node:
            case tree.Constant():
                return _Size(len(node.text or ""))
            case tree.Name():
                return scope.get(node.name, _variable_size(node.name))
            case tree.Select():
                return _element(self.size(node.operand, scope, repeats=repeats))
            case tree.ListLiteral() | tree.MapLiteral():
                parts = self._child_sizes(node, scope, repeats)
                return _Size(len(parts), max((part.total for part in parts), default=1))
            case Call():
                return _call_size(node.function, self._child_sizes(node, scope, repeats))
            case tree.Comprehension():
                return self._loop_size(node, scope, repeats)

    def _child_sizes(self, node: Node, scope: _Scope, repeats: int) -> list[_Size]:
        return [self.size(child, scope, repeats=repeats) for child in tree.children(node)]

    def _loop_size(self, loop: tree.Comprehension, scope: _Scope, repeats: int) -> _Size:
        source = self.size(loop.iter_range, scope, repeats=repeats)
        start = self.size(loop.start, scope, repeats=repeats)
        inner = {**scope, **dict.fromkeys(loop.variables, _element(source))}
        iterations = min(ITERATIONS_MAX, repeats * max(1, source.length))
        self.size(loop.condition, {**inner, loop.accumulator: start}, repeats=iterations)
        step = self.size(loop.step, {**inner, loop.accumulator: _EMPTY}, repeats=iterations)
        # `cel.bind` expands to a loop without iterations, whose accumulator is its initial value.
        final = start + _Size(source.length * step.length, step.element) if source.length else start
        return self.size(loop.result, {**scope, loop.accumulator: final}, repeats=repeats)


def _is_reference(node: Node) -> bool:
    """Return whether a node refers to existing data without allocating."""
    if isinstance(node, Call):
        return node.function in _LOOKUPS
    return isinstance(node, tree.Constant | tree.Name | tree.Select)


def _variable_size(name: str) -> _Size:
    if name in ("device.attributes", "device.capacity"):
        return _DOMAINS
    return _ATTRIBUTE


def _element(size: _Size) -> _Size:
    return _ATTRIBUTES if size == _DOMAINS else _Size(size.element)


def _call_size(function: str, sizes: list[_Size]) -> _Size:
    first = sizes[0] if sizes else _EMPTY
    if function in _LOOKUPS:
        return _element(first)
    if function == "_?_:_":
        return sizes[1].union(sizes[2])
    if function == "lists.range":
        return _Size(RANGE_MAX)
    if function == "cel.@mapInsert":
        return _Size(first.length + 1, max(size.total for size in sizes))
    return _text_size(function, first, sizes)


def _text_size(function: str, first: _Size, sizes: list[_Size]) -> _Size:
    rest = sum(sizes[1:], _EMPTY)
    if function in ("replace", "format"):
        return _Size(max(1, first.length) * (1 + rest.total))
    if function in ("join", "flatten"):
        return _Size(first.length * (first.element + rest.length))
    if function in ("split", "findAll"):
        return _Size(first.length + 1, max(1, first.length))
    return first + rest
