"""Formatting of counts and lists in messages."""


def pluralize(count: int, noun: str) -> str:
    """Return `1 pod` or `2 pods`."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def join_truncated(parts: list[str], *, limit: int = 3) -> str:
    """Join the first `limit` parts and append the number of remaining ones."""
    omitted = len(parts) - limit
    return ", ".join(parts if omitted <= 0 else [*parts[:limit], f"and {omitted} more"])


def format_age(seconds: float) -> str:
    """Return a time in the largest unit of which it has two, such as `90 minutes` or `2 hours`."""
    for unit, size in (("day", 86_400), ("hour", 3_600), ("minute", 60)):
        if seconds >= 2 * size:
            return pluralize(round(seconds / size), unit)
    return pluralize(int(seconds), "second")


def first_sentence(text: str) -> str:
    """Shorten a text to its first sentence. A quotation, which may contain others, stays whole."""
    depth = 0
    for index, char in enumerate(text):
        before, after = text[index - 1 : index], text[index + 1 : index + 2]
        if char == '"':
            opens = not depth or (before in " =(" and after not in " .,)")
            depth += 1 if opens else -1
        elif char == "." and after == " " and not depth:
            return text[: index + 1]
    return text
