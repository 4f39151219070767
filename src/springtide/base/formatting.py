"""Formatting of lists in messages."""


def join_truncated(parts: list[str], *, limit: int = 3) -> str:
    """Join the first `limit` parts and append the number of remaining ones."""
    omitted = len(parts) - limit
    return ", ".join(parts if omitted <= 0 else [*parts[:limit], f"and {omitted} more"])
