"""Formatting of counts and lists in messages."""


def pluralize(count: int, noun: str) -> str:
    """Return `1 pod` or `2 pods`."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def join_truncated(parts: list[str], *, limit: int = 3) -> str:
    """Join the first `limit` parts and append the number of remaining ones."""
    omitted = len(parts) - limit
    return ", ".join(parts if omitted <= 0 else [*parts[:limit], f"and {omitted} more"])
