"""Machine-readable output: JSON, YAML and resource names."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, Literal

import msgspec

from springtide.apps.plan.report import PlanReport
from springtide.base.escaping import escape_controls

INDENT: Final = 2
LINE_MAX: Final = 1_000_000
"""Disables line folding in YAML; libyaml does not accept infinity."""


def as_json(report: msgspec.Struct) -> str:
    return msgspec.json.format(msgspec.json.encode(report), indent=INDENT).decode()


def as_yaml(report: msgspec.Struct) -> str:
    return as_documents([msgspec.to_builtins(report)], "yaml")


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

        dumped = (dump(each, width=LINE_MAX, is_compact=is_compact) for each in documents)
        return "---\n".join(dumped).rstrip("\n")
    whole: Mapping[str, Any] = (
        documents[0]
        if len(documents) == 1
        else {"apiVersion": "v1", "kind": "List", "items": documents}
    )
    return msgspec.json.format(msgspec.json.encode(whole), indent=INDENT).decode()


def as_names(report: PlanReport) -> str:
    """Return the groups to scale up as resource names, one per line."""
    return "\n".join(
        f"nodegroup.springtide.io/{escape_controls(group.name)}"
        for group in report.groups
        if group.size_after > group.size_before
    )
