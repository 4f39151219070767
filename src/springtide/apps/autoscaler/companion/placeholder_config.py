"""Reads the settings of placeholder pods: the chart's defaults, and over them the user's file."""

from io import BytesIO
from typing import Any, Final

import msgspec

from springtide.base.labels import is_subdomain, label_key_errors, label_value_errors
from springtide.edge.files import read_one_document
from springtide.wire import strict
from springtide.wire.origin import Origin
from springtide.wire.providers.config import PlaceholderConfig

DEFAULTS_VARIABLE: Final = "SPRINGTIDE_PLACEHOLDER_DEFAULTS"
"""The chart sets this, because a file of its own would be lost beside a user's `--cloud-config`."""


def placeholder_config(defaults: str, path: str) -> PlaceholderConfig:
    """Return the JSON `defaults` with the fields of the file at `path`. Raises `DocumentError`."""
    origin = Origin(source=DEFAULTS_VARIABLE)
    try:
        fields = _checked(origin, msgspec.json.decode(defaults or "{}"))
    except msgspec.DecodeError as error:
        raise origin.error((), f"is no JSON object ({error}); correct or unset it.") from error
    if path:
        fields |= _checked(*read_one_document(path, BytesIO()))
    return strict.read(fields, PlaceholderConfig, origin=origin)


def _checked(origin: Origin, value: object) -> dict[str, Any]:
    config = strict.read(value, PlaceholderConfig, origin=origin)
    if not config.image:
        raise origin.error(("image",), "is empty; name a pause image or remove the field.")
    for field, kind, name in (
        ("priorityClassName", "PriorityClass", config.priority_class_name),
        ("namespace", "Namespace", config.namespace),
        ("ownerClusterRole", "ClusterRole", config.owner_cluster_role),
        *(("imagePullSecrets", "Secret", secret) for secret in config.image_pull_secrets),
    ):
        if name and not is_subdomain(name):
            raise origin.error((field,), f"is invalid; use the name of a {kind}.")
    for key, text in config.labels.items():
        for problem in (*label_key_errors(key), *label_value_errors(text)):
            raise origin.error(("labels", key), f"{problem}; correct the label.")
    assert isinstance(value, dict)
    return value
