"""Compiles CEL expressions, with the additional validation of the API server."""

import re
from collections.abc import Mapping
from functools import partial
from typing import Final

from cel_expr_python import cel

from springtide.model.resource_slices import DeviceSelectorError
from springtide.wire.cel import checking, environment, limits, messages, serialization
from springtide.wire.cel.declarations import DEVICE_FIELDS
from springtide.wire.cel.program import CelProgram, CompileFailure
from springtide.wire.cel.rewriter import rewrite_expression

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


def _build_program(
    text: str, expression: serialization.CheckedExpression
) -> CelProgram | CompileFailure:
    reason = checking.validate_expression(text, expression)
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
