"""Compiles CEL expressions, with the additional validation of the API server."""

import re
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final

from cel_expr_python import cel

from springtide.model.resource_slices import DeviceSelectorError
from springtide.wire.cel import environment, limits, messages, serialization, tree
from springtide.wire.cel.declarations import DEVICE_FIELDS
from springtide.wire.cel.program import CelProgram, CompileFailure
from springtide.wire.cel.rewriter import rewrite_expression
from springtide.wire.cel.serialization import DYNAMIC, CheckedExpression
from springtide.wire.cel.tree import Node
from springtide.wire.go_regexp import MalformedPatternError, compile_pattern

_RESULTS: Final = ("bool", DYNAMIC)
_PATTERN_FUNCTIONS: Final = ("matches", "find", "findAll")
_LITERAL_FUNCTIONS: Final = ("duration", "timestamp", "int", "uint", "double", "bool")
# Device fields are declared as variables, to which `has()` cannot be applied.
_HAS_FIELD: Final = re.compile(rf"\bhas\(\s*device\s*\.\s*(?:{'|'.join(DEVICE_FIELDS)})\s*\)")


def compile_expression(text: str) -> CelProgram | CompileFailure:
    reason = limits.length_error(text)
    if reason is not None:
        return CompileFailure(reason)
    try:
        serialized = environment.checker().compile(_HAS_FIELD.sub(_as_true, text)).serialize()
    except RuntimeError as error:
        return CompileFailure(messages.format_compile_error(str(error)))
    return _build_program(text, serialization.decode_checked(serialized))


def _build_program(text: str, expression: CheckedExpression) -> CelProgram | CompileFailure:
    reason = validate_expression(text, expression)
    if reason is not None:
        return CompileFailure(reason)
    rewritten = rewrite_expression(expression)
    program = environment.evaluator().deserialize(serialization.encode_parsed(rewritten.root))
    return CelProgram(partial(_evaluate, program), tuple(sorted(rewritten.variables)))


def _evaluate(program: cel.Expression, variables: Mapping[str, object]) -> bool:
    try:
        value = program.eval(data=variables)
    except RuntimeError as error:
        raise DeviceSelectorError(messages.format_runtime_error(str(error))) from error
    kind = value.type()
    if kind == environment.BOOL:
        return bool(value.value())
    if environment.is_error(value):
        raise DeviceSelectorError(messages.format_runtime_error(str(value.value())))
    raise DeviceSelectorError(
        f"CEL result of type {kind.name().lower()} could not be converted to bool"
    )


def _as_true(match: re.Match[str]) -> str:
    return "true".ljust(len(match[0]))


def validate_expression(text: str, expression: CheckedExpression) -> str | None:
    """Return the first error that the API server reports but the library does not."""
    kind = expression.kind(expression.root)
    if kind not in _RESULTS:
        return f"it must evaluate to bool, not {kind}"
    for offset, message in _node_errors(expression, expression.root):
        return messages.with_position(text, offset, message)
    return limits.cost_error(expression)


def _node_errors(
    expression: CheckedExpression, node: Node, *, is_mixed: bool = False
) -> Iterator[tuple[int, str]]:
    match node:
        case tree.ListLiteral() if not is_mixed:
            yield from _mixed_type_errors(expression, node.elements)
        case tree.MapLiteral():
            keys = tuple(entry.key for entry in node.entries if entry.key is not None)
            yield from _mixed_type_errors(expression, keys)
            yield from _mixed_type_errors(expression, tuple(entry.value for entry in node.entries))
        case tree.Call():
            yield from _literal_errors(expression, node)
        case _:
            pass
    # The arguments of `format` may have mixed types.
    allows_mixed = isinstance(node, tree.Call) and node.function == "format"
    for child in tree.children(node):
        yield from _node_errors(expression, child, is_mixed=allows_mixed)


def _mixed_type_errors(
    expression: CheckedExpression, nodes: tuple[Node, ...]
) -> Iterator[tuple[int, str]]:
    for node in nodes[1:]:
        if expression.types.get(node.id) != expression.types.get(nodes[0].id):
            expected, actual = expression.kind(nodes[0]), expression.kind(node)
            yield _offset(expression, node), f"expected type '{expected}' but found '{actual}'"


def _literal_errors(expression: CheckedExpression, call: tree.Call) -> Iterator[tuple[int, str]]:
    literal = next((node for node in call.arguments if isinstance(node, tree.Constant)), None)
    if literal is None or literal.text is None:
        return
    if call.function in _PATTERN_FUNCTIONS and call.arguments[0] is literal:
        reason = _pattern_error(literal.text)
    elif call.function in _LITERAL_FUNCTIONS:
        reason = _evaluation_error(call)
    else:
        return
    if reason is not None:
        message = f"invalid {call.function} argument: {reason}"
        yield _offset(expression, literal), message


def _pattern_error(pattern: str) -> str | None:
    # The CEL library would find it only in an evaluation, and log it to standard error.
    try:
        compile_pattern(pattern)
    except MalformedPatternError as error:
        return str(error)
    return None


def _evaluation_error(node: Node) -> str | None:
    standalone = CheckedExpression(root=node, types={}, offsets={})
    program = environment.evaluator().deserialize(
        serialization.encode_parsed(rewrite_expression(standalone).root)
    )
    value = program.eval(data={})
    return (
        messages.format_runtime_error(str(value.value())) if environment.is_error(value) else None
    )


def _offset(expression: CheckedExpression, node: Node) -> int:
    return expression.offsets.get(node.id, 0)
