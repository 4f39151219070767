"""Lists in messages."""


def join_truncated(parts: list[str], *, most: int = 3) -> str:
    """Return the first of many parts, and how many more there are."""
    more = len(parts) - most
    return ", ".join(parts if more <= 0 else [*parts[:most], f"and {more} more"])
