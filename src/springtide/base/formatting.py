"""Formatting of lists in messages."""


def join_truncated(parts: list[str], *, most: int = 3) -> str:
    """Join the first `most` parts and append the number of remaining ones."""
    more = len(parts) - most
    return ", ".join(parts if more <= 0 else [*parts[:most], f"and {more} more"])
