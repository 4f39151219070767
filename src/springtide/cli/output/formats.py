"""Machine-readable output: JSON, YAML and resource names."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, Literal

import msgspec
import yaml

from springtide.apps.plan.report import PlanReport
from springtide.base.escaping import escape_controls, escape_lines

INDENT: Final = 2
# Disables line folding; libyaml does not accept infinity.
LINE_MAX: Final = 1_000_000


def _represent_text(dumper: yaml.SafeDumper, text: str) -> yaml.ScalarNode:
    # Only in double quotes do the escapes that `Terminal` writes keep their meaning.
    style = None if escape_lines(text) == text else '"'
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style)


_Dumper: Any = type("_Dumper", (getattr(yaml, "CSafeDumper", yaml.SafeDumper),), {})
_Dumper.add_representer(str, _represent_text)


def as_json(report: msgspec.Struct) -> str:
    return msgspec.json.format(msgspec.json.encode(report), indent=INDENT).decode()


def as_yaml(report: msgspec.Struct) -> str:
    text = yaml.dump(
        msgspec.to_builtins(report),
        Dumper=_Dumper,
        sort_keys=False,
        allow_unicode=True,
        width=LINE_MAX,
    )
    return str(text).rstrip("\n")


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
        dumped = (
            yaml.dump(
                each,
                Dumper=_Dumper,
                sort_keys=False,
                allow_unicode=True,
                width=LINE_MAX,
                default_flow_style=None if is_compact else False,
            )
            for each in documents
        )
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
