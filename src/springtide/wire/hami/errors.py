"""The error raised by the annotation codecs."""

from springtide.base.errors import SpringtideError


class MalformedAnnotationError(SpringtideError):
    """An annotation cannot be decoded; no part of it is used."""
