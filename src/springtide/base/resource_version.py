"""Comparison of Kubernetes resource versions."""


def is_older(version: str, known: str) -> bool:
    """Return whether `version` precedes `known`; False unless both are numeric."""
    are_numbers = version.isdecimal() and known.isdecimal()
    return are_numbers and int(version) < int(known)
