"""The topology annotation: an opaque integer score for each pair of devices."""

from springtide.wire.hami.json_fields import elements, parse

Links = tuple[tuple[str, int], ...]


def decode(text: str) -> tuple[tuple[str, Links], ...]:
    """Decode each device's ID and peer scores, or raise MalformedAnnotationError."""
    document = parse(text)
    if document is None:
        return ()
    return tuple(
        (fields.text("uuid"), fields.numbers("score")) for fields in elements(document, "")
    )
