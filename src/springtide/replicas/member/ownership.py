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
_MASK_64: Final = (1 << 64) - 1
_MULTIPLIER: Final = 2_862_933_555_777_941_757
_EMPTY: Final = frozenset[int]()


def owner_of(key: str, count: int, *, absent: Set[int] = _EMPTY) -> int:
    """Return the index, from 1 to `count`, of the key's owner.

    Keys of `absent` members go to present ones; no other key moves.
    """
    if count < 1:
        raise ValueError(f"count must be at least 1, got {count}.")
    owner = _hash_to_index(key, count, 0)
    if owner not in absent:
        return owner
    rehashed = (_hash_to_index(key, count, attempt) for attempt in range(1, REHASHES_MAX))
    probed = (1 + (owner + step) % count for step in range(count))
    present = next((index for index in chain(rehashed, probed) if index not in absent), None)
    if present is None:
        raise ValueError(f"All members 1 to {count} are absent, so the key has no owner.")
    return present


def _hash_to_index(key: str, count: int, attempt: int) -> int:
    return _jump(_seed(key, attempt), count) + 1


def _seed(key: str, attempt: int) -> int:
    """Return a 64-bit hash that is stable across Python versions and languages."""
    salt = attempt.to_bytes(2, "big")
    digest = hashlib.blake2b(key.encode("utf-8", "surrogatepass"), digest_size=8, salt=salt)
    return int.from_bytes(digest.digest(), "big")


def _jump(seed: int, count: int) -> int:
    """Return a bucket from 0 to `count - 1`."""
    bucket, next_bucket = 0, 0
    while next_bucket < count:
        bucket = next_bucket
        seed = (seed * _MULTIPLIER + 1) & _MASK_64
        next_bucket = ((bucket + 1) << 31) // ((seed >> 33) + 1)
    return bucket
