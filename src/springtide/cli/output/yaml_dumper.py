"""Writes YAML with PyYAML, which is slow to import."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Any

import yaml

from springtide.base.escaping import escape_lines
from springtide.wire.yaml_scalars import resolve_scalar


def _represent_text(dumper: yaml.SafeDumper, text: str) -> yaml.ScalarNode:
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, _style(text))


@lru_cache(maxsize=4096)
def _style(text: str) -> str | None:
    if escape_lines(text) != text:
        # Only in double quotes do the escapes that `Terminal` writes keep their meaning.
        return '"'
    if "\n" in text:
        # A block that ends in blank lines would lose them at the end of the output.
        return "|" if text.strip() and not text.endswith("\n\n") else '"'
    if resolve_scalar(text) != text:
        # kubectl reads more words as numbers or booleans than PyYAML does, such as 1e3 and y.
        return "'"
    return None


_Dumper: Any = type("_Dumper", (getattr(yaml, "CSafeDumper", yaml.SafeDumper),), {})
_Dumper.add_representer(str, _represent_text)


def dump(document: Mapping[str, Any], *, width: int, is_compact: bool, is_ascii: bool) -> str:
    """Format one document; `is_compact` uses flow style for collections of scalars."""
    text: str = yaml.dump(
        document,
        Dumper=_Dumper,
        sort_keys=False,
        allow_unicode=not is_ascii,
        width=width,
        default_flow_style=None if is_compact else False,
    )
    return text
