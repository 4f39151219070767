"""The `nodeSelector` field of Springtide's documents: a Kubernetes label selector."""

from typing import Annotated, Final

import msgspec

from springtide.base.selectors import (
    LabelSelectorRequirement,
    MalformedSelectorError,
    Selector,
    compile_selector,
    label_selector,
)
from springtide.wire.config.fields import cel_rule, field_meta
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

TERMS_MAX: Final = 32
VALUES_MAX: Final = 256
KEY_CHARS_MAX: Final = 317
"""A prefix, a slash and a name."""
VALUE_CHARS_MAX: Final = 63

_VALUE: Final = "(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?"
_PREFIX: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
_KEY: Final = f"^({_PREFIX}/)?([A-Za-z0-9][-A-Za-z0-9_.]{{0,61}})?[A-Za-z0-9]$"
_PREFIX_CHARS_MAX: Final = 253
KEY_RULE: Final = cel_rule(
    f"self.indexOf('/') <= {_PREFIX_CHARS_MAX}", "the label key's prefix is too long; shorten it."
)
Value = Annotated[
    str,
    msgspec.Meta(extra_json_schema={"pattern": f"^{_VALUE}$", "maxLength": VALUE_CHARS_MAX}),
]


class SelectorExpression(
    msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True
):
    """A label selector requirement."""

    key: Annotated[str, field_meta("Label key.", KEY_RULE, maxLength=KEY_CHARS_MAX, pattern=_KEY)]
    operator: Annotated[
        str,
        field_meta(
            "Relation of the label to the values.", enum=["In", "NotIn", "Exists", "DoesNotExist"]
        ),
    ]
    values: Annotated[
        tuple[Value, ...],
        field_meta("Label values, for In and NotIn.", maxItems=VALUES_MAX),
    ] = ()


EXPRESSION_RULE: Final = cel_rule(
    "(self.operator in ['In', 'NotIn']) == (has(self.values) && self.values.size() > 0)",
    "In and NotIn need values; Exists and DoesNotExist must not have any.",
    field="values",
)
Term = Annotated[
    SelectorExpression,
    msgspec.Meta(extra_json_schema={"x-kubernetes-validations": [dict(EXPRESSION_RULE)]}),
]
LABELS_RULE: Final = cel_rule(
    f"self.all(each, each.matches('{_KEY}') && each.size() <= {KEY_CHARS_MAX} "
    f"&& each.indexOf('/') <= {_PREFIX_CHARS_MAX})",
    "all keys must be valid label keys.",
)
SELECTOR_RULE: Final = cel_rule(
    "(has(self.matchLabels) && self.matchLabels.size() > 0) "
    "|| (has(self.matchExpressions) && self.matchExpressions.size() > 0)",
    "this selects every node; add matchLabels or matchExpressions.",
)


class NodeSelectorEntry(
    msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True, omit_defaults=True
):
    """A label selector for nodes."""

    match_labels: Annotated[
        dict[str, Value],
        field_meta("Labels that a node must have.", LABELS_RULE, maxProperties=TERMS_MAX),
    ] = {}
    match_expressions: Annotated[
        tuple[Term, ...],
        field_meta("Requirements that a node's labels must all meet.", maxItems=TERMS_MAX),
    ] = ()


def to_selector(read: NodeSelectorEntry, *, origin: Origin, path: FieldPath) -> Selector:
    """Compile a non-empty selector, or raise InvalidDocumentError."""
    _check_sizes(read, origin, path)
    expressions = tuple(
        LabelSelectorRequirement(key=each.key, operator=each.operator, values=each.values)
        for each in read.match_expressions
    )
    if not read.match_labels and not expressions:
        raise origin.fault(path, "this selects every node; add matchLabels or matchExpressions.")
    try:
        return compile_selector(label_selector(read.match_labels, expressions))
    except MalformedSelectorError as error:
        raise origin.fault(path, f"{error.reason}; correct the selector.") from error


def _check_sizes(read: NodeSelectorEntry, origin: Origin, path: FieldPath) -> None:
    sizes = (
        (("matchLabels",), len(read.match_labels), TERMS_MAX),
        (("matchExpressions",), len(read.match_expressions), TERMS_MAX),
        *(
            (("matchExpressions", index, "values"), len(each.values), VALUES_MAX)
            for index, each in enumerate(read.match_expressions)
        ),
    )
    for field, count, limit in sizes:
        if count > limit:
            raise origin.fault(
                (*path, *field), f"{count} entries exceed the limit of {limit}; remove some."
            )
