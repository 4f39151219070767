"""Flatten JSON into the facts that a release holds: paths, types and a few values."""

from collections.abc import Iterator

EXACT = frozenset(
    {
        "apiVersion",
        "kind",
        "isSatisfied",
        "pending",
        "sizeBefore",
        "sizeAfter",
        "more",
        "minReplicas",
        "maxReplicas",
    }
)
"""The fields whose values are held in every report."""
TYPE_NAMES = {str: "text", bool: "bool", int: "number", float: "number"}


def shape(value, exact=()) -> dict:
    """Return facts such as `.groups[].name:text`, or `.kind=Plan` for a field in `exact`.

    Like every set in the results, they are the keys of a dict, to which a later release may add.
    """
    return dict.fromkeys(facts(value, "", exact), 1)


def facts(value, path, exact) -> Iterator[str]:
    if isinstance(value, dict):
        for key, each in value.items():
            yield from facts(each, f"{path}.{key}", exact)
    elif isinstance(value, list):
        yield f"{path}[]"
        # Notes are prose, which may come and go.
        if not path.endswith(".notes"):
            for each in value:
                yield from facts(each, f"{path}[]", exact)
    elif path.rpartition(".")[2] in exact:
        yield f"{path}={value}"
    else:
        yield path
        if value is not None:
            yield f"{path}:{TYPE_NAMES[type(value)]}"


def own_fields(record, without=()) -> dict:
    """The types of a record's own fields. What its lists hold may change with a better answer."""
    omitted = ("[].", "[]:", *without)
    fields = {}
    for fact in shape(record, exact=("apiVersion", "kind")):
        if not any(part in fact for part in omitted):
            fields[fact] = 1
    return fields


def fields_of_first(records, without=()) -> dict:
    return own_fields(records[0], without) if records else {}
