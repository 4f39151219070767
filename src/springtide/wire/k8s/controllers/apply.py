"""How a manifest is merged into a stored object: by kubectl and Helm, or by the API server.

On the client, a field is removed if the manifest sets it to null, or lacks it while the one applied
last had it. On the server, it is removed if the manifest lacks it and only its applier owns it.
All other stored fields stay, whoever has set them.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final, Literal, TypeAlias

import msgspec

from springtide.wire.k8s.controllers.template_changes import differs

Owned: TypeAlias = Mapping[str, "Owned"]
"""A `fieldsV1` tree of `managedFields`. `f:` precedes a key, and `k:` the keys of a list's entry."""

Mode: TypeAlias = Literal["strategic", "server", "json"]
"""How a built-in kind merges on the client and on the server. A JSON merge replaces every list."""

STRATEGIES: Final = ("strategy", "updateStrategy")
_ABSENT: Final[Any] = object()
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


def three_way_merge(
    stored: Any, last: Any, manifest: Any, *, mode: Mode = "strategic", field: str = ""
) -> Any:
    """Merge the values of one `field`, as the patch of `CreateThreeWayMergePatch` would."""
    if isinstance(stored, dict) and isinstance(manifest, dict):
        last = last if isinstance(last, dict) else {}
        is_union = mode == "strategic" and manifest and field in _UNIONS
        return {key: v for key, v in stored.items() if not is_union and key not in last} | {
            key: three_way_merge(stored.get(key), last.get(key), value, mode=mode, field=key)
            for key, value in manifest.items()
        }
    keys = [_LIST_KEYS.get(field, "") if mode != "json" else ""]
    keys += ["whenUnsatisfiable"] * (mode == "server" and keys == ["topologyKey"])
    old, new = _by_key(stored, keys), _by_key(manifest, keys)
    if old is None or new is None:
        return manifest
    before = _by_key(last, keys) or {}
    merged = [
        three_way_merge(old.get(n), before.get(n), new[n], mode=mode, field=field) for n in new
    ]
    for position, (name, entry) in enumerate(old.items()):
        if name not in new and name not in before:
            merged.insert(position, entry)
    return merged


def _by_key(entries: Any, keys: list[str]) -> Mapping[str, Any] | None:
    """Index a list, unless an entry lacks a key or shares their values."""
    if not keys[0] or not isinstance(entries, list):
        return None
    items = (item for item in entries if isinstance(item, dict) and item.keys() >= {*keys})
    keyed = {str([item[key] for key in keys]): item for item in items}
    return keyed if len(keyed) == len(entries) else None


def pruned(stored: Any, manifest: Any, own: Owned, others: Owned) -> Any:
    """Return what stays of a stored value for the manifest to be merged into.

    It follows `prune` in structured-merge-diff. A value without owned parts is replaced whole.
    """
    if not isinstance(stored, dict | list):
        return stored
    kept = {}
    for name, key, old, new in _parts(stored, manifest, {**own, **others}):
        mine, theirs = own.get(key), others.get(key)
        if new is _ABSENT:
            is_shared = theirs is not None and (isinstance(stored, dict) or "." in theirs)
            is_dropped = mine is not None and not is_shared
        else:
            # A scalar is overwritten anyway, and may be the key by which its entry merges.
            is_whole = not (mine or theirs or name in STRATEGIES or isinstance(new, str | int))
            is_dropped = is_whole and (mine, theirs) != (None, None)
        if not is_dropped:
            kept[name] = pruned(old, new, mine or {}, theirs or {})
    return kept if isinstance(stored, dict) else list(kept.values())


def changed_fields(stored: Any, manifest: Any, owned: Owned, path: str) -> Iterator[str]:
    """Yield the paths of the `owned` fields to which the manifest gives another value."""
    for name, key, old, new in _parts(stored, manifest, owned):
        if key not in owned or new is _ABSENT:
            continue
        inner = f"{path}.{name}" if isinstance(stored, dict) else f"{path}[{name}]"
        if owned[key]:
            yield from changed_fields(old, new, owned[key], inner)
        elif old != {} and name not in STRATEGIES and differs(new, old, name, is_amount=True):
            yield inner


def merge_patch(stored: Any, wanted: Any) -> Any:
    """Return the JSON merge patch that turns one value into the other."""
    if not (isinstance(stored, dict) and isinstance(wanted, dict)):
        return wanted
    return dict.fromkeys(stored) | {
        key: merge_patch(stored.get(key), v) for key, v in wanted.items()
    }


def _parts(stored: Any, manifest: Any, owned: Owned) -> Iterator[tuple[str, str, Any, Any]]:
    """Yield the name of each stored part, its key in `owned`, its value and the manifest's."""
    if isinstance(stored, dict):
        new = manifest if isinstance(manifest, dict) else {}
        yield from ((key, f"f:{key}", old, new.get(key, _ABSENT)) for key, old in stored.items())
    elif isinstance(stored, list):
        tests = {key: msgspec.json.decode(key[2:], type=dict) for key in owned if key[:2] == "k:"}
        entries = manifest if isinstance(manifest, list) else ()
        for index, old in enumerate(stored):
            key = next((key for key, test in tests.items() if _has(old, test)), "")
            match = next((new for new in entries if key and _has(new, tests[key])), _ABSENT)
            yield str(index), key, old, match


def _has(entry: Any, keys: Mapping[str, object]) -> bool:
    return isinstance(entry, dict) and not any(differs(entry.get(k), v, k) for k, v in keys.items())
