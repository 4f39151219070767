"""Run-time type checks that reject operations Kubernetes does not define on versions.

Versions are encoded as bytes, which support more operators, and an attribute's type is known only
at run time. `==` with another type is an error if the version is on the left, and false if it is on
the right. `!=` never fails.
"""

from typing import Final

from springtide.wire.cel import tree
from springtide.wire.cel.builder import AstBuilder
from springtide.wire.cel.serialization import DYNAMIC, CheckedExpression
from springtide.wire.cel.tree import Call, Node

_ORDER: Final = ("_<_", "_<=_", "_>_", "_>=_", "_+_")
_ENCODED_TYPES: Final = ("kubernetes.Semver", "kubernetes.Quantity")
_NULL: Final = "null"
_ACCESSES: Final = ("_[_]", "_[?_]", "_?._", "orValue", "value", "dyn")
_NO_OVERLOAD: Final = "no such overload: {} of a version"


def _is_lookup(node: Node) -> bool:
    """Return whether the node is a pure lookup, and so cheap to evaluate twice."""
    return all(
        isinstance(part, tree.Constant | tree.Name | tree.Select | tree.MapLiteral)
        or (isinstance(part, Call) and part.function in _ACCESSES)
        for part in tree.walk(node)
    )


class TypeGuards:
    """Wraps calls in run-time checks of their operand types."""

    def __init__(self, expression: CheckedExpression, builder: AstBuilder) -> None:
        self._expression = expression
        self._builder = builder

    def guarded(self, call: Call) -> Node:
        """Return the call, wrapped in a type check if it needs one."""
        condition = self._condition(call)
        if condition is None:
            return call
        name = call.function.strip("_@")
        return self._builder.choice(condition, self._builder.error(_NO_OVERLOAD.format(name)), call)

    def may_be_version(self, node: Node) -> bool:
        """Return whether the node is dynamically typed and cheap to inspect."""
        return self._expression.kind(node) == DYNAMIC and _is_lookup(node)

    def _condition(self, call: Call) -> Node | None:
        operands = tree.children(call)
        if call.function == "_==_":
            return self._equality(*operands)
        if call.function in _ORDER:
            return self._order(*operands)
        if call.function == "@in":
            return self._membership(*operands)
        if call.function == "size" and self.may_be_version(operands[0]):
            return self._is_bytes(operands[0])
        return None

    def _equality(self, left: Node, right: Node) -> Node | None:
        left_kind, right_kind = self._expression.kind(left), self._expression.kind(right)
        if left_kind in _ENCODED_TYPES and self.may_be_version(right):
            return self._builder.call("!_", self._is_bytes(right))
        if right_kind in (*_ENCODED_TYPES, _NULL) or not self.may_be_version(left):
            return None
        if right_kind != DYNAMIC:
            return self._is_bytes(left)
        if not self.may_be_version(right):
            return None
        other = self._builder.call("!_", self._is_bytes(right))
        return self._builder.call("_&&_", self._is_bytes(left), other)

    def _order(self, left: Node, right: Node) -> Node | None:
        needs_check = self._expression.kind(right) == DYNAMIC and self.may_be_version(left)
        return self._is_bytes(left) if needs_check else None

    def _membership(self, element: Node, collection: Node) -> Node | None:
        is_constant = isinstance(collection, tree.ListLiteral) and all(
            isinstance(other, tree.Constant) and self._expression.kind(other) not in _ENCODED_TYPES
            for other in collection.elements
        )
        return self._is_bytes(element) if is_constant and self.may_be_version(element) else None

    def _is_bytes(self, node: Node) -> Node:
        return self._builder.has_type(node, "bytes")
