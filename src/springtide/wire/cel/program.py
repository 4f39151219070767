"""Compilation results, importable without loading the CEL library."""

from collections.abc import Callable, Mapping

import msgspec


class CelProgram(msgspec.Struct, frozen=True):
    """A compiled expression and its variables; `evaluate` raises DeviceSelectorError."""

    evaluate: Callable[[Mapping[str, object]], bool]
    variables: tuple[str, ...]


class CompileFailure(msgspec.Struct, frozen=True):
    reason: str
