"""What `kubectl apply` makes of a stored object and a manifest: a three-way merge.

A field is removed if the manifest sets it to null, or lacks it while the one applied last had it.
All other stored fields stay, whoever has set them.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec

from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.validation import without_nulls

_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
# In built-in kinds, these lists merge by a key of their entries. Other lists are replaced.
_LIST_KEYS: Final = {
    **dict.fromkeys(("containers", "initContainers", "volumes", "env"), "name"),
    **dict.fromkeys(("imagePullSecrets", "resourceClaims", "schedulingGates"), "name"),
    "hostAliases": "ip",
    "ports": "containerPort",
    "topologySpreadConstraints": "topologyKey",
    "volumeDevices": "devicePath",
    "volumeMounts": "mountPath",
}
# These hold one of several alternatives, so only the keys that the manifest has are retained.
_UNIONS: Final = frozenset({"strategy", "volumes", "resourceClaims"})


def applied_object(stored_json: msgspec.Raw, manifest_json: msgspec.Raw) -> msgspec.Raw:
    """Return the manifest with the spec, labels and annotations that applying it leaves."""
    stored, manifest = decode_untyped(stored_json), decode_untyped(manifest_json)
    metadata = {key: stored["metadata"].get(key) or {} for key in ("labels", "annotations")}
    last = None
    with suppress(KeyError, TypeError, msgspec.DecodeError, RecursionError):
        last = msgspec.json.decode(metadata["annotations"].pop(_LAST_APPLIED))
    kept = {"metadata": metadata, "spec": stored.get("spec")}
    is_built_in = "." not in str(manifest.get("apiVersion"))
    merged = three_way_merge(kept, last, manifest, is_strategic=is_built_in)
    return msgspec.Raw(msgspec.json.encode(without_nulls(merged)))


def three_way_merge(
    stored: Any, last: Any, manifest: Any, *, is_strategic: bool = True, field: str = ""
) -> Any:
    """Merge the values of one `field`, as the patch of `CreateThreeWayMergePatch` would.

    Unless it `is_strategic`, every list is replaced, as by `CreateThreeWayJSONMergePatch`.
    """
    if isinstance(stored, dict) and isinstance(manifest, dict):
        last = last if isinstance(last, dict) else {}
        is_union = is_strategic and manifest and field in _UNIONS
        return {key: v for key, v in stored.items() if not is_union and key not in last} | {
            key: three_way_merge(
                stored.get(key), last.get(key), value, is_strategic=is_strategic, field=key
            )
            for key, value in manifest.items()
        }
    key = _LIST_KEYS.get(field, "") if is_strategic else ""
    old, new = _by_key(stored, key), _by_key(manifest, key)
    if old is None or new is None:
        return manifest
    applied = _by_key(last, key) or {}
    merged = [three_way_merge(old.get(n), applied.get(n), new[n], field=field) for n in new]
    for position, (name, entry) in enumerate(old.items()):
        if name not in new and name not in applied:
            merged.insert(position, entry)
    return merged


def _by_key(entries: Any, key: str) -> Mapping[str, Any] | None:
    """Index a list, unless an entry lacks the key or shares its value."""
    if not key or not isinstance(entries, list):
        return None
    keyed = {str(item[key]): item for item in entries if isinstance(item, dict) and key in item}
    return keyed if len(keyed) == len(entries) else None
