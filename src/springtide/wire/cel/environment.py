"""The CEL environments for type checking and for evaluation.

This module loads the CEL library, so import it only when there is an expression.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any, Final

from cel_expr_python import cel

from springtide.wire.cel import declarations, lists, values
from springtide.wire.cel.builder import ERROR_FUNCTION
from springtide.wire.cel.rewriter import LIMITED

_T: Final = cel.Type
BOOL: Final = cel.Type.BOOL
_NUMBERS: Final = (_T.INT, _T.UINT, _T.DOUBLE)
_SCALARS: Final = (
    _T.BOOL, _T.INT, _T.UINT, _T.DOUBLE, _T.STRING, _T.BYTES, _T.DURATION, _T.TIMESTAMP,
)  # fmt: skip
_ANY_KIND: Final = (*_SCALARS, _T.LIST, _T.MAP, _T.NULL)
_KEYS: Final = (_T.BOOL, _T.INT, _T.UINT, _T.STRING)
_COMPARISONS: Final = ("_<_", "_<=_", "_>_", "_>=_")


@lru_cache(maxsize=1)
def checker() -> cel.Env:
    """Return the environment that only type-checks expressions."""
    return cel.NewEnv(
        config=cel.NewEnvConfigFromYaml(declarations.checker_config()),
        extensions=[cel.CelExtension("kubernetes", _merged_declarations())],
    )


@lru_cache(maxsize=1)
def evaluator() -> cel.Env:
    """Return the environment that evaluates rewritten trees without checking them."""
    return cel.NewEnv(
        config=cel.NewEnvConfigFromYaml(declarations.runtime_config()),
        extensions=[cel.CelExtension("kubernetes", _implementations())],
    )


def is_error(value: cel.Value) -> bool:
    return bool(value.type() == _T.ERROR)


def _merged_declarations() -> list[cel.FunctionDecl]:
    searches = [
        cel.FunctionDecl(
            name,
            [
                cel.Overload(
                    f"kubernetes_{name}_{index}", _T.INT, [_T.List(kind), kind], is_member=True
                )
                for index, kind in enumerate(_SCALARS)
            ],
        )
        for name in ("indexOf", "lastIndexOf")
    ]
    return searches + [cel.FunctionDecl(name, _mixed_overloads(name)) for name in _COMPARISONS]


def _mixed_overloads(name: str) -> list[cel.Overload]:
    """Declare cross-type numeric comparisons, which the library only implements."""
    pairs = [(left, right) for left in _NUMBERS for right in _NUMBERS if left != right]
    return [
        cel.Overload(f"mixed_{name}_{index}", _T.BOOL, list(pair), is_member=False)
        for index, pair in enumerate(pairs)
    ]


def _implementations() -> list[cel.FunctionDecl]:
    functions: dict[str, list[cel.Overload]] = {}
    for index, (name, is_member, kinds, result, implementation) in enumerate(_table()):
        overload = cel.Overload(f"{name}_{index}", result, list(kinds), is_member, implementation)
        functions.setdefault(name, []).append(overload)
    return [cel.FunctionDecl(name, overloads) for name, overloads in functions.items()]


_Row = tuple[str, bool, tuple[cel.Type, ...], cel.Type, Callable[..., Any]]


def _table() -> list[_Row]:
    encoded = _T.BYTES
    return [
        ("quantity", False, (_T.STRING,), encoded, values.quantity),
        ("isQuantity", False, (_T.STRING,), _T.BOOL, values.is_quantity),
        ("semver", False, (_T.STRING,), encoded, values.encode_version),
        ("semver", False, (_T.STRING, _T.BOOL), encoded, values.encode_version),
        ("isSemver", False, (_T.STRING,), _T.BOOL, values.is_version),
        ("isSemver", False, (_T.STRING, _T.BOOL), _T.BOOL, values.is_version),
        ("sign", False, (encoded,), _T.INT, values.sign),
        ("compareTo", True, (encoded, encoded), _T.INT, values.compare),
        ("isGreaterThan", True, (encoded, encoded), _T.BOOL, values.is_greater),
        ("isLessThan", True, (encoded, encoded), _T.BOOL, values.is_less),
        ("isInteger", True, (encoded,), _T.BOOL, values.is_integer),
        ("asInteger", True, (encoded,), _T.INT, values.as_integer),
        ("asApproximateFloat", True, (encoded,), _T.DOUBLE, values.as_float),
        ("add", True, (encoded, encoded), encoded, values.add),
        ("add", True, (encoded, _T.INT), encoded, values.add),
        ("sub", True, (encoded, encoded), encoded, values.subtract),
        ("sub", True, (encoded, _T.INT), encoded, values.subtract),
        ("major", True, (encoded,), _T.INT, values.major),
        ("minor", True, (encoded,), _T.INT, values.minor),
        ("patch", True, (encoded,), _T.INT, values.patch),
        ("isSorted", True, (_T.LIST,), _T.BOOL, lists.is_sorted),
        ("sum", True, (_T.LIST,), _T.DYN, lists.total),
        ("min", True, (_T.LIST,), _T.DYN, lists.smallest),
        ("max", True, (_T.LIST,), _T.DYN, lists.largest),
        *(("indexOf", True, (_T.LIST, kind), _T.INT, lists.index_of) for kind in _ANY_KIND),
        *(
            ("lastIndexOf", True, (_T.LIST, kind), _T.INT, lists.last_index_of)
            for kind in _ANY_KIND
        ),
        # The library declares these for its macros but does not implement them.
        *(
            ("cel.@mapInsert", False, (_T.MAP, key, kind), _T.MAP, lists.with_entry)
            for key in _KEYS
            for kind in _ANY_KIND
        ),
        ("cel.@mapInsert", False, (_T.MAP, _T.MAP), _T.MAP, lists.with_entries),
        (LIMITED, False, (_T.LIST, _T.INT), _T.LIST, lists.limited),
        (ERROR_FUNCTION, False, (_T.STRING,), _T.BOOL, _fail),
    ]


def _fail(reason: str) -> bool:
    raise ValueError(reason)
