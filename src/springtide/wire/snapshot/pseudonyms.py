"""Deterministic pseudonyms.

Each is an HMAC of the original, so it is reproducible with the key and resists dictionary attacks
without it. IDs, addresses and label keys keep their format.
"""

import hashlib
import hmac
import ipaddress
import re
import uuid
from base64 import b32encode
from bisect import bisect
from collections.abc import Callable, Container, Iterable
from typing import Final

from springtide.wire.snapshot.words import PART, is_address, is_key_known, is_model, is_value

LENGTH: Final = 10
# A prefix such as `GPU-`, the ID, and an optional MIG instance suffix.
_DEVICE: Final = re.compile(
    r"(?P<kind>(?:GPU|MIG|DCU|HCU|MLU|XPU|NPU)-)?(?P<id>[^\[]*)(?P<place>\[[0-9-]{1,7}\])?"
)
_RESERVED_NETWORK: Final = int(ipaddress.IPv4Address("240.0.0.0"))
# These IDs start with the name of the node.
_DERIVED_DEVICE: Final = re.compile(
    r"(.+)(-(?:AWSNeuron|GCU|cambricon-mlu|enflame-drs|kunlun|metax|mthreads)-[0-9]{1,4})"
)
_HOSTS: Final = 1 << 28
# Ranks start with a letter that sorts on the same side of the namespaces that keep their names.
_KEPT_NAMESPACES: Final = ("default", "kube-system", "mindx-dl")
_RANK_LETTERS: Final = "aeln"


class Pseudonyms:
    """The pseudonyms of one key; `known` has the registered words and the device IDs seen.

    Planning breaks ties by name. With `keeps_order`, a pseudonym starts with the rank of its word,
    so ties are broken alike, but it then depends on the other words of the input.
    """

    def __init__(self, key: bytes, *, keeps_order: bool = False) -> None:
        self._key = key
        self._keeps_order = keeps_order
        self._by_original: dict[str, str] = {}
        self._used: set[str] = set()
        self._ranks: dict[str, str] = {}
        self.known: set[str] = set()

    @property
    def mapping(self) -> dict[str, str]:
        """Return the mapping from originals to pseudonyms."""
        return dict(self._by_original)

    def rank(self, words: Iterable[str], *, pods: Container[str]) -> None:
        """Record the order of words; among `pods`, worker-2 comes before worker-10."""
        if not self._keeps_order:
            return
        ordered = sorted(
            (word for word in words if not is_value(word)),
            key=lambda word: (word.rstrip("0123456789") if word in pods else word, len(word), word),
        )
        width = len(str(len(ordered)))
        for index, word in enumerate(ordered):
            self._ranks[word] = f"{_RANK_LETTERS[bisect(_KEPT_NAMESPACES, word)]}{index:0{width}}-"

    def register(self, word: str, prefix: str) -> None:
        """Give a word a pseudonym that shows what it names, unless the word is public."""
        self.known.add(word)
        if not is_value(word):
            self.name(word, prefix)

    def derive(self, word: str, pseudonym: str) -> None:
        """Set a pseudonym that is built from other pseudonyms."""
        if not is_value(word):
            self._by_original[word] = pseudonym

    def join(self, *parts: str) -> None:
        """Keep a name that consists of other names and dashes in that form."""
        self.derive("-".join(parts), "-".join(map(self.text, parts)))

    def text(self, word: str) -> str:
        """Return a name or a label value: itself if it is public, else its pseudonym."""
        if is_value(word):
            return word
        return self._by_original.get(word) or (
            self.address(word) if is_address(word) else self.name(word)
        )

    def name(self, word: str, prefix: str = "x") -> str:
        """Return a pseudonym that is a valid object name, hostname and label value."""
        rank = self._ranks.get(word, "")
        return self._get_or_create(word, lambda digest: f"{rank}{prefix}-{_letters(digest)}")

    def identifier(self, word: str) -> str:
        """Return a pseudonym of only letters and digits."""
        return self._get_or_create(f"identifier {word}", lambda digest: f"x{_letters(digest)}")

    def model(self, text: str) -> str:
        """Return a device model part by part, because HAMi matches substrings in any case."""
        return PART.sub(
            lambda part: part[0] if is_model(part[0]) else self.identifier(part[0].lower()), text
        )

    def key(self, word: str) -> str:
        """Return a pseudonym for a label key or resource name, including any domain."""
        domain, slash, _ = word.rpartition("/")
        prefix = f"{self.domain(domain)}/" if slash else ""
        return self._get_or_create(word, lambda digest: f"{prefix}key-{_letters(digest)}")

    def domain(self, word: str) -> str:
        """Return a domain: itself if it is public, else its pseudonym."""
        if is_key_known(word):
            return word
        return self._get_or_create(word, lambda digest: f"d-{_letters(digest)}.example")

    def uid(self, word: str) -> str:
        """Return a pseudonym in UUID format."""
        return word and self._get_or_create(word, lambda digest: str(uuid.UUID(bytes=digest[:16])))

    def device(self, word: str) -> str:
        """Return a pseudonym for a device ID, keeping its prefix and MIG suffix."""
        if derived := _DERIVED_DEVICE.fullmatch(word):
            return self.text(derived[1]) + derived[2]
        matched = _DEVICE.fullmatch(word)
        if matched is None or not matched["id"]:
            return self.name(word) if word else word
        kind, suffix = matched["kind"] or "", matched["place"] or ""
        card = word.removesuffix(suffix)
        self.known.add(card)
        return (
            self._get_or_create(card, lambda digest: kind + str(uuid.UUID(bytes=digest[:16])))
            + suffix
        )

    def address(self, word: str) -> str:
        """Return an address in the reserved range 240.0.0.0/4."""
        return self._get_or_create(word, _address)

    def _get_or_create(self, word: str, make: Callable[[bytes], str]) -> str:
        result = self._by_original.get(word)
        attempt = 0
        while result is None:
            digest = hmac.digest(self._key, f"{attempt} {word}".encode(), hashlib.sha256)
            candidate = make(digest)
            if candidate not in self._used:
                result = self._by_original[word] = candidate
                self._used.add(candidate)
            attempt += 1
        return result


def _letters(digest: bytes) -> str:
    return b32encode(digest).decode().lower()[:LENGTH]


def _address(digest: bytes) -> str:
    return str(ipaddress.IPv4Address(_RESERVED_NETWORK + int.from_bytes(digest) % _HOSTS))
