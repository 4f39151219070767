"""Suggestions for mistyped names."""

from collections.abc import Sequence

_SIMILARITY_MIN = 0.5


def closest_match(
    word: str, candidates: Sequence[str], similarity_min: float = _SIMILARITY_MIN
) -> str | None:
    """Return the most similar candidate, ignoring case, or None if none is close."""
    # Imported late to keep start-up fast.
    from difflib import get_close_matches  # noqa: PLC0415

    by_lower = {candidate.lower(): candidate for candidate in reversed(candidates)}
    matches = get_close_matches(word.lower(), by_lower, n=1, cutoff=similarity_min)
    return by_lower[matches[0]] if matches else None
