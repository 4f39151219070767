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


def to_selector(entry: NodeSelectorEntry, *, origin: Origin, path: FieldPath) -> Selector:
    """Compile a non-empty selector, or raise InvalidDocumentError."""
    _check_sizes(entry, origin, path)
    expressions = tuple(
        LabelSelectorRequirement(key=term.key, operator=term.operator, values=term.values)
        for term in entry.match_expressions
    )
    if not entry.match_labels and not expressions:
        raise origin.error(path, "this selects every node; add matchLabels or matchExpressions.")
    try:
        return compile_selector(label_selector(entry.match_labels, expressions))
    except MalformedSelectorError as error:
        raise origin.error(path, f"{error.reason}; correct the selector.") from error


def _check_sizes(entry: NodeSelectorEntry, origin: Origin, path: FieldPath) -> None:
    sizes = (
        (("matchLabels",), len(entry.match_labels), TERMS_MAX),
        (("matchExpressions",), len(entry.match_expressions), TERMS_MAX),
        *(
            (("matchExpressions", index, "values"), len(term.values), VALUES_MAX)
            for index, term in enumerate(entry.match_expressions)
        ),
    )
    for field, count, limit in sizes:
        if count > limit:
            raise origin.error(
                (*path, *field), f"{count} entries exceed the limit of {limit}; remove some."
            )
