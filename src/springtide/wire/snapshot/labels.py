"""Anonymises the keys and values of labels, taints and resources."""

import re
from collections.abc import Container
from functools import cache
from typing import Final

from springtide.wire import catalog
from springtide.wire.snapshot.names import Names
from springtide.wire.snapshot.words import is_amount, is_key_known

_QUOTA_PREFIX: Final = re.compile(r"((?:limits\.|requests\.)?)(.*)", re.DOTALL)
_DEVICE_CLASS: Final = "deviceclass.resource.kubernetes.io/"
_MODEL_KEYS: Final = (".product", "/accelerator", "/gke-accelerator")
_INSTANCE_KEY: Final = re.compile(r"/instance-|/capacity-?[tT]ype$|/compute-type$")
_CAPACITY_TYPES: Final = ("spot", "on-demand", "reserved", "SPOT", "ON_DEMAND", "auto", "fargate")
_ZONE_KEYS: Final = ("kubernetes.io/zone", "kubernetes.io/region")


class LabelAnonymizer:
    """Maps equal labels to equal labels. `compared_keys` are those that selectors read as numbers."""

    def __init__(self, names: Names, compared_keys: Container[str]) -> None:
        self._names = names
        self._compared_keys = compared_keys

    def key(self, key: str) -> str:
        """Return a label key, a resource name or the entry of a quota."""
        prefix, name = _QUOTA_PREFIX.findall(key)[0]
        if name.startswith(_DEVICE_CLASS):
            return f"{prefix}{_DEVICE_CLASS}{self._names.text(name.removeprefix(_DEVICE_CLASS))}"
        return key if is_key_known(key) else f"{prefix}{self._names.key(name)}"

    def value(self, key: str, value: object) -> object:
        """Return the value of a label. One of another type stays invalid but loses its content."""
        if not isinstance(value, str):
            return type(value)()
        if key in self._compared_keys and is_amount(value):
            return value
        if _INSTANCE_KEY.search(key):
            return self.instance_text(value)
        if key.endswith(_MODEL_KEYS) and is_key_known(key):
            return self._names.model(value)
        if key.endswith(_ZONE_KEYS):
            # The label of a regional volume lists several zones.
            return "__".join(map(self._names.text, value.split("__")))
        return self._names.text(value)

    def instance_text(self, word: str) -> str:
        """Return an instance type or attribute; those that the catalog generates must be kept."""
        return word if word in _instance_words() else self._names.text(word)


@cache
def _instance_words() -> frozenset[str]:
    types = catalog.instance_types()
    attributes = (str(value) for each in types.values() for value in each.attributes().values())
    return frozenset({*types, *attributes, *_CAPACITY_TYPES})
