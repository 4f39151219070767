"""Comparison of Kubernetes resource versions."""


def is_older(version: str, other: str) -> bool:
    """Return whether `version` precedes `other`; False unless both are numeric."""
    are_numbers = version.isdecimal() and other.isdecimal()
    return are_numbers and int(version) < int(other)
