"""Derives cache keys from records, so that a field that is added later is part of them."""

from msgspec import Struct


def fields_except(record: type[Struct], *left_out: str) -> tuple[str, ...]:
    """Return the names of a record's fields, without those that cannot change what is cached."""
    assert set(left_out) <= set(record.__struct_fields__)
    return tuple(name for name in record.__struct_fields__ if name not in left_out)
