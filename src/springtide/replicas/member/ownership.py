"""Maps keys to members with jump consistent hashing (Lamping and Veach).

Adding a member moves one key in `count + 1`, all to the new member. Removing the last member moves
only its keys. A lookup takes logarithmic time.
"""

import hashlib
from collections.abc import Set
from itertools import chain
from typing import Final

REHASHES_MAX: Final = 64
"""Rehashes for an absent owner, before falling back to linear probing."""
_WORD: Final = (1 << 64) - 1
_MULTIPLIER: Final = 2_862_933_555_777_941_757
_EMPTY: Final = frozenset[int]()


def owner_of(key: str, count: int, *, absent: Set[int] = _EMPTY) -> int:
    """Return the index, from 1 to `count`, of the key's owner.

    Keys of `absent` members go to present ones; no other key moves.
    """
    if count < 1:
        raise ValueError(f"count must be at least 1, got {count}.")
    found = _hash_to_index(key, count, 0)
    if found not in absent:
        return found
    again = (_hash_to_index(key, count, draw) for draw in range(1, REHASHES_MAX))
    following = (1 + (found + step) % count for step in range(count))
    present = next((each for each in chain(again, following) if each not in absent), None)
    if present is None:
        raise ValueError(f"All members 1 to {count} are absent, so the key has no owner.")
    return present


def _hash_to_index(key: str, count: int, draw: int) -> int:
    return _jump(_seed(key, draw), count) + 1


def _seed(key: str, draw: int) -> int:
    """Return a 64-bit hash that is stable across Python versions and languages."""
    salt = draw.to_bytes(2, "big")
    digest = hashlib.blake2b(key.encode("utf-8", "surrogatepass"), digest_size=8, salt=salt)
    return int.from_bytes(digest.digest(), "big")


def _jump(seed: int, count: int) -> int:
    """Return a bucket from 0 to `count - 1`."""
    bucket, following = 0, 0
    while following < count:
        bucket = following
        seed = (seed * _MULTIPLIER + 1) & _WORD
        following = ((bucket + 1) << 31) // ((seed >> 33) + 1)
    return bucket
