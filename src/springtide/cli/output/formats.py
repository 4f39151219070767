"""Machine-readable output: JSON, YAML and resource names."""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final, Literal

import msgspec

from springtide.apps.plan.report import PlanReport
from springtide.base.escaping import escape_controls, replace_surrogates
from springtide.cli.output.terminal import standard_output

INDENT: Final = 2
LINE_MAX: Final = 1_000_000
"""Disables line folding in YAML; libyaml does not accept infinity."""


def as_json(report: msgspec.Struct) -> str:
    return format_json(msgspec.json.encode(_to_builtins(report)))


def format_json(data: bytes) -> str:
    """Indent JSON. It is ASCII unless standard output is UTF-8, the only encoding of JSON."""
    text = msgspec.json.format(data, indent=INDENT).decode()
    if text.isascii() or standard_output().is_utf8:
        return text
    import json  # noqa: PLC0415 - not needed at start-up

    return re.sub(r"[^\x00-\x7f]+", lambda match: json.dumps(match[0])[1:-1], text)


def as_yaml(report: msgspec.Struct) -> str:
    return as_documents([_to_builtins(report)], "yaml")


def _to_builtins(report: msgspec.Struct) -> Any:
    """Return a report as plain data, decoding the arguments that the locale could not."""
    value = msgspec.to_builtins(report)
    try:
        msgspec.json.encode(value)
    except UnicodeEncodeError:
        import json  # noqa: PLC0415 - not needed at start-up

        return json.loads(replace_surrogates(json.dumps(value, ensure_ascii=False)))
    return value


def as_documents(
    documents: Sequence[Mapping[str, Any]],
    output: Literal["yaml", "json"],
    *,
    is_compact: bool = False,
) -> str:
    """Format objects as YAML documents, or as JSON, wrapping several in a List.

    `is_compact` uses flow style for collections of scalars.
    """
    if output == "yaml":
        # Imported late to keep start-up fast.
        from springtide.cli.output.yaml_dumper import dump  # noqa: PLC0415

        is_ascii = not standard_output().is_utf8
        dumped = (
            dump(document, width=LINE_MAX, is_compact=is_compact, is_ascii=is_ascii)
            for document in documents
        )
        return "---\n".join(dumped).rstrip("\n")
    payload: Mapping[str, Any] = (
        documents[0]
        if len(documents) == 1
        else {"apiVersion": "v1", "kind": "List", "items": documents}
    )
    return format_json(msgspec.json.encode(payload))


def as_names(report: PlanReport) -> str:
    """Return the groups to scale up as resource names, one per line."""
    return "\n".join(
        f"nodegroup.springtide.io/{escape_controls(group.name)}"
        for group in report.groups
        if group.size_after > group.size_before
    )
