"""Replays recorded Kubernetes results for quantities, selectors and tolerations.

Replay functions return a list of differences, empty on a match. Two fields are ignored: a
quantity's `string`, which Kubernetes caches, and the format of JSON null, which it leaves empty.
"""

from collections.abc import Callable, Mapping
from typing import Any

from springtide.base import quantity, taints
from springtide.base.quantity import MalformedQuantityError, Quantity
from springtide.base.selectors import (
    LabelSelectorRequirement,
    MalformedSelectorError,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    Selector,
    any_term_matches,
    compile_selector,
    format_label_selector,
    label_selector,
    node_selector_error,
    parse_selector,
)
from springtide.base.taints import Taint, Toleration

Case = Mapping[str, Any]

_FIELDS = ("value", "milli", "canonical", "format", "as_int64_ok", "as_int64", "sign", "is_zero")


def replay_quantity(case: Case) -> list[str]:
    expected = case["expect"]
    try:
        actual = _quantity(case)
    except MalformedQuantityError as error:
        return _differences({"error": expected.get("error")}, {"error": error.reason}, prefix="")
    if "error" in expected:
        return [f"error: recorded {expected['error']!r}, ours accepts it as {actual}"]
    differences = _quantity_differences(expected, actual, prefix="")
    if "other" in case:
        differences += _arithmetic_differences(expected, actual, quantity.parse(case["other"]))
    return differences


def is_listed_difference(case: Case) -> bool:
    """Return whether all differences of a quantity case are intentional.

    These are extreme exponents, value and milli outside 64 bits, and value and milli of a negative
    quantity that Kubernetes holds as a big decimal.
    """
    try:
        actual = _quantity(case)
    except MalformedQuantityError as error:
        return "out of range" in error.reason
    quantities = {"": actual}
    if "other" in case:
        other = quantity.parse(case["other"])
        quantities |= {"sum.": actual.add(other), "difference.": actual.subtract(other)}
    allowed = tuple(
        f"{prefix}{field}: "
        for prefix, amount in quantities.items()
        for field, unit in (("value", quantity.NANO), ("milli", quantity.NANO // quantity.MILLI))
        if _overflows(amount, unit) or (amount.nano < 0 and amount.scale is None)
    )
    return all(text.startswith(allowed) for text in replay_quantity(case))


def replay_selector(case: Case) -> list[str]:
    match case["kind"]:
        case "text":
            return _label_differences(case, lambda: parse_selector(case["text"]))
        case "object":
            return _object_differences(case)
        case "node":
            return _node_differences(case)
        case kind:
            return [f"kind: {kind!r} is unknown"]


def replay_toleration(case: Case) -> list[str]:
    tolerations = [_toleration(raw) for raw in case["tolerations"]]
    node_taints = [Taint(**raw) for raw in case["taints"]]
    actual: dict[str, object] = {}
    for suffix, numeric in (("", False), ("_numeric", True)):
        actual[f"tolerates{suffix}"] = [
            [taints.tolerates(toleration, taint, numeric=numeric) for taint in node_taints]
            for toleration in tolerations
        ]
        actual[f"untolerated{suffix}"] = taints.first_untolerated(
            node_taints, tolerations, numeric=numeric
        )
    return _differences(case["expect"], actual, prefix="")


def _toleration(raw: Case) -> Toleration:
    # tolerationSeconds does not affect scheduling.
    return Toleration(**{key: value for key, value in raw.items() if key != "tolerationSeconds"})


def _quantity(case: Case) -> Quantity:
    parse = quantity.from_json_text if case.get("json") else quantity.parse
    return parse(case["text"])


def _overflows(amount: Quantity, unit: int) -> bool:
    magnitude = -(-abs(amount.nano) // unit)
    return (
        not quantity.INT64_MIN
        <= (magnitude if amount.nano > 0 else -magnitude)
        <= quantity.INT64_MAX
    )


def _quantity_differences(expected: Case, actual: Quantity, *, prefix: str) -> list[str]:
    integer = actual.as_int64()
    fields = {
        "value": actual.value(),
        "milli": actual.milli(),
        "canonical": actual.canonical(),
        "format": str(actual.format) if expected["format"] else "",
        "as_int64_ok": integer is not None,
        "as_int64": integer,
        "sign": (actual.nano > 0) - (actual.nano < 0),
        "is_zero": actual.nano == 0,
    }
    # Without ok, the recorded integer means nothing.
    recorded = {**expected, "as_int64": expected["as_int64"] if expected["as_int64_ok"] else None}
    return _differences({field: recorded[field] for field in _FIELDS}, fields, prefix=prefix)


def _arithmetic_differences(expected: Case, actual: Quantity, other: Quantity) -> list[str]:
    order = quantity.compare(actual, other)
    return [
        *_differences({"cmp": expected["cmp"]}, {"cmp": order}, prefix=""),
        *_quantity_differences(expected["sum"], actual.add(other), prefix="sum."),
        *_quantity_differences(
            expected["difference"], actual.subtract(other), prefix="difference."
        ),
    ]


def _object_differences(case: Case) -> list[str]:
    raw = case["selector"]
    selector = (
        raw
        if raw is None
        else label_selector(
            raw.get("matchLabels") or {},
            [
                LabelSelectorRequirement(**_requirement(entry))
                for entry in raw.get("matchExpressions") or ()
            ],
        )
    )
    differences = _label_differences(case, lambda: compile_selector(selector))
    if "formatted" in case["expect"]:
        actual = {"formatted": format_label_selector(selector)}
        differences += _differences({"formatted": case["expect"]["formatted"]}, actual, prefix="")
    return differences


def _label_differences(case: Case, parse: Callable[[], Selector]) -> list[str]:
    try:
        selector = parse()
    except MalformedSelectorError as error:
        return _differences(case["expect"], {"error": error.reason}, prefix="")
    actual = {
        "string": str(selector),
        "empty": selector.is_empty,
        "matches": [selector.matches(labels) for labels in case["labels"]],
    }
    expected = {key: value for key, value in case["expect"].items() if key != "formatted"}
    return _differences(expected, actual, prefix="")


def _node_differences(case: Case) -> list[str]:
    terms = [_term(raw) for raw in case["node_selector"].get("nodeSelectorTerms") or ()]
    error = node_selector_error(terms)
    matches: list[dict[str, object]] = []
    for labels, name in zip(case["labels"], case["names"], strict=True):
        is_match = any_term_matches(terms, labels, name=name)
        result: dict[str, object] = {"match": is_match}
        if error is None:
            result["strict_match"] = is_match
        elif not is_match:
            result["error"] = error
        matches.append(result)
    actual: dict[str, object] = {"matches": matches}
    if error is not None:
        actual["error"] = error
    return _differences(case["expect"], actual, prefix="")


def _term(raw: Case) -> NodeSelectorTerm:
    return NodeSelectorTerm(
        expressions=_node_requirements(raw.get("matchExpressions")),
        fields=_node_requirements(raw.get("matchFields")),
    )


def _node_requirements(raw: list[Case] | None) -> tuple[NodeSelectorRequirement, ...]:
    return tuple(NodeSelectorRequirement(**_requirement(entry)) for entry in raw or ())


def _requirement(raw: Case) -> dict[str, Any]:
    return {**raw, "values": tuple(raw.get("values") or ())}


def _differences(
    expected: Mapping[str, object], actual: Mapping[str, object], *, prefix: str
) -> list[str]:
    return [
        f"{prefix}{key}: recorded {expected.get(key)!r}, ours {actual.get(key)!r}"
        for key in sorted({*expected, *actual})
        if expected.get(key) != actual.get(key)
    ]
