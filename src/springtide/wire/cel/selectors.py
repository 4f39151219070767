"""Matches devices against CEL selectors."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from springtide.model.resource_slices import DeviceProperties, DeviceSelectorError
from springtide.wire.cel.program import CelProgram, CompileFailure
from springtide.wire.cel.variables import NO_DOMAIN, device_variables

PROGRAMS_MAX: Final = 1024


class CelEvaluator:
    """Caches programs, and the last device's variables for its further selectors."""

    def __init__(self) -> None:
        self._compiled = lru_cache(maxsize=PROGRAMS_MAX)(_compile)
        self._device: DeviceProperties | None = None
        self._variables: Mapping[str, object] = {}

    def compile_error(self, expression: str) -> str | None:
        """Return the compile error of an expression, or None if it is valid."""
        compiled = self._compiled(expression)
        return compiled.reason if isinstance(compiled, CompileFailure) else None

    def matches(self, expression: str, device: DeviceProperties) -> bool:
        """Return whether the device matches, or raise DeviceSelectorError."""
        compiled = self._compiled(expression)
        if isinstance(compiled, CompileFailure):
            raise DeviceSelectorError(f"compilation failed: {compiled.reason}")
        if device is not self._device:
            self._variables, self._device = device_variables(device), device
        variables = self._variables
        return compiled.evaluate(
            {name: variables.get(name, NO_DOMAIN) for name in compiled.variables}
        )


def _compile(expression: str) -> CelProgram | CompileFailure:
    # Imported late, so that runs without selectors do not load the library.
    from springtide.wire.cel.compiler import compile_expression  # noqa: PLC0415

    return compile_expression(expression)
