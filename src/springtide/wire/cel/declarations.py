"""Type declarations of the `device` variable and the Kubernetes CEL functions.

Signatures use the library's notation. Overloads of built-in functions are in `environment`.
"""

from collections.abc import Mapping
from typing import Final

DEVICE_FIELDS: Final[Mapping[str, str]] = {
    "driver": "string",
    "attributes": "map<string,map<string,dyn>>",
    "capacity": "map<string,map<string,kubernetes.Quantity>>",
    "allowMultipleAllocations": "bool",
}

# The extensions enabled in Kubernetes 1.38. Evaluation also needs `regex` to implement `find`.
CHECKER_EXTENSIONS: Final = (
    "bindings", "lists", "optional", "sets", ("strings", 2), "two-var-comprehensions",
)  # fmt: skip
RUNTIME_EXTENSIONS: Final = (*CHECKER_EXTENSIONS, "regex")

_QUANTITY: Final = "kubernetes.Quantity"
_VERSION: Final = "kubernetes.Semver"
_NUMBERS: Final = ("int", "uint", "double")
_COMPARABLE: Final = (*_NUMBERS, "bool", "string", "bytes")

_SIGNATURES: Final[tuple[tuple[str, str], ...]] = (
    ("quantity(string)", _QUANTITY),
    ("isQuantity(string)", "bool"),
    (f"sign({_QUANTITY})", "int"),
    (f"{_QUANTITY}.isInteger()", "bool"),
    (f"{_QUANTITY}.asInteger()", "int"),
    (f"{_QUANTITY}.asApproximateFloat()", "double"),
    (f"{_QUANTITY}.add({_QUANTITY})", _QUANTITY),
    (f"{_QUANTITY}.add(int)", _QUANTITY),
    (f"{_QUANTITY}.sub({_QUANTITY})", _QUANTITY),
    (f"{_QUANTITY}.sub(int)", _QUANTITY),
    ("semver(string)", _VERSION),
    ("semver(string,bool)", _VERSION),
    ("isSemver(string)", "bool"),
    ("isSemver(string,bool)", "bool"),
    *((f"{_VERSION}.{part}()", "int") for part in ("major", "minor", "patch")),
    *((f"{kind}.isGreaterThan({kind})", "bool") for kind in (_QUANTITY, _VERSION)),
    *((f"{kind}.isLessThan({kind})", "bool") for kind in (_QUANTITY, _VERSION)),
    *((f"{kind}.compareTo({kind})", "int") for kind in (_QUANTITY, _VERSION)),
    *((f"list<{kind}>.isSorted()", "bool") for kind in (*_COMPARABLE, "duration", "timestamp")),
    *((f"list<{kind}>.{name}()", kind) for name in ("min", "max") for kind in _COMPARABLE),
    *((f"list<{kind}>.sum()", kind) for kind in _NUMBERS),
    ("dyn.includes(dyn)", "bool"),
    ("string.find(string)", "string"),
    ("string.findAll(string)", "list<string>"),
    ("string.findAll(string,int)", "list<string>"),
)


def checker_config() -> str:
    """Return the declarations as the library's YAML."""
    lines = [*_extensions(CHECKER_EXTENSIONS), "variables:"]
    for name, kind in DEVICE_FIELDS.items():
        lines += [f"  - name: device.{name}", f"    type: {kind}"]
    lines.append("functions:")
    for function, signatures in _by_function().items():
        lines += [f"  - name: {function}", "    overloads:"]
        for index, (signature, result) in enumerate(signatures):
            lines += [
                f"      - id: kubernetes_{function}_{index}",
                f"        signature: {signature}",
                f"        return: {result}",
            ]
    return "\n".join(lines)


def runtime_config() -> str:
    """Return the evaluator's extensions as the library's YAML."""
    return "\n".join(_extensions(RUNTIME_EXTENSIONS))


def _extensions(extensions: tuple[str | tuple[str, int], ...]) -> list[str]:
    lines = ["name: device-selectors", "extensions:"]
    for extension in extensions:
        if isinstance(extension, str):
            lines.append(f"  - name: {extension}")
        else:
            lines += [f"  - name: {extension[0]}", f"    version: {extension[1]}"]
    return lines


def _by_function() -> dict[str, list[tuple[str, str]]]:
    functions: dict[str, list[tuple[str, str]]] = {}
    for signature, result in _SIGNATURES:
        name = signature[: signature.index("(")].rpartition(".")[2]
        functions.setdefault(name, []).append((signature, result))
    return functions
