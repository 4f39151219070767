"""Builds synthetic nodes for a CEL syntax tree."""

from itertools import count
from typing import Final

from springtide.wire.cel import tree
from springtide.wire.cel.tree import Call, Node

ERROR_FUNCTION: Final = "@fault"


class AstBuilder:
    """Creates nodes with IDs that are unique in the tree, as the library requires."""

    def __init__(self, root: Node) -> None:
        self._ids = count(1 + max(node.id for node in tree.walk(root)))

    def new_id(self) -> int:
        return next(self._ids)

    def call(self, function: str, *arguments: Node, target: Node | None = None) -> Call:
        return Call(id=next(self._ids), function=function, arguments=arguments, target=target)

    def name(self, name: str) -> Node:
        """Return a variable or a type."""
        return tree.Name(next(self._ids), name)

    def text(self, text: str) -> Node:
        """Return a string literal."""
        return tree.Constant(next(self._ids), tree.text(text))

    def number(self, number: int) -> Node:
        return tree.Constant(next(self._ids), tree.integer(number))

    def empty_map(self) -> Node:
        """Return `{}`."""
        return tree.MapLiteral(id=next(self._ids))

    def choice(self, condition: Node, first: Node, second: Node) -> Call:
        """Return `condition ? first : second`."""
        return self.call("_?_:_", condition, first, second)

    def error(self, reason: str) -> Call:
        """Return a call that fails with this message."""
        return self.call(ERROR_FUNCTION, self.text(reason))

    def has_type(self, node: Node, name: str) -> Call:
        """Return `type(node) == name`."""
        return self.call("_==_", self.call("type", node), self.name(name))
